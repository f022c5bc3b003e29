/**
 * keys.js - keys that begin with what was typed. One that is chosen opens in editor.js.
 */
import { escapeBytes, keyOf } from './bytes.js';
import { byId, fill, inputById, make, setText } from './dom.js';
import { editKey } from './editor.js';
import { count, formatSize, formatSpan } from './format.js';
import { findKeys } from './server.js';

/** @typedef {import('./server.js').Row} Row */
/** @typedef {import('./server.js').Role} Role */

/** A longer key is cut in the list. */
const KEY_SHOWN = 300;
const TYPING_MS = 200;

/** @type {Role | null} */
let server = null;
/** Of the newest search: an answer to an older one is thrown away. */
let search = 0;
/** @type {string | null} */
let next = null;
/** @type {number | undefined} */
let typing;

const follows = () => server !== null && server.role !== 'leader';

/** @param {number} ms */
function expiryText(ms) {
	return ms <= 0 ? 'expired' : `${formatSpan(ms)} left`;
}

/** @param {Row} row */
function keyRow(row) {
	const key = escapeBytes(row.key.subarray(0, KEY_SHOWN)) + (row.key.length > KEY_SHOWN ? ' …' : '');
	const value = row.value && escapeBytes(row.value) + (row.size > row.value.length ? ' …' : '');
	return make('li', {}, make('button', { type: 'button', onclick: () => openKey(row.key) },
		make('span', { class: 'key' }, key),
		make('span', { class: 'value' }, value),
		make('span', { class: 'size' }, row.expires ? expiryText(row.expires - Date.now()) : formatSize(row.size))));
}

/** @param {Uint8Array | null} key */
function openKey(key) {
	editKey(key, server, () => void find(false));
}

/**
 * @param {boolean} more  the next ones of the same search
 */
async function find(more) {
	if (!server)
		return; /* knowServer() comes back to it */
	const number = ++search;
	const prefix = inputById('prefix').value;
	const list = byId('key-list');
	try {
		const found = await findKeys(keyOf(prefix), more ? next : null, follows());
		if (number !== search)
			return;
		next = found.next;
		fill(list, ...(more ? list.children : []), ...found.rows.map(keyRow));
		const n = list.childElementCount;
		setText(byId('found'), n === 0 ? `No key begins with ${prefix || 'anything: there are none'}.`
			: next ? `The first ${count(n, 'key')}.` : `${count(n, 'key')}.`);
		byId('more').hidden = !next;
	} catch (error) {
		if (number === search)
			setText(byId('found'), error instanceof Error ? error.message : String(error));
	}
}

/** @param {string} prefix */
export function showKeys(prefix) {
	if (inputById('prefix').value !== prefix)
		inputById('prefix').value = prefix;
	void find(false);
}

/**
 * Where keys can be changed, if not here.
 * @param {Role} status
 */
export function knowServer(status) {
	const changed = server === null || server.role !== status.role || server.leader !== status.leader;
	server = status;
	byId('new-key').hidden = follows();
	if (!changed)
		return;
	const elsewhere = follows() && status.leader_address
		&& make('a', { href: `//${status.leader_address}/#/keys` }, status.leader);
	fill(byId('elsewhere'), ...(elsewhere ? ['Keys can be changed on ', elsewhere, ', which leads.'] : []));
	if (!byId('keys').hidden)
		void find(false);
}

byId('search').addEventListener('submit', (event) => {
	event.preventDefault();
	void find(false);
});
byId('prefix').addEventListener('input', () => {
	clearTimeout(typing);
	typing = setTimeout(() => {
		history.replaceState(null, '', `#/keys/${encodeURIComponent(inputById('prefix').value)}`);
		void find(false);
	}, TYPING_MS);
});
byId('more').addEventListener('click', () => void find(true));
byId('new-key').addEventListener('click', () => openKey(null));
