/**
 * groups.js - the consumer groups of a stream, with their consumers and pending entries, in the dialog of its key.
 */
import { callOnKey, wordElement, wordOf, wordText } from './call.js';
import { make } from './dom.js';
import { formatCount, formatSpan } from './format.js';
import { expandable, itemListing, namedRow, tableListing } from './listing.js';

/** @typedef {import('./call.js').Word} Word */

/** So many groups, consumers or pending entries are added at a time. */
const GROUP_ROWS = 20;
/** So few groups are open from the start. */
const GROUPS_OPEN = 3;

/**
 * Pages of a list that the server gives as a whole.
 * @param {() => Promise<any[]>} readAll
 * @param {(item: any, total: number) => HTMLElement} elementOf
 * @returns {import('./listing.js').ReadPage}
 */
function inPages(readAll, elementOf) {
	/** @type {any[]} */
	let all = [];
	return async (from) => {
		all = from ? all : await readAll();
		const end = Number(from) + GROUP_ROWS;
		const items = all.slice(Number(from), end).map((item) => elementOf(item, all.length));
		return { items, next: end < all.length ? String(end) : null };
	};
}

/** @param {Record<string, any>} consumer */
function consumerRow({ name, pending, idle }) {
	return namedRow(wordElement(name), formatCount(pending), `${formatSpan(idle)} ago`);
}

/**
 * @param {Word} key
 * @param {Word} group
 * @param {string | null} from
 */
async function readPending(key, group, from) {
	/** @type {[string, Word, number, number][]} */
	const entries = await callOnKey('XPENDING', key, group, from || '-', '+', String(GROUP_ROWS + 1));
	const items = entries.slice(0, GROUP_ROWS).map(([id, consumer, idle, deliveries]) => namedRow(id,
		make('span', { class: 'key' }, wordElement(consumer)), `${formatSpan(idle)} ago`, formatCount(deliveries)));
	return { items, next: entries[GROUP_ROWS]?.[0] };
}

/**
 * @param {Word} key
 * @param {Record<string, any>} group
 * @param {boolean} open
 */
function groupItem(key, group, open) {
	const unread = group.lag === null ? '' : `, ${formatCount(group.lag)} unread`;
	const facts = `${formatCount(group.pending)} pending${unread}, delivered up to ${group['last-delivered-id']}`;
	return expandable([make('b', { class: 'key' }, wordText(group.name)), ' ', make('span', { class: 'what' }, facts)],
		() => [
			tableListing(['Consumer', 'Pending', 'Last seen'],
				inPages(() => callOnKey('XINFO', 'CONSUMERS', key, group.name), consumerRow), 'It has no consumers.'),
			tableListing(['Pending entry', 'Consumer', 'Delivered', 'Times'],
				(from) => readPending(key, group.name, from), 'No entry is pending.')
		], open);
}

/** @param {Uint8Array} bytes  of the stream's key */
export function groupsOf(bytes) {
	const key = wordOf(bytes);
	const read = inPages(() => callOnKey('XINFO', 'GROUPS', key),
		(group, total) => groupItem(key, group, total <= GROUPS_OPEN));
	return make('section', { id: 'groups', 'aria-labelledby': 'groups-title' },
		make('h3', { id: 'groups-title' }, 'Consumer groups'), itemListing(read, 'This stream has no groups.'));
}
