/**
 * server.js - what the page asks of the server it came from. One request after the other: each connection is a process
 * there. Paths are relative, so that a proxy can serve the page under any path.
 */
import { bytesOf, bytesOfBase64, percentBytes } from './bytes.js';

/**
 * @typedef {object} Member
 * @property {boolean} self
 * @property {string} name
 * @property {string} role      leader, candidate, follower, learner or standby
 * @property {string} state     up, down, catching_up ...
 * @property {string | null} address
 * @property {number | null} lag_bytes
 * @property {number | null} lag_ms
 * @property {number | null} heard_ms
 * @property {string | null} version  of kvd; null: it is not connected
 * @property {number | null} level    the newest feature level that it knows
 * @property {boolean} holds          it keeps the feature level down until that is confirmed
 * @property {string | null} problem
 * @property {string | null} ailment  words that follow its name, if it is behind, full or damaged
 */

/** @typedef {[number, number][]} Histogram  [upper bound in ns, how many] */

/** @typedef {{ db: number, keys: number, exact: boolean }} DatabaseCount */

/**
 * @typedef {object} Sample  what the server has noted of about ten seconds
 * @property {number} time_ms
 * @property {number} span_ms
 * @property {number} reads
 * @property {number} writes
 * @property {number} log_bytes
 * @property {number} table_bytes
 * @property {number | null} stored_bytes
 * @property {number} file_bytes
 * @property {number[] | null} read  ns: the median, and the 99th percentile
 * @property {number[] | null} write
 * @property {number[] | null} log_sync
 */

/**
 * @typedef {{ text: string, bytes: number, member: string?, setting: string?, gives_way: string? }} DiskRow
 * @typedef {{ level: string, meaning: string, next: string, writers: string, volume: number, parts: DiskRow[],
 *     kept: DiskRow[] }} Disk
 */

/**
 * @typedef {object} Status  GET /v1/status
 * @property {string} version
 * @property {string} node
 * @property {string} role
 * @property {string | null} leader
 * @property {string | null} leader_address
 * @property {number | null} level  the feature level
 * @property {number} time_ms
 * @property {number} started_ms
 * @property {string | null} alarm
 * @property {string | null} warning  what needs an operator, such as an old backup
 * @property {Record<string, string>} trouble
 * @property {Member[]} members
 * @property {number | null} keys
 * @property {number | null} bytes
 * @property {{ name: string, bytes: number | null } | null} shard
 * @property {DatabaseCount[] | null} other_databases
 * @property {number | null} stored_bytes
 * @property {Sample[]} samples
 * @property {Disk} [disk]
 * @property {Record<'read' | 'write' | 'log_sync', Histogram>} latency
 * @property {Record<string, number>} figures
 */

const TIMEOUT_MS = 10000;
/** The page can reach only its own node, so that one has to forward. It gives up well before the page does. */
const FORWARD = 'forward=2s';

/** @type {Promise<unknown>} */
let last = Promise.resolve();

/** The header Authorization of all requests, after a login. */
let authorization = '';

/** @param {{ user: string, password: string } | null} login */
export function setLogin(login) {
	authorization = login ? `Basic ${btoa(String.fromCharCode(...bytesOf(`${login.user}:${login.password}`)))}` : '';
}

export const hasLogin = () => authorization !== '';

/** It is called when the server answers that a request lacks a valid login. */
export const loginRefusals = { listener: () => {} };

/**
 * Like ask(), but at once: for the few requests that take long, on a connection of their own.
 * @param {string} path
 * @param {RequestInit} options
 */
export async function askNow(path, options = {}) {
	const stop = new AbortController();
	const timer = setTimeout(() => stop.abort(), TIMEOUT_MS);
	const headers = new Headers(options.headers);
	/* So that a refusal does not raise the browser's own prompt. */
	headers.set('X-Requested-With', 'kvd-console');
	if (authorization)
		headers.set('Authorization', authorization);
	try {
		const answer = await fetch(path, { redirect: 'manual', signal: stop.signal, ...options, headers });
		if (answer.status === 401)
			loginRefusals.listener();
		return answer;
	} catch (cause) {
		throw new Error('The server has not answered.', { cause });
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

/** The request had no login, or a wrong one. */
export class LoginNeeded extends Refusal {}

/** Another node has to serve this, and the request did not get there. */
class Unreached extends Refusal {}

/**
 * What an answer that is an error says.
 * @param {Response} answer
 * @returns {Promise<Refusal>}
 */
export async function refusalOf(answer) {
	if (answer.type === 'opaqueredirect')
		return new Unreached('Another node has to serve this, and this one does not forward requests to it.');
	const text = await answer.text();
	const Kind = answer.status === 401 ? LoginNeeded : Refusal;
	try {
		const { error, message } = JSON.parse(text);
		return new (['TIMEOUT', 'BUSY', 'NOT_LEADER'].includes(error) ? Unreached : Kind)(sentence(message));
	} catch {
		return new Kind(`The server answered ${answer.status}.`);
	}
}

/**
 * @param {string} text
 */
export function sentence(text) {
	return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}

/** @param {unknown} error  what was thrown */
export const failureText = (error) => sentence(error instanceof Error ? error.message : String(error));

/** @param {string} path */
export async function getJson(path) {
	const answer = await ask(path);
	if (!answer.ok)
		throw await refusalOf(answer);
	return answer.json();
}

/**
 * @param {number} after  the time of the newest sample that the page has
 * @returns {Promise<Status>}
 */
export const getStatus = (after, withDisk = false) => getJson(`v1/status?samples=${after}${withDisk ? '&disk' : ''}`);

/**
 * @typedef {object} Connection  of GET /v1/clients
 * @property {number} id
 * @property {string | null} user
 * @property {string} address
 * @property {string | null} protocol
 * @property {string | null} library
 * @property {string | null} name
 * @property {string | null} command
 * @property {string} waits_for
 * @property {number} idle_ms
 * @property {number} requests
 * @property {number} bytes_in
 * @property {number} bytes_out
 * @property {number} pid
 */

/** @returns {Promise<{ clients: Connection[], self: number }>} */
export const getConnections = () => getJson('v1/clients');

/** @param {string} id */
export async function endConnection(id) {
	const answer = await ask(`v1/clients/${id}`, { method: 'DELETE' });
	if (!answer.ok)
		throw await refusalOf(answer);
}

/** @typedef {{ db: number, reads: number, writes: number }} HotKey  bytesIn() gives its key */

/** @returns {Promise<{ keys: HotKey[] }>} */
export const getHotKeys = () => getJson('v1/hotkeys?limit=10');

/** @typedef {{ prefix: Uint8Array, read: boolean, write: boolean }} Grant */

/**
 * @typedef {object} Me  GET /v1/me
 * @property {string | null} user
 * @property {boolean} monitor
 * @property {boolean} admin
 * @property {boolean} script
 * @property {Grant[]} grants
 * @property {string} node
 * @property {string | null} shard
 * @property {boolean} leads
 * @property {string | null} leader_address  of another node
 * @property {boolean} forwards
 * @property {boolean} hashed
 * @property {number} databases  how many
 */

/** @returns {Promise<Me>} */
export async function getMe() {
	const me = await getJson('v1/me');
	for (const grant of me.grants)
		grant.prefix = bytesIn(grant, 'prefix');
	return me;
}

/** @typedef {{ keys: number | null, exact: boolean }} KeyCount */
/** @typedef {{ nodes: number, up: number, leader: string | null, leader_address: string | null }} ShardNodes */

/** @typedef {{ warning?: string | null, other_databases?: DatabaseCount[] | null }} ShardExtras */

/**
 * @typedef {object} Shard  GET /v1/shards
 * @property {string | null} name  null: the server has no shards
 * @property {boolean} self
 * @property {Record<string, any>[]} ranges
 * @property {KeyCount & ShardNodes & ShardExtras | null} state
 * @property {string | null} problem  why there is no state
 */

/** @returns {Promise<Shard[]>} */
export const getShards = () => getJson('v1/shards');

/** @returns {Promise<{rules: Record<string, string>[], refusals: Record<string, string>[], remark?: string}>} */
export const getSpread = () => getJson('v1/shards?spread');

/* ---- keys */

/**
 * @typedef {object} Row  of a list of keys
 * @property {Uint8Array} key
 * @property {Uint8Array | null} value  its first bytes, if they are at hand
 * @property {number} size              of the value
 * @property {string | null} summary    of a collection, which has no value: "list, 12"
 * @property {number | null} expires    ms since 1970
 */

/**
 * @typedef {object} Found
 * @property {Row[]} rows
 * @property {string | null} next     to go on with
 * @property {string | null} missing  why the keys of some shard are left out
 */

/**
 * @typedef {object} Page  GET /v1/elements
 * @property {string} collection  its type
 * @property {number} count
 * @property {any[]} elements
 * @property {string} version
 * @property {number} [expires_ms]
 * @property {string} [next]
 */

/**
 * @typedef {object} Value
 * @property {Uint8Array | null} bytes  null: too many to be shown
 * @property {number} size
 * @property {string} tag               ETag
 * @property {number | null} ttl        ms
 * @property {Page} [page]              the first one, if the key is a collection
 */

/** A value that is larger is not for a text field. */
const SHOWN_MAX = 1024 * 1024;
/** So many keys are added to the list at a time. */
export const ROWS = 100;

/** The Redis database of all requests for keys. */
export const keyScope = { database: 0 };
const inDatabase = () => (keyScope.database > 0 ? `&db=${keyScope.database}` : '');

/** @param {Uint8Array} key */
const addressOf = (key) => `v1/kv?key=${percentBytes(key)}&${FORWARD}${inDatabase()}`;

/**
 * @param {Record<string, any>} line
 * @param {string} name
 * @returns {Uint8Array | null}
 */
export function bytesIn(line, name) {
	if (`${name}64` in line)
		return bytesOfBase64(line[`${name}64`]);
	return name in line ? bytesOf(line[name]) : null;
}

/**
 * @param {string} path
 * @returns {Promise<Record<string, any>[]>}
 */
async function getLines(path) {
	const answer = await ask(path);
	if (!answer.ok)
		throw await refusalOf(answer);
	return (await answer.text()).trimEnd().split('\n').map((line) => JSON.parse(line));
}

/** @param {Record<string, any>} line */
function summaryIn(line) {
	if (line.collection === 'ReJSON-RL')
		return 'JSON document';
	return line.collection ? `${line.collection}, ${line.count.toLocaleString('en')}` : null;
}

/**
 * Add the next page of /v1/keys to what is found. A shard that is out of reach is left out.
 * @param {Found} found
 * @param {string} query
 * @param {number} wanted  rows in all
 */
async function findPage(found, query, wanted) {
	const cursor = found.next ? `&cursor=${encodeURIComponent(found.next)}` : '';
	const path = `v1/keys?${query}&limit=${Math.min(wanted - found.rows.length, ROWS)}${cursor}${inDatabase()}`;
	const lines = await getLines(path).catch((error) => {
		if (!(error instanceof Unreached))
			throw error;
		found.missing = error.message;
		return getLines(`${path}&skip`);
	});
	found.next = lines.pop()?.next || null;
	found.rows.push(...lines.map((line) => ({
		key: bytesIn(line, 'key') || new Uint8Array(),
		value: bytesIn(line, 'value'),
		size: line.size,
		summary: summaryIn(line),
		expires: line.expires_ms || null
	})));
}

/**
 * The next keys that the user may read, of all shards.
 * @param {Uint8Array} prefix
 * @param {string | null} cursor    from an earlier answer
 * @param {number} wanted           how many
 * @param {boolean} local           what a node has, whoever leads
 * @param {() => boolean} isWanted  false: nobody waits for the result any more
 * @returns {Promise<Found>}
 */
export async function findKeys(prefix, cursor, wanted, local, isWanted) {
	/** @type {Found} */
	const found = { rows: [], next: cursor, missing: null };
	do
		await findPage(found, `prefix=${percentBytes(prefix)}&${FORWARD}${local ? '&freshness=local' : ''}`, wanted);
	while (found.next && found.rows.length < wanted && isWanted());
	return found;
}

/**
 * The changes below a prefix, as Server-Sent Events; an EventSource could not send the login. It leaves out expiry,
 * because reporting that begins with a walk over all keys of the prefix.
 * @param {Uint8Array} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<ReadableStream<string> | null>}  null: this node serves none, as for the databases after 0
 */
export async function openWatch(prefix, signal) {
	if (keyScope.database > 0)
		return null;
	const answer = await askNow(`v1/watch?prefix=${percentBytes(prefix)}&keys&readable&no_expiry`,
		{ signal, headers: { Accept: 'text/event-stream' } });
	return answer.ok && answer.body ? answer.body.pipeThrough(new TextDecoderStream()) : null;
}

/**
 * @param {Uint8Array} key
 * @param {string | null} cursor
 * @param {boolean} local
 * @returns {Promise<Page | null>}  null: there is no such key
 */
export async function readElements(key, cursor, local) {
	const answer = await ask(`v1/elements?key=${percentBytes(key)}&limit=${ROWS}&${FORWARD}${inDatabase()}`
		+ `${cursor ? `&cursor=${cursor}` : ''}${local ? '&freshness=local' : ''}`);
	if (!answer.ok && answer.status !== 404)
		throw await refusalOf(answer);
	return answer.ok ? answer.json() : null;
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
	if (answer.status === 409) {
		await answer.text(); /* the connection is free again */
		const page = await readElements(key, null, local);
		const ttl = page?.expires_ms ? Math.max(1, page.expires_ms - Date.now()) : null;
		return page && { bytes: null, size: 0, tag: `"${page.version}"`, ttl, page };
	}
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
 * A value of any size.
 * @param {Uint8Array} key
 * @param {boolean} local
 */
export async function readBlob(key, local) {
	const answer = await ask(addressOf(key) + (local ? '&freshness=local' : ''));
	if (!answer.ok)
		throw await refusalOf(answer);
	return new Blob([await answer.blob()], { type: 'application/octet-stream' });
}

/**
 * Store a value (null: delete the key) if the key still has the version that `tag` names; null: if it is not there.
 * Without a tag it is stored in any case.
 * @param {Uint8Array} key
 * @param {Uint8Array | null} value
 * @param {string | null | undefined} tag
 * @param {string} options  of the address, each with an & in front
 * @returns {Promise<boolean>}  false: somebody else was faster, and nothing has changed
 */
export async function writeKey(key, value, tag, options = '') {
	const answer = await ask(addressOf(key) + options, {
		method: value ? 'PUT' : 'DELETE',
		body: /** @type {Uint8Array<ArrayBuffer> | null} */ (value),
		headers: tag ? { 'If-Match': tag } : tag === null ? { 'If-None-Match': '*' } : {}
	});
	if (!answer.ok && answer.status !== 412)
		throw await refusalOf(answer);
	return answer.ok;
}

/* ---- history */

/**
 * @typedef {object} Version  of a key
 * @property {string} type              put, delete or expire
 * @property {string} version
 * @property {string} at                where its value can be read
 * @property {number | null} time       ms since 1970; null: before the history that is kept
 * @property {Uint8Array | null} value  its first bytes, if they are at hand
 * @property {number} size              of the value
 * @property {string | null} summary    as in a Row
 * @property {number | null} expires    ms since 1970
 */

/** So many versions are added to the list at a time, each with so many bytes of its value. */
const VERSION_ROWS = 20;
const VERSION_PREVIEW = 200;

/**
 * The versions of a key, newest first.
 * @param {Uint8Array} key
 * @param {string | null} below  `next` of an earlier answer
 * @param {boolean} local
 * @returns {Promise<{ versions: Version[], next: string | null }>}
 */
export async function readVersions(key, below, local) {
	const lines = await getLines(`v1/history?key=${percentBytes(key)}&limit=${VERSION_ROWS}&preview=${VERSION_PREVIEW}`
		+ `&${FORWARD}${inDatabase()}${below ? `&below=${below}` : ''}${local ? '&freshness=local' : ''}`);
	const { next = null, floor } = lines.pop() || {};
	const versions = lines.map((line) => ({
		type: line.event,
		version: line.version,
		at: line.time_ms ? line.version : floor,
		time: line.time_ms || null,
		value: bytesIn(line, 'value'),
		size: line.size,
		summary: summaryIn(line),
		expires: line.expires_ms || null
	}));
	return { versions, next };
}

/**
 * The whole value that a key had in this version.
 * @param {Uint8Array} key
 * @param {Version} version
 */
export async function readVersion(key, { at, version }) {
	const answer = await ask(`${addressOf(key)}&at=${at}`);
	if (!answer.ok)
		throw await refusalOf(answer);
	if (answer.headers.get('ETag')?.replace(/\D/g, '') !== version)
		throw new Refusal('This version can no longer be read.');
	return new Uint8Array(await answer.arrayBuffer());
}

/* ---- locks, leases, watchers */

/** @typedef {{ waiting: number, line: { lease: string, token: string }[] }} Lock  the first of the line holds it */
/** @typedef {{ id: string, ttl_ms: number, left_ms: number, user: string | null, shard: string | null }} Lease */

/**
 * @typedef {object} Watcher  GET /v1/watchers
 * @property {string} address
 * @property {string | null} user
 * @property {string} protocol
 * @property {number} ranges
 * @property {boolean} channels  its first range is one of channels ...
 * @property {boolean} single    ... and has one name only
 * @property {number} lag_bytes
 */

/**
 * @param {string} path
 * @param {string} name  of the list in the answer
 */
async function getList(path, name) {
	const answer = await getJson(path);
	return { items: answer[name], more: answer.more === true };
}

/** @returns {Promise<{ items: Lock[], more: boolean }>} */
export const getLocks = () => getList(`v1/lock?${FORWARD}`, 'locks');
/** @returns {Promise<{ items: Lease[], more: boolean }>} */
export const getLeases = () => getList(`v1/lease?${FORWARD}`, 'leases');
/** @returns {Promise<{ items: Watcher[], more: boolean }>} */
export const getWatchers = () => getList('v1/watchers', 'watchers');

/* ---- slow requests */

/** @typedef {Record<string, any>} SlowRequest  an element of GET /v1/slow */

/** @returns {Promise<{ requests: SlowRequest[], slow_request_us: number | null }>} */
export const getSlowRequests = () => getJson('v1/slow');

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
 * @property {boolean} shared    the cluster stores one value for this node and the others
 * @property {boolean} guard     no client can change it
 * @property {string} [pending_value]  what it will be after the restart
 * @property {string} [reset_value]    what it becomes if its stored value is removed
 * @property {string} [reset_source]   ... and where that comes from
 */

/** @returns {Promise<Setting[]>} */
export const getSettings = () => getJson('v1/settings');

/**
 * @param {string} name
 * @param {string | null} value  null: remove the stored one
 * @returns {Promise<Setting>}  as it is then
 */
export async function changeSetting(name, value) {
	const answer = await ask('v1/settings', { method: 'PUT', body: JSON.stringify({ [name]: value }) });
	if (!answer.ok)
		throw await refusalOf(answer);
	return (await answer.json())[0];
}
