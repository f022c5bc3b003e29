/**
 * revert.js - the steps of KVD REVERT, by which the server brings keys back from its history.
 *
 * Each step of a plan gives a ticket. The writes carry these tickets, so they change only what the plan has found.
 * A key that was written after the plan is left alone, even if the plan lists it.
 */
import { callIn, wordBytes, wordOf } from './call.js';
import { keyScope } from './server.js';

/** @typedef {import('./call.js').Word} Word */
/** @typedef {import('./permissions.js').KeyRange} KeyRange */

/**
 * @typedef {object} Reverting
 * @property {string} moment  the first answer replaces "5min ago" by a moment that stays the same
 * @property {number} database
 * @property {KeyRange[]} ranges
 * @property {string} scope   MISSING, CHANGED or ADDED: the differences up to this one are undone
 * @property {number} [keptAt]  when all shards were last told to keep the moment
 */

/**
 * @typedef {object} Plan
 * @property {number[]} counts  of missing, changed, added, expired and leased keys
 * @property {number} writes    how many of these keys it changes
 * @property {{ difference: string, key: Uint8Array }[]} keys  the first of those
 * @property {{ range: KeyRange, cursor: Word, ticket: Word }[]} steps  that have keys to write
 */

const DIFFERENCES = ['MISSING', 'CHANGED', 'ADDED'];
const DIFFERING_KEPT = 1000;
export const KEEP_EVERY_MS = 30e3;

/**
 * @param {Reverting} job
 * @param {string} action
 * @param {KeyRange} range
 * @param {Word} cursor
 * @param {Word[]} more
 */
async function revertStep(job, action, { start, end }, cursor, ...more) {
	/** @type {[Word, string, number[], Word[], Word]} */
	const [next, moment, counts, keys, ticket] = await callIn(job.database,
		['KVD', 'REVERT', cursor, action, job.scope, job.moment, wordOf(start), wordOf(end), '0', ...more],
		action === 'WRITE' ? { signal: null } : {}); /* a step copies whole collections */
	job.moment = moment;
	const writes = counts.slice(0, DIFFERENCES.indexOf(job.scope) + 1).reduce((all, n) => all + n, 0);
	return { next, counts, writes, keys, ticket };
}

/**
 * Tell all shards to keep the moment, or to let it go.
 * @param {Reverting} job
 * @param {'KEEP' | 'RELEASE'} action
 */
export async function tellOfMoment(job, action) {
	job.keptAt = action === 'KEEP' ? Date.now() : undefined;
	for (const range of job.ranges) {
		/** @type {Word} */
		let cursor = '';
		do
			cursor = (await revertStep(job, action, range, cursor)).next;
		while (cursor !== '');
	}
}

/** @param {Reverting} job */
async function keepMoment(job) {
	if (Date.now() - (job.keptAt || 0) > KEEP_EVERY_MS)
		await tellOfMoment(job, 'KEEP');
}

/**
 * Compare all keys of the job.
 * @param {Reverting} job
 * @param {(writes: number) => boolean} goesOn  called after each step
 */
export async function planRevert(job, goesOn = () => true) {
	/** @type {Plan} */
	const plan = { counts: [0, 0, 0, 0, 0], writes: 0, keys: [], steps: [] };
	for (const range of job.ranges) {
		/** @type {Word} */
		let cursor = '';
		do {
			await keepMoment(job);
			const { next, counts, writes, keys, ticket } = await revertStep(job, 'PLAN', range, cursor);
			plan.counts = plan.counts.map((n, i) => n + counts[i]);
			plan.writes += writes;
			for (let i = 0; i < keys.length && plan.keys.length < DIFFERING_KEPT; i += 2)
				plan.keys.push({ difference: String(keys[i]), key: wordBytes(keys[i + 1]) });
			if (writes > 0)
				plan.steps.push({ range, cursor, ticket });
			cursor = next;
			if (!goesOn(plan.writes))
				return plan;
		} while (cursor !== '');
	}
	return plan;
}

/**
 * @param {Reverting} job
 * @param {Plan} plan
 * @param {(written: number) => boolean} goesOn  called after each step
 * @returns {Promise<number>}  how many keys were written
 */
export async function writeRevert(job, plan, goesOn = () => true) {
	let written = 0;
	for (const step of plan.steps) {
		let { cursor } = step;
		do {
			await keepMoment(job);
			const { next, writes } = await revertStep(job, 'WRITE', step.range, cursor, step.ticket, 'UNCHANGED');
			written += writes;
			cursor = next;
			if (!goesOn(written))
				return written;
		} while (cursor !== '');
	}
	return written;
}

/**
 * Give one key the value and the deadline that it had at a version.
 * @param {Uint8Array} key
 * @param {string} moment
 * @param {() => Promise<boolean>} isAsShown  is the key still what the user has seen? It is asked after the plan
 * @returns {Promise<'restored' | 'overtaken' | 'expired' | 'leased'>}
 */
export async function revertKey(key, moment, isAsShown) {
	/** @type {Reverting} */
	const job = { moment, database: keyScope.database, ranges: [{ start: key, end: Uint8Array.of(...key, 0) }],
		scope: 'CHANGED' };
	try {
		const plan = await planRevert(job);
		const [, , , expired, leased] = plan.counts;
		if (!await isAsShown())
			return 'overtaken';
		if (expired + leased > 0)
			return expired > 0 ? 'expired' : 'leased';
		return await writeRevert(job, plan) === plan.writes ? 'restored' : 'overtaken';
	} finally {
		/* If this fails, the server lets the moment go by itself. */
		tellOfMoment(job, 'RELEASE').catch(() => undefined);
	}
}
