/**
 * clients.js - the connections of this node, and its hottest keys. main.js has it read again each second.
 */
import { escapeBytes } from './bytes.js';
import { byId, inputById, make, mendList, setText } from './dom.js';
import { count, formatCount, formatEstimate, formatSize, formatSpan } from './format.js';
import { bytesIn, endConnection, getConnections, getHotKeys, Refusal } from './server.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Connection} Connection */
/** @typedef {import('./server.js').HotKey} HotKey */

const CONNECTION_ROWS = 200;
/** Two lists that are closer or further apart than this give no rate. */
const RATE_MS = { least: 500, most: 10000 };

/** @type {Record<string, string>} */
const WAIT_TEXTS = {
	request: 'a request', nothing: 'nothing: it runs', log: 'the log', node: 'another node', change: 'a change',
	key: 'a contended key', client: 'the client to read', backend: 'a process', server: 'the server',
};

/** By the id of a connection: its requests in the last list, and its requests a second until then. */
let lastCounts = { at: -Infinity, requests: new Map(), rates: new Map() };

/** The connections in the order of their rows, and the search that has found them. */
let listedConnections = { search: '', rows: /** @type {Connection[]} */ ([]) };

/** @param {Connection[]} connections */
function updateRates(connections) {
	const ms = performance.now() - lastCounts.at;
	if (ms < RATE_MS.least)
		return;
	const rateOf = (/** @type {Connection} */ c) => (c.requests - (lastCounts.requests.get(c.id) || 0)) * 1000 / ms;
	lastCounts = {
		at: performance.now(),
		rates: new Map(ms > RATE_MS.most ? [] : connections.map((c) => [c.id, rateOf(c)])),
		requests: new Map(connections.map((c) => [c.id, c.requests])),
	};
}

/**
 * A request that takes long gives no rate, and comes before the busiest connection.
 * @param {Connection} c
 */
function busyness(c) {
	const rate = lastCounts.rates.get(c.id) || 0;
	return rate === 0 && c.waits_for !== 'request' && c.waits_for !== 'change' ? Number.MAX_VALUE : rate;
}

/** @param {string | null} text */
const nameText = (text) => escapeBytes(new TextEncoder().encode(text || ''));

/**
 * An address alone does not tell a person which program this is.
 * @param {Connection} c
 */
function connectionText(c) {
	const facts = [c.user && `user ${nameText(c.user)}`, c.protocol, c.library, c.name,
		c.command && `last command ${c.command}`].filter(Boolean);
	return `connection ${c.id} from ${c.address}${facts.length > 0 ? ` (${facts.join(', ')})` : ''}`;
}

/**
 * @param {Connection} c
 * @param {Me} me
 * @param {number} self  the id of the page's own connection
 * @param {boolean} closed
 */
function connectionRow(c, me, self, closed) {
	const rate = lastCounts.rates.get(c.id);
	const library = [c.library, c.name].filter(Boolean).join(' ');
	const cells = [
		['key', c.address], ['', nameText(c.user)], ['', c.protocol || ''],
		['', c.id === self ? 'this page' : library], ['key', c.command || ''],
		['', closed ? 'closed' : WAIT_TEXTS[c.waits_for] || c.waits_for],
		['number', c.idle_ms < 1000 ? '' : formatSpan(c.idle_ms)],
		['number', rate === undefined ? '' : formatCount(Math.round(rate))], ['number', formatCount(c.requests)],
		['number', formatSize(c.bytes_in)], ['number', formatSize(c.bytes_out)],
	];
	const mayEnd = c.id !== self && (me.admin || (me.user !== null && c.user === me.user));
	const button = mayEnd && make('button',
		{ type: 'button', 'data-id': c.id, 'aria-label': `End ${connectionText(c)}`,
			'aria-disabled': closed && 'true' }, 'End');
	return make('tr', { class: closed && 'closed', title: `connection ${c.id}, process ${c.pid}` },
		...cells.map(([kind, text]) => make('td', { class: kind, title: text }, text)), make('td', {}, button));
}

/** @param {Me} me */
async function showConnections(me) {
	const { clients, self } = await getConnections();
	const wanted = inputById('client-filter').value.trim().toLowerCase();
	updateRates(clients);
	const found = clients.filter((c) => [c.address, c.user, c.protocol, c.library, c.name, c.command].join(' ')
		.toLowerCase().includes(wanted)).sort((a, b) => busyness(b) - busyness(a));
	/* While somebody aims at a row, each keeps its place, even if its connection has closed. */
	const list = byId('connection-list');
	const holds = wanted === listedConnections.search
		&& (list.matches(':hover') || list.contains(document.activeElement));
	const open = new Map(clients.map((c) => [c.id, c]));
	const held = holds ? listedConnections.rows.map((c) => open.get(c.id) ?? c) : [];
	const rows = [...new Set([...held, ...found])].slice(0, CONNECTION_ROWS);
	listedConnections = { search: wanted, rows };
	mendList(list, ...rows.map((c) => connectionRow(c, me, self, !open.has(c.id))));
	return [`${count(found.length, 'connection')}${me.monitor ? '' : ' of your user'}.`,
		found.length > CONNECTION_ROWS && `Only the ${CONNECTION_ROWS} busiest are shown.`,
		holds && 'The rows keep their places while the pointer or the focus is on them.'].filter(Boolean).join(' ');
}

/** @param {HotKey} hot */
function hotKeyRow(hot) {
	const estimate = (/** @type {number} */ n) => make('td', { class: 'number' }, n > 0 ? formatEstimate(n) : '');
	const key = escapeBytes(bytesIn(hot, 'key') || new Uint8Array());
	return make('tr', {}, make('td', { class: 'key', title: key }, key), make('td', { class: 'number' }, hot.db),
		estimate(hot.reads), estimate(hot.writes));
}

/** @param {Me} me */
async function showHotKeys(me) {
	const { keys } = await getHotKeys();
	mendList(byId('hot-list'), ...keys.map(hotKeyRow));
	if (!me.leads)
		return 'This node does not lead, so it counts only the reads that it answers itself. For all requests, run '
			+ `kvctl hotkeys, or open this page at the leader${me.leader_address ? `, ${me.leader_address}` : ''}.`;
	return keys.length > 0 ? '' : 'No key that you may read was used at this node.';
}

/**
 * A refusal is shown in place of the table.
 * @param {string} name  of the card
 * @param {() => Promise<string>} show  gives the note below the table
 */
async function fillCard(name, show) {
	const note = await show().catch((error) => {
		if (!(error instanceof Refusal))
			throw error;
		mendList(byId(`${name}-list`));
		return error.message;
	});
	byId(`${name}-table`).hidden = byId(`${name}-list`).childElementCount === 0;
	setText(byId(`${name}-note`), note);
}

/** @param {Me} me */
export async function showClients(me) {
	/* More or fewer hot keys would push another connection under the pointer. */
	if (!byId('connection-list').matches(':hover'))
		await fillCard('hot', () => showHotKeys(me));
	await fillCard('connection', () => showConnections(me));
}

/** @param {Event} event */
async function onEndClick(event) {
	const button = /** @type {HTMLElement} */ (event.target);
	const c = listedConnections.rows.find(({ id }) => String(id) === button.dataset.id);
	if (!c || button.ariaDisabled || !confirm(`End ${connectionText(c)}?`))
		return;
	const result = await endConnection(String(c.id)).then(() => `The connection from ${c.address} was ended.`,
		(error) => `The connection from ${c.address} was not ended: ${error.message}`);
	setText(byId('connection-result'), result);
}

byId('connection-list').addEventListener('click', (event) => { void onEndClick(event); });
