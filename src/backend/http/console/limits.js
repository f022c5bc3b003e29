/**
 * limits.js - the caches and quotas. main.js has them read again each second.
 */
import { callRedis, wordText } from './call.js';
import { byId, make, mendList, setText } from './dom.js';
import { formatCount, formatSize } from './format.js';
import { Refusal } from './server.js';

/**
 * @typedef {object} Limit  a row of KVD LIMITS
 * @property {import('./call.js').Word} prefix
 * @property {number} db  -1 for the cache of all databases
 * @property {string} kind
 * @property {string} sync
 * @property {number} limit
 * @property {number | null} size  null until it is measured, and so are the keys
 * @property {number | null} keys
 * @property {number} hits
 * @property {number} misses
 * @property {number} evicted
 * @property {number} refused
 */

/**
 * @param {number} part
 * @param {number} whole
 */
const limitPercent = (part, whole) => (whole > 0 ? `${Math.round(100 * part / whole)} %` : '');

/** @param {Limit} l */
function limitRow(l) {
	const cells = [
		['key', wordText(l.prefix) || '(all keys)'], ['number', l.db < 0 ? 'all' : String(l.db)],
		['', l.sync === 'no' ? `${l.kind}, no sync` : l.kind], ['number', formatSize(l.limit)],
		['number', l.size === null ? 'not measured yet' : `${formatSize(l.size)} (${limitPercent(l.size, l.limit)})`],
		['number', l.keys === null ? '' : formatCount(l.keys)], ['number', formatCount(l.hits)],
		['number', limitPercent(l.hits, l.hits + l.misses)], ['number', formatCount(l.evicted)],
		['number', formatCount(l.refused)],
	];
	return make('tr', {}, ...cells.map(([kind, text]) => make('td', { class: kind, title: text }, text)));
}

export async function showLimits() {
	let limits = /** @type {Limit[]} */ ([]);
	let note;
	try {
		limits = await callRedis('KVD', 'LIMITS');
		note = limits.length > 0 ? 'Each leader counts hits, evictions and refusals from its own start on.'
			: 'There is no limit, so no key is evicted. To make a cache: kvctl limit set PREFIX --cache SIZE';
	} catch (error) {
		if (!(error instanceof Refusal))
			throw error;
		note = error.message;
	}
	mendList(byId('limit-list'), ...limits.map(limitRow));
	byId('limit-table').hidden = limits.length === 0;
	setText(byId('limit-note'), note);
}
