/**
 * listing.js - a list that is read when it is shown, a page at a time. A failure is said in its place.
 */
import { focusAfterMore, make, setText } from './dom.js';
import { failureText } from './server.js';

/**
 * @callback ReadPage
 * @param {string | null} from  null: the first page
 * @returns {Promise<{ items: HTMLElement[], next?: string | null }>}
 */

/**
 * @param {HTMLElement} frame  it is hidden while there are no items
 * @param {HTMLElement} list   the frame or a part of it, which gets the items
 * @param {ReadPage} read
 * @param {string} none        what is said if there are no items
 */
export function listing(frame, list, read, none) {
	/** @type {string | null} */
	let from = null;
	const note = make('p', { class: 'note', role: 'status' });
	const more = make('button', { type: 'button', hidden: true, onclick: () => void loadMore() }, 'Show more');
	async function loadMore() {
		const before = list.childElementCount;
		await load();
		focusAfterMore(more, list.children[before]);
	}
	async function load() {
		more.disabled = true;
		try {
			const { items, next } = await read(from);
			list.append(...items);
			from = next || null;
			more.hidden = !from;
			frame.hidden = list.childElementCount === 0;
			setText(note, frame.hidden ? none : '');
		} catch (error) {
			setText(note, failureText(error));
		}
		more.disabled = false;
	}
	frame.hidden = true;
	void load();
	return make('div', { class: 'listing' }, frame, note, more);
}

/**
 * @param {string[]} headings
 * @param {ReadPage} read
 * @param {string} none
 */
export function tableListing(headings, read, none) {
	const rows = make('tbody');
	const head = make('tr', {}, ...headings.map((name) => make('th', { scope: 'col' }, name)));
	return listing(make('table', {}, make('thead', {}, head), rows), rows, read, none);
}

/**
 * @param {ReadPage} read
 * @param {string} none
 */
export function itemListing(read, none) {
	const list = make('div');
	return listing(list, list, read, none);
}

/**
 * A line that opens. What is below it is made when it first does.
 * @param {(Node | string)[]} summary
 * @param {() => Node[]} contents
 * @param {boolean} open
 */
export function expandable(summary, contents, open = false) {
	const details = make('details', { open }, make('summary', {}, ...summary));
	const complete = () => details.open && details.childElementCount === 1 && details.append(...contents());
	details.addEventListener('toggle', complete);
	complete();
	return details;
}

/**
 * The first cell names the row.
 * @param {Node | string} name
 * @param {(Node | string)[]} cells
 */
export function namedRow(name, ...cells) {
	return make('tr', {}, make('td', { class: 'key' }, name), ...cells.map((cell) => make('td', {}, cell)));
}
