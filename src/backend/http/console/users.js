/**
 * users.js - the users and their permissions. They are shown, not changed.
 */
import { escapeBytes } from './bytes.js';
import { byId, fill, make, setText } from './dom.js';
import { count, formatSpan } from './format.js';
import { namedRow, tableListing } from './listing.js';
import { bytesIn, getJson } from './server.js';

/** @typedef {Record<string, any>} User  of GET /v1/users */

/** @type {Record<string, string>} */
const AUTH_MODES = {
	open: 'Nobody has to log in, and a client without a login may do everything.',
	local: 'Clients on other machines have to log in.',
	required: 'All clients have to log in.'
};

/** @param {(string | Node | false)[]} lines */
const linesOf = (lines) => make('div', {}, ...lines.map((line) => line && make('div', {}, line)));

/** @param {Record<string, any>} grant */
function grantLine(grant) {
	const prefix = escapeBytes(bytesIn(grant, 'prefix') || new Uint8Array());
	const rights = [grant.read && 'read', grant.write && 'write'].filter(Boolean).join(' and ') || 'no access';
	return make('span', {}, prefix ? make('span', { class: 'key' }, prefix) : 'all keys', ' ',
		make('span', { class: 'what' }, rights));
}

/** @param {Record<string, any>} grant */
function channelLine(grant) {
	const prefix = escapeBytes(bytesIn(grant, 'prefix') || new Uint8Array());
	const rights = [grant.read && 'subscribe', grant.write && 'publish'].filter(Boolean).join(' and ') || 'no access';
	return `${prefix ? `channels that begin with ${prefix}` : 'channels'}: ${rights}`;
}

/** @param {User} user */
function loginLines(user) {
	const left = user.until_ms - Date.now();
	const ways = [user.passwords > 0 && count(user.passwords, 'password'), user.certificate && 'certificate'];
	return linesOf([
		user.disabled && make('b', {}, 'disabled'),
		user.until_ms !== null && (left > 0 ? `valid for ${formatSpan(left)}` : make('b', {}, 'expired')),
		ways.filter(Boolean).join(', ') || 'no password',
		user.tls && 'only with TLS',
		user.from.length > 0 && `only from ${user.from.join(', ')}`,
		user.connections !== null && `at most ${count(user.connections, 'connection')}`
	]);
}

/** @param {User} user */
function userRow(user) {
	const others = linesOf([
		['admin', 'monitor', 'backup', 'script'].filter((name) => user[name]).join(', ') || false,
		user.no_flush && 'no flush',
		user.confined && 'confined',
		user.denied.length > 0 && `no ${user.denied.join(', ').toUpperCase()}`,
		...user.channels.map(channelLine),
		...user.groups.map((/** @type {string} */ name) => `as group ${name}`)
	]);
	const keys = user.admin ? grantLine({ read: true, write: true }) : linesOf(user.grants.map(grantLine));
	return namedRow(user.name, keys, others, loginLines(user));
}

/** @param {string | null} from */
async function readUsers(from) {
	const page = await getJson(`v1/users${from ? `?from=${encodeURIComponent(from)}` : ''}`);
	setText(byId('auth-mode'), `${AUTH_MODES[page.auth]} Change this with kvctl auth, and users with kvctl user.`);
	return { items: page.users.map(userRow), next: page.next };
}

export function showUsers() {
	fill(byId('user-card'),
		tableListing(['User', 'Keys that begin with', 'Other permissions', 'Login'], readUsers, 'There are no users.'));
}
