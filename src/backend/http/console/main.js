/**
 * main.js - which part of the page is shown, and the question that is asked each second.
 */
import { showClients } from './clients.js';
import { showDisk } from './disk.js';
import { byId, setText } from './dom.js';
import { formatSpan } from './format.js';
import { newestSampleTime, remember } from './history.js';
import { knowUser, leaveKeys, showKeys } from './keys.js';
import { showLimits } from './limits.js';
import { showLocks } from './locks.js';
import { askForLogin, loseAccess } from './login.js';
import { showLost, showNoPermission, showOverview } from './overview.js';
import { pagesOf } from './permissions.js';
import { showScripts } from './scripts.js';
import { getMe, getShards, getStatus, hasLogin, LoginNeeded, loginRefusals, Refusal } from './server.js';
import { showSettings } from './settings.js';
import { showSlow } from './slow.js';
import { showSpread } from './spread.js';
import { outdateUsage, showUsage } from './usage.js';
import { showUsers } from './users.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Shard} Shard */

const POLL_MS = 1000;
/** Permissions and other shards are asked for less often than the status. */
const SLOW_POLL_MS = 5000;
/** After so many failures in a row it is asked less often. */
const PATIENCE = 10;

const PAGES = ['overview', 'keys', 'locks', 'clients', 'slow', 'limits', 'scripts', 'users', 'settings'];

/** @type {Me | null} */
let me = null;
/** @type {Shard[]} */
let knownShards = [];
/** When each of these was asked for last. */
const askedAt = { me: -Infinity, shards: -Infinity, settings: -Infinity, disk: -Infinity };

/** @param {string} part  of the address; somebody may have typed it, with a % that is only a % */
function decodedPart(part) {
	try {
		return decodeURIComponent(part);
	} catch {
		return part;
	}
}

/** #/keys/PREFIX/DATABASE: the page, and what it is to show. */
function showPage() {
	const [, name, detail = '', database = ''] = location.hash.split('/');
	const allowed = me ? pagesOf(me) : [];
	const page = allowed.includes(name) ? name : allowed[0] || 'overview';
	for (const other of PAGES)
		byId(other).hidden = other !== page;
	for (const link of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('nav a'))) {
		link.hidden = !allowed.includes(link.dataset.page || '');
		if (link.dataset.page === page)
			link.setAttribute('aria-current', 'page');
		else
			link.removeAttribute('aria-current');
	}
	askedAt.shards = -Infinity; /* keys may have been added on another page */
	if (page !== 'overview')
		outdateUsage();
	if (page === 'keys')
		showKeys(decodedPart(detail), /^\d\d?$/.test(database) ? Number(database) : 0);
	else
		leaveKeys();
	if (page === 'locks' && me)
		showLocks(me).catch(() => undefined); /* watch() asks again, and reports a failure */
	if (page === 'clients' && me)
		showClients(me).catch(() => undefined);
	if (page === 'slow')
		showSlow().catch(() => undefined);
	if (page === 'limits')
		showLimits().catch(() => undefined);
	if (page === 'scripts' && me)
		showScripts(me);
	if (page === 'users')
		showUsers();
	if (page === 'settings')
		void showSettings(me);
}

/** @param {number} ms */
const sleep = (ms) => new Promise((done) => { setTimeout(done, ms); });

/** Nobody is asked while nobody looks. */
async function shown() {
	while (document.hidden)
		await new Promise((done) => { document.addEventListener('visibilitychange', done, { once: true }); });
}

/** Of the server when the page was loaded. */
let version = '';

/** @param {keyof typeof askedAt} what */
const isDue = (what) => performance.now() - askedAt[what] >= SLOW_POLL_MS;

/**
 * Only this request decides that the login is invalid. Another one may have gone to a shard that is just learning of
 * the user.
 * @returns {Promise<Me>}
 */
async function getMeOrLogIn() {
	try {
		return await getMe();
	} catch (error) {
		if (!(error instanceof LoginNeeded))
			throw error;
		await (me || hasLogin() ? loseAccess() : askForLogin());
		return getMe();
	}
}

async function refreshMe() {
	const before = me;
	me = await getMeOrLogIn();
	askedAt.me = performance.now();
	const node = me.shard ? `${me.node}, shard ${me.shard}` : me.node;
	setText(byId('node'), node);
	setText(byId('user'), me.user ? `logged in as ${me.user}` : '');
	document.title = `${node} · kvd`;
	knowUser(me);
	if (!before || before.admin !== me.admin || pagesOf(before).join() !== pagesOf(me).join())
		showPage();
	return me;
}

/** The overview does without shards if they are refused, as when all connections are in use. */
async function refreshShards() {
	knownShards = await getShards().catch((error) => {
		if (error instanceof Refusal)
			return [];
		throw error;
	});
	askedAt.shards = performance.now();
	if (knownShards.length > 1)
		void showSpread();
}

async function refresh() {
	const user = me && !isDue('me') ? me : await refreshMe();
	if (!byId('locks').hidden)
		await showLocks(user);
	if (!byId('clients').hidden)
		await showClients(user);
	if (!byId('slow').hidden)
		await showSlow();
	if (!byId('limits').hidden)
		await showLimits();
	if (!byId('settings').hidden && isDue('settings')) {
		askedAt.settings = performance.now();
		await showSettings(user);
	}
	if (!user.monitor) {
		showNoPermission();
		return;
	}
	if (!byId('overview').hidden && isDue('shards'))
		await refreshShards();
	const status = await getStatus(newestSampleTime(), !byId('overview').hidden && isDue('disk'));
	version = version || status.version;
	if (version !== status.version && !document.querySelector('dialog[open]'))
		location.reload(); /* the server has a newer page now */
	showOverview(status, remember(status), knownShards, user);
	if (status.disk) {
		askedAt.disk = performance.now();
		showDisk(status.disk);
	}
	showUsage(user);
}

async function watch() {
	let failures = 0;
	let heard = Date.now();
	for (;;) {
		await shown();
		try {
			await refresh();
			if (failures > 0 && !(byId('scripts').hidden && byId('users').hidden))
				showPage(); /* these are read only when they are opened */
			failures = 0;
			heard = Date.now();
		} catch (error) {
			failures++;
			askedAt.me = askedAt.settings = -Infinity;
			if (error instanceof LoginNeeded && failures === 1)
				continue;
			const why = error instanceof Refusal ? error.message
				: `The server has not answered for ${formatSpan(Date.now() - heard)}.`;
			setText(byId('lost'), `${why} This page goes on by itself.`);
			showLost(byId('lost').textContent || '');
		}
		byId('lost').hidden = failures === 0 || !byId('overview').hidden; /* which says so itself */
		document.body.classList.toggle('stale', failures > 0);
		await sleep(failures > PATIENCE ? 5 * POLL_MS : POLL_MS);
	}
}

loginRefusals.listener = () => { askedAt.me = -Infinity; };
window.addEventListener('hashchange', showPage);
/* The address names the page, so the link must not change it. */
byId('skip').addEventListener('click', (event) => {
	event.preventDefault();
	byId(byId('main').hidden ? 'login-user' : 'main').focus();
});
/*
 * A dialog, or a button that confirms, may appear under the pointer or the focus. The second half of a double click, or
 * a key that is held down, must not press it.
 */
for (const type of ['click', 'keydown'])
	byId('dialog').addEventListener(type, (event) => {
		const repeats = event instanceof KeyboardEvent ? event.repeat && event.key === 'Enter'
			: /** @type {MouseEvent} */ (event).detail > 1;
		if (repeats && /** @type {Element} */ (event.target).closest('button, input')) {
			event.preventDefault();
			event.stopPropagation();
		}
	}, { capture: true });
showPage();
void watch();
