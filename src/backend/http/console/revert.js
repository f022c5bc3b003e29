/**
 * revert.js - the steps of KVD REVERT, by which the server brings keys back from its history.
 */
import { bytesOf, bytesOfBase64 } from './bytes.js';
import { ask, keyScope, Refusal, sentence } from './server.js';

/**
 * @typedef {object} Reverting
 * @property {string} moment  the first answer replaces "5min ago" by a moment that stays the same
 * @property {Uint8Array} start
 * @property {Uint8Array} end  empty: none
 * @property {string} scope   MISSING, CHANGED or ADDED: the differences up to this one are undone
 * @property {number} [first]    database; else 0
 * @property {number} databases  the number after the last one
 * @property {number} [keptAt]   when all shards were last told to keep the moment
 */

/** @typedef {{ difference: string, database: number, key: Uint8Array }} Differing */
/** @typedef {{ counts: number[], keys: Differing[] }} Reverted  counts: missing, changed, added, expired, leased */

export const REDIS_DATABASES = 16;
const DIFFERING_KEPT = 20;
export const KEEP_EVERY_MS = 30e3;

/** @param {Uint8Array} bytes */
const callWord = (bytes) => ({ base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')) });
/** @param {string | { base64: string }} given */
const answeredBytes = (given) => (typeof given === 'string' ? bytesOf(given) : bytesOfBase64(given.base64));

/**
 * @param {Reverting} job
 * @param {string} action
 * @param {number} database
 * @param {Uint8Array} cursor
 * @returns {Promise<any[] | null>}  null: there is no such database, as with shards
 */
async function revertStep(job, action, database, cursor) {
	const words = ['KVD', 'REVERT', callWord(cursor), action, job.scope, job.moment, callWord(job.start),
		callWord(job.end), '0'];
	const answer = await ask(`v1/call?db=${database}`, {
		method: 'POST',
		headers: { 'Content-Type': 'application/json' },
		body: JSON.stringify(words),
		...(action === 'WRITE' && { signal: null }) /* a step copies whole collections */
	});
	const { result, message } = await answer.json().catch(() => ({}));
	if (!answer.ok && database > 0 && /no database/.test(message))
		return null;
	if (!answer.ok)
		throw new Refusal(message ? sentence(message) : `The server answered ${answer.status}.`);
	job.moment = result[1];
	return result;
}

/**
 * Tell all shards to keep the moment, or to let it go.
 * @param {Reverting} job
 * @param {'KEEP' | 'RELEASE'} action
 */
export async function tellOfMoment(job, action) {
	let cursor = new Uint8Array();
	job.keptAt = action === 'KEEP' ? Date.now() : undefined;
	do
		cursor = answeredBytes((await revertStep(job, action, 0, cursor) || [''])[0]);
	while (cursor.length > 0);
}

/**
 * Go through all keys of the job.
 * @param {Reverting} job
 * @param {'PLAN' | 'WRITE'} action
 * @param {(sum: Reverted) => boolean} goesOn  called after each step
 */
export async function revertKeys(job, action, goesOn) {
	/** @type {Reverted} */
	const sum = { counts: [0, 0, 0, 0, 0], keys: [] };
	let cursor = new Uint8Array();
	for (let database = job.first || 0; database < job.databases; database += Number(cursor.length === 0)) {
		if (Date.now() - (job.keptAt || 0) > KEEP_EVERY_MS)
			await tellOfMoment(job, 'KEEP');
		const result = await revertStep(job, action, database, cursor);
		if (!result)
			break;
		const [after, , counts, keys] = result;
		cursor = answeredBytes(after);
		sum.counts = sum.counts.map((n, i) => n + counts[i]);
		for (let i = 0; i < keys.length && sum.keys.length < DIFFERING_KEPT; i += 2)
			sum.keys.push({ difference: keys[i], database, key: answeredBytes(keys[i + 1]) });
		if (!goesOn(sum))
			break;
	}
	return sum;
}

/**
 * Give one key the state that it had at a version.
 * @param {Uint8Array} key
 * @param {string} moment
 * @param {boolean} replaces  false: only if the key is absent
 * @returns {Promise<number[]>}  the counts
 */
export async function revertKey(key, moment, replaces) {
	/** @type {Reverting} */
	const job = { moment, start: key, end: Uint8Array.of(...key, 0), scope: replaces ? 'CHANGED' : 'MISSING',
		first: keyScope.database, databases: keyScope.database + 1 };
	const { counts } = await revertKeys(job, 'WRITE', () => true);
	await tellOfMoment(job, 'RELEASE');
	return counts;
}
