/**
 * locks.js - locks with their lines, leases, and the watchers of this node. main.js has it read again each second.
 */
import { escapeBytes } from './bytes.js';
import { byId, make, mendList, setText } from './dom.js';
import { count, formatSize, formatSpan } from './format.js';
import { bytesIn, getLeases, getLocks, getWatchers, Refusal } from './server.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Lock} Lock */
/** @typedef {import('./server.js').Lease} Lease */
/** @typedef {import('./server.js').Watcher} Watcher */

/** A table has at most so many rows, and a line so many waiters. */
const TABLE_ROWS = 200;
const LINE_ROWS = 10;

/**
 * @param {Record<string, any>} object
 * @param {string} name
 */
const textIn = (object, name) => escapeBytes(bytesIn(object, name) || new Uint8Array());

/**
 * Each row of a table has the same cells, so that mendList() can keep them.
 * @param {string[]} classes
 * @param {string[]} texts
 */
const tableRow = (classes, texts) => make('tr', {}, ...texts.map((text, i) => make('td', { class: classes[i] }, text)));

/** @param {Lock} lock */
function lockRows(lock) {
	const classes = ['key name', '', 'value', 'key', 'key number'];
	const rows = lock.line.slice(0, 1 + LINE_ROWS).map((place, i) => tableRow(classes,
		[i === 0 ? textIn(lock, 'name') : '', i === 0 ? 'holds it' : `waits, number ${i}`, textIn(place, 'value'),
			place.lease, place.token]));
	const rest = 1 + lock.waiting - rows.length;
	return rest > 0 ? [...rows, tableRow(classes, ['', `and ${count(rest, 'other')}`, '', '', ''])] : rows;
}

/** @param {Lease} lease */
function leaseRow(lease) {
	return tableRow(['key', '', 'number', 'number'],
		[lease.id + (lease.shard ? ` in ${lease.shard}` : ''), lease.user || '', formatSpan(lease.ttl_ms),
			lease.left_ms > 0 ? formatSpan(lease.left_ms) : 'ended']);
}

/** @param {Watcher} watcher */
function watchedText(watcher) {
	const key = bytesIn(watcher, 'first');
	if (!key || watcher.ranges !== 1)
		return count(watcher.ranges, watcher.channels ? 'channel' : 'range');
	if (watcher.single)
		return `${watcher.channels ? 'channel ' : ''}${escapeBytes(key)}`;
	return `${watcher.channels ? 'channels' : 'keys'} from ${key.length > 0 ? escapeBytes(key) : 'the first'}`;
}

/** @param {Watcher} watcher */
function watcherRow(watcher) {
	return tableRow(['key', '', '', 'key name', 'number'],
		[watcher.address, watcher.user || '', watcher.protocol, watchedText(watcher),
			watcher.lag_bytes > 0 ? `${formatSize(watcher.lag_bytes)} of log` : 'up to date']);
}

/**
 * Fill the table of a card. A refusal is shown in its place.
 * @template T
 * @param {string} name  of the card
 * @param {() => Promise<{ items: T[], more: boolean }>} get
 * @param {(item: T) => HTMLElement | HTMLElement[]} rowsOf
 * @param {string} none  what is said if there are no items
 */
async function showCard(name, get, rowsOf, none) {
	let items = /** @type {T[]} */ ([]);
	let note;
	try {
		const found = await get();
		items = found.items.slice(0, TABLE_ROWS);
		note = found.more || items.length < found.items.length ? `Only the first ${items.length} are shown.` : '';
	} catch (error) {
		if (!(error instanceof Refusal))
			throw error;
		note = error.message;
	}
	const rows = items.flatMap(rowsOf);
	/* On a narrow screen, each cell is shown with its heading. */
	byId(`${name}-table`).querySelectorAll('th').forEach((heading, i) => {
		rows.forEach((row) => row.children[i].setAttribute('data-label', heading.textContent));
	});
	mendList(byId(`${name}-list`), ...rows);
	byId(`${name}-table`).hidden = items.length === 0;
	setText(byId(`${name}-note`), note || (items.length === 0 ? none : ''));
}

/** @param {Me} me */
export async function showLocks(me) {
	const reads = me.grants.some((grant) => grant.read);
	byId('lock-card').hidden = !reads;
	byId('lease-card').hidden = false;
	byId('watcher-card').hidden = !me.monitor;
	if (reads)
		await showCard('lock', getLocks, lockRows, 'No lock is held.');
	await showCard('lease', getLeases, leaseRow, me.monitor ? 'There are no leases.' : 'You have no leases.');
	if (me.monitor)
		await showCard('watcher', getWatchers, watcherRow, 'Nobody watches at this node.');
}
