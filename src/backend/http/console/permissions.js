/**
 * permissions.js - what the user may do, so that the page offers nothing else. The server checks each request anyway.
 */
import { sameBytes } from './bytes.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Grant} Grant */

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
