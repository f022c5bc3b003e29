/**
 * keys.js - keys that begin with what was typed. follow.js keeps them up to date, editor.js opens one.
 */
import { escapeBytes, keyOf, sameBytes } from './bytes.js';
import { byId, fill, focusAfterMore, inputById, make, setText } from './dom.js';
import { editKey } from './editor.js';
import { follow, outdateList } from './follow.js';
import { count, formatSize, formatSpan } from './format.js';
import { grantFor, reachesLeader, readsAll, readsBelow } from './permissions.js';
import { failureText, findKeys, keyScope, ROWS } from './server.js';
import { openUndo } from './undo.js';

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
/** @type {Row[]} */
let listed = [];
/** The prefix of those. */
let listedPrefix = '';
/** Searches that the user has begun, and that are not answered yet. */
let searching = 0;
/** @type {number | undefined} */
let expiring;
/**
 * The items of the list, by their keys.
 * @type {Map<string, HTMLElement>}
 */
let keyItems = new Map();

const databaseChoice = /** @type {HTMLSelectElement} */ (byId('database'));

const undoButton = make('button', { type: 'button', id: 'undo', hidden: true,
	onclick: () => viewer && openUndo(keyOf(inputById('prefix').value), viewer, () => void reread()) }, 'Restore …');

/** @param {number} ms */
function expiryText(ms) {
	return ms <= 0 ? 'expired' : `${formatSpan(ms)} left`;
}

/**
 * The item of a key. One that is in the list already is used again, so that it keeps the focus.
 * @param {Row} row
 */
function keyItem(row) {
	const key = escapeBytes(row.key.subarray(0, KEY_SHOWN)) + (row.key.length > KEY_SHOWN ? ' …' : '');
	const value = row.value ? escapeBytes(row.value) + (row.size > row.value.length ? ' …' : '') : '';
	const size = row.summary ? '' : formatSize(row.size);
	const item = keyItems.get(String(row.key))
		|| make('li', {}, make('button', { type: 'button', onclick: () => openKey(row.key) },
			...['key', 'value', 'size'].map((name) => make('span', { class: name }))));
	const texts = [key, row.summary || value, row.expires ? expiryText(row.expires - Date.now()) : size];
	item.querySelectorAll('span').forEach((span, i) => setText(span, texts[i]));
	return item;
}

/** @param {Row[]} rows */
function showRows(rows) {
	const list = byId('key-list');
	listed = rows;
	keyItems = new Map(rows.map((row) => [String(row.key), keyItem(row)]));
	const wanted = new Set(keyItems.values());
	for (const item of [...list.querySelectorAll('li')].filter((old) => !wanted.has(old)))
		item.remove();
	[...wanted].forEach((item, i) => list.children[i] === item || list.insertBefore(item, list.children[i] || null));
	/* The stream does not report expiry. */
	const soonest = rows.reduce((ms, row) => Math.min(ms, row.expires || Infinity), Infinity) - Date.now();
	clearTimeout(expiring);
	if (soonest < Infinity)
		expiring = setTimeout(outdateList, soonest < 60e3 ? 1000 : 30e3);
}

/**
 * @param {Uint8Array | null} key
 * @param {boolean} withHistory
 */
function openKey(key, withHistory = false) {
	if (viewer)
		editKey(key, viewer, () => void reread(), key ? '' : startOfNewKey(viewer), withHistory);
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
	if (n === 0 && byId('missing').textContent)
		return '';
	const which = (readsAll(me) ? '' : ' that you may read')
		+ (keyScope.database ? ` in database ${keyScope.database}` : '');
	if (n === 0)
		return prefix ? `No key${which} begins with ${prefix}.` : `There are no keys${which}.`;
	return `${next ? 'The first ' : ''}${count(n, 'key')}${me.hashed && n > 1 ? ', in the order of their slots' : ''}.`;
}

/**
 * @param {string} prefix
 * @param {Row[]} before   rows that stay; the search goes on after them
 * @param {number} wanted  further rows
 */
async function readRows(prefix, before, wanted) {
	const me = viewer;
	if (!me)
		return; /* knowUser() comes back to it */
	const number = ++search;
	const key = keyOf(prefix);
	try {
		const cursor = before.length > 0 ? next : null;
		const found = await findKeys(key, cursor, wanted, !reachesLeader(me), () => number === search);
		if (number !== search)
			return;
		next = found.next;
		showRows([...before, ...found.rows]);
		if (found.missing || before.length === 0)
			setText(byId('missing'), found.missing ? `Some keys are missing from this list. ${found.missing}` : '');
		setText(byId('found'), foundText(me, prefix, listed.length));
		byId('more').hidden = !next;
		byId('past').hidden = prefix === '' || !grantFor(me, key).read || listed.some((row) => sameBytes(row.key, key));
		setText(byId('past'), `Show the history of the key ${prefix}`);
	} catch (error) {
		if (number === search)
			setText(byId('found'), failureText(error));
	}
}

/** Read as many keys again as the list has. What the user has asked for comes first. */
async function reread() {
	const number = search + 1;
	if (searching === 0)
		await readRows(listedPrefix, [], Math.max(ROWS, Math.ceil(listed.length / ROWS) * ROWS));
	if (search !== number)
		outdateList();
}

/** @type {import('./follow.js').Listener} */
const listListener = { reread, say: (text) => setText(byId('following'), text) };

/**
 * @param {boolean} more  the next ones of the same search
 */
async function find(more) {
	if (!more)
		listedPrefix = inputById('prefix').value;
	const key = keyOf(listedPrefix);
	searching++;
	const reading = readRows(listedPrefix, more ? listed : [], ROWS);
	follow(viewer && readsBelow(viewer, key) && !byId('keys').hidden ? key : null, listListener);
	await reading;
	searching--;
}

/**
 * An open dialog and the rows of the list would else read and write their keys in the new database.
 * @param {number} database
 */
function chooseDatabase(database) {
	databaseChoice.value = String(database);
	if (database === keyScope.database)
		return;
	/** @type {HTMLDialogElement} */ (byId('dialog')).close();
	showRows([]);
	byId('more').hidden = byId('past').hidden = true;
	leaveKeys();
	keyScope.database = database;
	if (viewer)
		showGrants(viewer);
}

/** @param {string} prefix  as it is typed */
const keysAddress = (prefix) =>
	`#/keys/${encodeURIComponent(prefix)}${keyScope.database ? `/${keyScope.database}` : ''}`;

function searchAsTyped() {
	history.replaceState(null, '', keysAddress(inputById('prefix').value));
	void find(false);
}

/**
 * @param {string} prefix
 * @param {number} database
 */
export function showKeys(prefix, database) {
	chooseDatabase(database);
	if (inputById('prefix').value !== prefix)
		inputById('prefix').value = prefix;
	void find(false);
}

export function leaveKeys() {
	follow(null, listListener);
}

/**
 * "app: (read and write)"; a prefix that may be read leads to its keys.
 * @param {Grant} grant
 */
function grantText({ prefix, read, write }) {
	const name = escapeBytes(prefix);
	const what = read && write ? 'read and write' : read ? 'read only' : write ? 'write only' : 'no access';
	const link = read ? make('a', { class: 'key', href: keysAddress(name) }, name)
		: make('span', { class: 'key' }, name);
	return [', ', name === '' ? 'all keys' : link, ` (${what})`];
}

/**
 * The links lead to the database that is chosen.
 * @param {Me} me
 */
function showGrants(me) {
	const limited = me.grants.some((grant) => grant.prefix.length > 0 || !grant.read || !grant.write);
	fill(byId('grants'), ...(limited ? ['Your permissions: ', ...me.grants.flatMap(grantText).slice(1), '.'] : []));
}

/**
 * Say what the user may do with keys, and where they can be changed if not here.
 * @param {Me} me
 */
export function knowUser(me) {
	const changed = JSON.stringify(viewer) !== JSON.stringify(me);
	const writes = me.grants.some((grant) => grant.write);
	viewer = me;
	if (!changed)
		return;
	byId('new-key').hidden = !writes || !reachesLeader(me);
	undoButton.hidden = !me.grants.some((grant) => grant.read && grant.write) || !reachesLeader(me);
	fill(databaseChoice, ...Array.from({ length: me.databases },
		(_, value) => make('option', { value: String(value) }, `Database ${value}`)));
	databaseChoice.value = String(keyScope.database);
	databaseChoice.hidden = me.databases < 2;
	showGrants(me);
	const elsewhere = me.leader_address
		? ['Keys can be changed on ', make('a', { href: `//${me.leader_address}/#/keys` }, 'the leader'), '.']
		: ['Keys cannot be changed while no leader is known.'];
	fill(byId('elsewhere'), ...(writes && !reachesLeader(me) ? elsewhere : []));
	if (!byId('keys').hidden)
		void find(false);
}

byId('search').append(undoButton);
byId('search').addEventListener('submit', (event) => {
	event.preventDefault();
	void find(false);
});
byId('prefix').addEventListener('input', () => {
	clearTimeout(typing);
	typing = setTimeout(searchAsTyped, TYPING_MS);
});
databaseChoice.addEventListener('change', () => {
	chooseDatabase(Number(databaseChoice.value));
	searchAsTyped();
});
byId('more').addEventListener('click', () => {
	const before = listed.length;
	void find(true).then(() => focusAfterMore(byId('more'), byId('key-list').children[before]));
});
byId('new-key').addEventListener('click', () => openKey(null));
byId('past').addEventListener('click', () => openKey(keyOf(listedPrefix), true));
