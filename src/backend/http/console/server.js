/**
 * server.js - what the page asks of the server it came from. One request after the other: each connection is a process
 * there. Paths are relative, so that a proxy can serve the page under any path.
 */
import { bytesOf, bytesOfBase64, percentBytes } from './bytes.js';

/**
 * @typedef {object} Member
 * @property {boolean} self
 * @property {string} name
 * @property {string} role      leader, candidate, follower or learner
 * @property {string} state     up, down, catching_up ...
 * @property {string | null} address
 * @property {number | null} lag_bytes
 * @property {number | null} lag_ms
 * @property {number | null} heard_ms
 * @property {string | null} problem
 */

/** @typedef {[number, number][]} Histogram  [upper bound in ns, how many] */

/**
 * @typedef {object} Status  GET /v1/status
 * @property {string} version
 * @property {string} node
 * @property {string} role
 * @property {string | null} leader
 * @property {string | null} leader_address
 * @property {number} time_ms
 * @property {number} started_ms
 * @property {string | null} alarm
 * @property {Record<string, string>} trouble
 * @property {Member[]} members
 * @property {number | null} keys
 * @property {number | null} bytes
 * @property {Record<'read' | 'write' | 'log_sync', Histogram>} latency
 * @property {Record<string, number>} figures
 */

const TIMEOUT_MS = 10000;

/** @type {Promise<unknown>} */
let last = Promise.resolve();

/**
 * @param {string} path
 * @param {RequestInit} options
 */
async function askNow(path, options) {
	const stop = new AbortController();
	const timer = setTimeout(() => stop.abort(), TIMEOUT_MS);
	try {
		return await fetch(path, { redirect: 'manual', signal: stop.signal, ...options });
	} finally {
		clearTimeout(timer);
	}
}

/**
 * fetch(), but one at a time, not for ever, and never on to another server.
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<Response>}
 */
export function ask(path, options = {}) {
	const next = last.then(() => askNow(path, options));
	last = next.catch(() => undefined);
	return next;
}

/** What the server says against a request; its text is for people. */
export class Refusal extends Error {}

/** The user may not do this. */
export class Denial extends Refusal {}

/**
 * What an answer that is an error says.
 * @param {Response} answer
 * @returns {Promise<Refusal>}
 */
async function refusalOf(answer) {
	if (answer.type === 'opaqueredirect')
		return new Refusal('This node does not lead any more.');
	const text = await answer.text();
	try {
		const { error, message } = JSON.parse(text);
		return new (error === 'DENIED' ? Denial : Refusal)(sentence(message));
	} catch {
		return new Refusal(`The server answered ${answer.status}.`);
	}
}

/**
 * @param {string} text
 */
export function sentence(text) {
	return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}

/**
 * @returns {Promise<Status>}
 */
export async function getStatus() {
	const answer = await ask('v1/status');
	if (!answer.ok)
		throw await refusalOf(answer);
	return answer.json();
}

/** @typedef {Pick<Status, 'role' | 'leader' | 'leader_address'>} Role  whether keys can be changed here */

/**
 * For a user who may not see the status.
 * @returns {Promise<Role>}
 */
export async function getRole() {
	const answer = await ask('leader');
	const address = /^the leader is (.*)/.exec(await answer.text())?.[1] || null;
	return { role: answer.ok ? 'leader' : 'follower', leader: address, leader_address: address };
}

/* ---- keys */

/**
 * @typedef {object} Row  of a list of keys
 * @property {Uint8Array} key
 * @property {Uint8Array | null} value  its first bytes, if they are at hand
 * @property {number} size              of the value
 * @property {number | null} expires    ms since 1970
 */

/**
 * @typedef {object} Found
 * @property {Row[]} rows
 * @property {string | null} next  to go on with
 */

/**
 * @typedef {object} Value
 * @property {Uint8Array | null} bytes  null: too many to be shown
 * @property {number} size
 * @property {string} tag               ETag
 * @property {number | null} ttl        ms
 */

/** A value that is larger is not for a text field. */
const SHOWN_MAX = 1024 * 1024;

/** @param {Uint8Array} key */
export const addressOf = (key) => `v1/kv?key=${percentBytes(key)}`;

/**
 * @param {Record<string, any>} line
 * @param {string} name
 * @returns {Uint8Array | null}
 */
function bytesIn(line, name) {
	if (`${name}64` in line)
		return bytesOfBase64(line[`${name}64`]);
	return name in line ? bytesOf(line[name]) : null;
}

/**
 * @param {Uint8Array} prefix
 * @param {string | null} cursor  from an earlier answer
 * @param {boolean} local         what this node has, whoever leads
 * @returns {Promise<Found>}
 */
export async function findKeys(prefix, cursor, local) {
	const from = cursor ? `cursor=${encodeURIComponent(cursor)}` : `prefix=${percentBytes(prefix)}&limit=100`;
	const path = `v1/scan?${from}&preview=100${local ? '&freshness=local' : ''}`;
	let answer = await ask(path);
	if (answer.status === 403) /* then the keys that this user may read */
		answer = await ask(`${path}&readable`);
	if (!answer.ok)
		throw await refusalOf(answer);
	const lines = (await answer.text()).trimEnd().split('\n').map((line) => JSON.parse(line));
	const last = lines.pop();
	return {
		rows: lines.map((line) => ({
			key: bytesIn(line, 'key') || new Uint8Array(),
			value: bytesIn(line, 'value'),
			size: line.size,
			expires: line.expires_ms || null
		})),
		next: last.next || null
	};
}

/**
 * @param {Uint8Array} key
 * @param {boolean} local
 * @returns {Promise<Value | null>}  null: there is none
 */
export async function readKey(key, local) {
	const answer = await ask(addressOf(key) + (local ? '&freshness=local' : ''));
	if (answer.status === 404)
		return null;
	if (!answer.ok)
		throw await refusalOf(answer);
	const size = Number(answer.headers.get('Content-Length'));
	if (size > SHOWN_MAX)
		void answer.body?.cancel();
	return {
		bytes: size > SHOWN_MAX ? null : new Uint8Array(await answer.arrayBuffer()),
		size,
		tag: answer.headers.get('ETag') || '',
		ttl: Number(answer.headers.get('Kvd-TTL-Ms')) || null
	};
}

/**
 * Store a value (null: delete the key) if the key still has the version that `tag` names; null: if it is not there.
 * @param {Uint8Array} key
 * @param {Uint8Array | null} value
 * @param {string | null} tag
 * @param {string} options  of the address, each with an & in front
 * @returns {Promise<boolean>}  false: somebody else was faster, and nothing has changed
 */
export async function writeKey(key, value, tag, options = '') {
	const answer = await ask(addressOf(key) + options, {
		method: value ? 'PUT' : 'DELETE',
		body: value,
		headers: tag ? { 'If-Match': tag } : { 'If-None-Match': '*' }
	});
	if (!answer.ok && answer.status !== 412)
		throw await refusalOf(answer);
	return answer.ok;
}

/* ---- settings */

/**
 * @typedef {object} Setting  GET /v1/settings
 * @property {string} name
 * @property {string} value
 * @property {string} default
 * @property {string} source
 * @property {string} help
 * @property {boolean} restart   it takes effect at the next start
 * @property {boolean} pending   ... and that has not been yet
 * @property {boolean} writable  it can be changed here
 */

/** @returns {Promise<Setting[]>} */
export async function getSettings() {
	const answer = await ask('v1/settings');
	if (!answer.ok)
		throw await refusalOf(answer);
	return answer.json();
}

/**
 * @param {string} name
 * @param {string | null} value  null: the default
 */
export async function changeSetting(name, value) {
	const answer = await ask('v1/settings', { method: 'PUT', body: JSON.stringify({ [name]: value }) });
	if (!answer.ok)
		throw await refusalOf(answer);
}
