/**
 * elements.js - the elements of a collection, in place of a value in the dialog. They are shown, not edited.
 */
import { wordElement } from './call.js';
import { fill, focusAfterMore, make, setText } from './dom.js';
import { formatSpan } from './format.js';
import { groupsOf } from './groups.js';
import { failureText, readElements } from './server.js';

/** @typedef {import('./server.js').Page} Page */

/** @type {Record<string, string[]>} */
const HEADINGS = {
	hash: ['Field', 'Value'],
	list: ['Index', 'Element'],
	set: ['Member'],
	zset: ['Member', 'Score'],
	stream: ['ID', 'Fields'],
	'ReJSON-RL': ['Document']
};

/**
 * @param {string} type
 * @param {any} element
 * @param {number} index
 * @returns {(Node | string)[]}
 */
function cellsOf(type, element, index) {
	if (type === 'hash')
		return [wordElement(element.field), wordElement(element.value)];
	if (type === 'zset')
		return [wordElement(element.member), String(element.score)];
	if (type !== 'stream')
		return type === 'list' ? [String(index), wordElement(element)] : [wordElement(element)];
	/** @type {Node[]} */
	const texts = element.fields.map(wordElement);
	return [element.id, make('span', {}, ...texts.flatMap((text, i) => [i > 0 && (i % 2 === 1 ? ': ' : ', '), text]))];
}

export class Elements {
	/**
	 * @param {Uint8Array} key
	 * @param {boolean} local  read this node's own copy
	 * @param {Page} first
	 */
	constructor(key, local, first) {
		this.key = key;
		this.local = local;
		/** @type {string | null} */
		this.next = null;
		this.rows = make('tbody');
		this.note = make('p', { class: 'note', role: 'status' });
		this.more = make('button', { type: 'button', onclick: () => void this.loadMore() }, 'Show more');
		this.headings = make('tr', {}, ...HEADINGS[first.collection].map((name) => make('th', { scope: 'col' }, name)));
		const table = make('div', { id: 'elements', tabindex: 0, role: 'region', 'aria-label': 'Elements' },
			make('table', {}, make('thead', {}, this.headings), this.rows), this.note, this.more);
		this.element = make('div', {}, table, first.collection === 'stream' && groupsOf(key));
		this.add(first);
	}

	/**
	 * The column appears with the first field that has a TTL.
	 * @param {HTMLElement} row
	 * @param {number} deadline  ms since 1970
	 */
	addTtl(row, deadline) {
		if (this.headings.childElementCount === HEADINGS.hash.length)
			this.headings.append(make('th', { scope: 'col' }, 'Expires in'));
		row.append(make('td', {}, formatSpan(Math.max(deadline - Date.now(), 0))));
	}

	/**
	 * A stream's counters and groups follow its entries, and are left out here.
	 * @param {Page} page
	 */
	add(page) {
		const before = this.rows.childElementCount;
		page.elements.slice(0, page.count - before).forEach((element, i) => {
			const cells = cellsOf(page.collection, element, before + i);
			const row = make('tr', {}, ...cells.map((text) => make('td', { class: 'value' }, text)));
			if (page.collection === 'hash' && element.expires_ms)
				this.addTtl(row, element.expires_ms);
			this.rows.append(row);
		});
		this.next = this.rows.childElementCount < page.count ? page.next || null : null;
		this.more.hidden = !this.next;
	}

	async loadMore() {
		const before = this.rows.childElementCount;
		this.more.disabled = true;
		try {
			const page = await readElements(this.key, this.next, this.local);
			if (page)
				this.add(page);
			fill(this.note);
		} catch (error) {
			setText(this.note, `${failureText(error)} Open the key again.`);
		}
		this.more.disabled = false;
		focusAfterMore(this.more, this.rows.children[before]);
	}
}
