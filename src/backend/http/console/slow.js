/**
 * slow.js - the slow requests of this node. main.js has them read again each second.
 */
import { escapeBytes } from './bytes.js';
import { byId, make, mendList, setText } from './dom.js';
import { count, formatClock, formatTime } from './format.js';
import { bytesIn, getSlowRequests, Refusal } from './server.js';

/** @typedef {import('./server.js').SlowRequest} SlowRequest */

const SLOW_ROWS = 200;

/** Where time can go, and what it means if most of it went there. */
const CAUSES = {
	cpu: 'Most of their time went to computing: look for a slow script or a large key.',
	disk: 'Most of their time went to files: reads miss the cache, or compaction is behind.',
	sync: 'Most of their time went to syncs of the log: a disk is slow, or the network between the nodes.',
	conflicts: 'Most of their time went to conflicts: many clients change the same hot keys.',
	other: 'Most of their time went to other waits, usually for another node: kvctl slow --trace shows its part.',
};

/** @param {SlowRequest} request */
function slowKeyText(request) {
	if (request.key_hidden)
		return '(hidden)';
	const key = request.key !== null && bytesIn(request, 'key');
	return key ? escapeBytes(key) + (request.key_cut ? '…' : '') : '';
}

/** @param {SlowRequest} request */
function slowRow(request) {
	const time = (/** @type {number} */ us) => (us * 100 < request.total_us ? '' : formatTime(us / 1000));
	const others = request.requests > 1 && `and ${request.requests - 1} more`;
	const cells = [
		['', formatClock(request.time_ms)],
		['key', [request.command, request.script, others].filter(Boolean).join(' ')], ['key', slowKeyText(request)],
		['number', time(request.total_us)],
		...Object.keys(CAUSES).map((cause) => ['number', time(request[`${cause}_us`])]),
		['key', request.address], ['', escapeBytes(new TextEncoder().encode(request.user || ''))],
		['', request.protocol], ['key', request.trace.slice(0, 8)],
	];
	return make('tr', {}, ...cells.map(([kind, text]) => make('td', { class: kind, title: text }, text)));
}

/**
 * @param {SlowRequest[]} requests
 * @param {number | null} limit  in microseconds
 */
function slowSummary(requests, limit) {
	if (limit === null)
		return 'No request is logged, because the setting slow_request_us is -1.';
	if (requests.length === 0)
		return `No request has taken ${formatTime(limit / 1000)} or more. The limit is the setting slow_request_us.`;
	const sum = (/** @type {string} */ cause) => requests.reduce((us, request) => us + request[`${cause}_us`], 0);
	const [, advice] = Object.entries(CAUSES).reduce((most, next) => (sum(next[0]) > sum(most[0]) ? next : most));
	return `The log has ${count(requests.length, 'request')}, the newest first. ${advice}`;
}

export async function showSlow() {
	let requests = /** @type {SlowRequest[]} */ ([]);
	let note;
	try {
		const found = await getSlowRequests();
		requests = found.requests;
		note = slowSummary(requests, found.slow_request_us);
	} catch (error) {
		if (!(error instanceof Refusal))
			throw error;
		note = error.message;
	}
	mendList(byId('slow-list'), ...requests.slice(0, SLOW_ROWS).map(slowRow));
	byId('slow-table').hidden = requests.length === 0;
	setText(byId('slow-note'), note);
}
