/**
 * permissions.js - what the user may do, so that the page offers nothing else. The server checks each request anyway.
 */
import { compareBytes, sameBytes } from './bytes.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Grant} Grant */
/** @typedef {{ start: Uint8Array, end: Uint8Array }} KeyRange  an empty end means none */

/**
 * The grant with the longest prefix decides for a key.
 * @param {Me} me
 * @param {Uint8Array} key
 * @returns {Grant}
 */
export function grantFor(me, key) {
	/** @type {Grant} */
	const none = { prefix: new Uint8Array(), read: false, write: false };
	return me.grants.filter(({ prefix }) => sameBytes(prefix, key.subarray(0, prefix.length)))
		.reduce((best, grant) => (grant.prefix.length >= best.prefix.length ? grant : best), none);
}

/**
 * May the user read any key that begins with this prefix?
 * @param {Me} me
 * @param {Uint8Array} prefix
 */
export function readsBelow(me, prefix) {
	return grantFor(me, prefix).read
		|| me.grants.some((grant) => grant.read && sameBytes(prefix, grant.prefix.subarray(0, prefix.length)));
}

/** @param {Me} me */
export const readsAll = (me) => me.grants.every((grant) => grant.read) && grantFor(me, new Uint8Array()).read;

/**
 * The first key after all that begin so; empty: there is none.
 * @param {Uint8Array} prefix
 */
function endOfPrefix(prefix) {
	let length = prefix.length;
	while (length > 0 && prefix[length - 1] === 0xff)
		length--;
	return prefix.slice(0, length).map((byte, i) => (i === length - 1 ? byte + 1 : byte));
}

/**
 * The keys with this prefix that the user may both read and write. `whole` says that these are all of them.
 * @param {Me} me
 * @param {Uint8Array} prefix
 */
export function changeableRanges(me, prefix) {
	/* The permissions can change only where a grant begins or ends. */
	const bounds = [prefix, ...me.grants.flatMap((grant) => [grant.prefix, endOfPrefix(grant.prefix)])]
		.filter((bound) => sameBytes(prefix, bound.subarray(0, prefix.length))).sort(compareBytes);
	/** @type {KeyRange[]} */
	const ranges = [];
	let whole = true;
	bounds.forEach((start, i) => {
		const { read, write } = grantFor(me, start);
		const end = bounds[i + 1] ?? endOfPrefix(prefix);
		const before = ranges.at(-1);
		if (!read || !write)
			whole = false;
		else if (before && sameBytes(before.end, start))
			before.end = end;
		else
			ranges.push({ start, end });
	});
	return { ranges, whole };
}

/**
 * Does this node serve writes, or forward them? If not, the page shows the node's own copy of the keys.
 * @param {Me} me
 */
export const reachesLeader = (me) => me.leads || (me.forwards && me.leader_address !== null);

/**
 * The parts of the page that are of use, the first one first.
 * @param {Me} me
 */
export function pagesOf(me) {
	const keys = me.grants.some((grant) => grant.read || grant.write);
	const locks = me.monitor || me.grants.some((grant) => grant.read);
	const clients = me.monitor || (keys && me.user !== null);
	return [me.monitor && 'overview', keys && 'keys', locks && 'locks', clients && 'clients', me.monitor && 'slow',
		me.monitor && 'limits', me.script && 'scripts', me.admin && 'users', me.monitor && 'settings']
		.flatMap((page) => page || []);
}
