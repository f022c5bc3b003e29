/**
 * keys.js - keys that begin with what was typed. One that is chosen opens in editor.js.
 */
import { escapeBytes, keyOf } from './bytes.js';
import { byId, fill, inputById, make, setText } from './dom.js';
import { editKey } from './editor.js';
import { count, formatSize, formatSpan } from './format.js';
import { grantFor, reachesLeader, readsBelow } from './permissions.js';
import { findKeys } from './server.js';

/** @typedef {import('./server.js').Row} Row */
/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Grant} Grant */

/** A longer key is cut in the list. */
const KEY_SHOWN = 300;
const TYPING_MS = 200;

/** @type {Me | null} */
let viewer = null;
/** Of the newest search: an answer to an older one is thrown away. */
let search = 0;
/** @type {string | null} */
let next = null;
/** @type {number | undefined} */
let typing;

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
	if (viewer)
		editKey(key, viewer, () => void find(false), key ? '' : startOfNewKey(viewer));
}

/**
 * A new key begins with what was searched for, or else with a prefix that may be written.
 * @param {Me} me
 */
function startOfNewKey(me) {
	const typed = inputById('prefix').value;
	if (grantFor(me, keyOf(typed)).write)
		return typed;
	return escapeBytes(me.grants.find((grant) => grant.write)?.prefix || new Uint8Array());
}

/**
 * @param {Me} me
 * @param {string} prefix
 * @param {number} n  keys in the list
 */
function foundText(me, prefix, n) {
	if (!readsBelow(me, keyOf(prefix)))
		return prefix ? `You may not read keys that begin with ${prefix}.` : 'You may not read any key.';
	const all = me.grants.every((grant) => grant.read) && grantFor(me, new Uint8Array()).read;
	if (n === 0 && byId('missing').textContent)
		return '';
	if (n === 0)
		return prefix ? `No key${all ? '' : ' that you may read'} begins with ${prefix}.`
			: `There are no keys${all ? '' : ' that you may read'}.`;
	return `${next ? 'The first ' : ''}${count(n, 'key')}${me.hashed && n > 1 ? ', in the order of their slots' : ''}.`;
}

/**
 * @param {boolean} more  the next ones of the same search
 */
async function find(more) {
	const me = viewer;
	if (!me)
		return; /* knowUser() comes back to it */
	const number = ++search;
	const prefix = inputById('prefix').value;
	const list = byId('key-list');
	try {
		const found = await findKeys(keyOf(prefix), more ? next : null, !reachesLeader(me), () => number === search);
		if (number !== search)
			return;
		next = found.next;
		fill(list, ...(more ? list.children : []), ...found.rows.map(keyRow));
		if (found.missing || !more)
			setText(byId('missing'), found.missing ? `Some keys are missing from this list. ${found.missing}` : '');
		setText(byId('found'), foundText(me, prefix, list.childElementCount));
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
 * "app: (read and write)"; a prefix that may be read leads to its keys.
 * @param {Grant} grant
 */
function grantText({ prefix, read, write }) {
	const name = escapeBytes(prefix);
	const what = read && write ? 'read and write' : read ? 'read only' : write ? 'write only' : 'no access';
	const link = read ? make('a', { class: 'key', href: `#/keys/${encodeURIComponent(name)}` }, name)
		: make('span', { class: 'key' }, name);
	return [', ', name === '' ? 'all keys' : link, ` (${what})`];
}

/**
 * Say what the user may do with keys, and where they can be changed if not here.
 * @param {Me} me
 */
export function knowUser(me) {
	const changed = JSON.stringify(viewer) !== JSON.stringify(me);
	const writes = me.grants.some((grant) => grant.write);
	const limited = me.grants.some((grant) => grant.prefix.length > 0 || !grant.read || !grant.write);
	viewer = me;
	if (!changed)
		return;
	byId('new-key').hidden = !writes || !reachesLeader(me);
	fill(byId('grants'), ...(limited ? ['Your permissions: ', ...me.grants.flatMap(grantText).slice(1), '.'] : []));
	const elsewhere = me.leader_address
		? ['Keys can be changed on ', make('a', { href: `//${me.leader_address}/#/keys` }, 'the leader'), '.']
		: ['Keys cannot be changed while no leader is known.'];
	fill(byId('elsewhere'), ...(writes && !reachesLeader(me) ? elsewhere : []));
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
