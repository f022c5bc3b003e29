/**
 * main.js - which part of the page is shown, and the question that is asked each second.
 */
import { byId, setText } from './dom.js';
import { formatSpan } from './format.js';
import { remember } from './history.js';
import { knowServer, showKeys } from './keys.js';
import { showDenied, showLost, showOverview } from './overview.js';
import { Denial, getRole, getStatus, Refusal } from './server.js';
import { showSettings } from './settings.js';

const POLL_MS = 1000;
/** After so many failures in a row it is asked less often. */
const PATIENCE = 10;

const PAGES = ['overview', 'keys', 'settings'];

/** #/keys/PREFIX: the page, and what it is to show. */
function showPage() {
	const [, name, detail = ''] = location.hash.split('/');
	const page = PAGES.includes(name) ? name : 'overview';
	for (const other of PAGES)
		byId(other).hidden = other !== page;
	for (const link of document.querySelectorAll('nav a'))
		if (/** @type {HTMLElement} */ (link).dataset.page === page)
			link.setAttribute('aria-current', 'page');
		else
			link.removeAttribute('aria-current');
	if (page === 'keys')
		showKeys(decodeURIComponent(detail));
	if (page === 'settings')
		void showSettings();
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
/** The status was refused. It is not asked for again, since each refusal is a line of the audit log. */
let denied = false;

async function refreshStatus() {
	const status = await getStatus();
	version = version || status.version;
	if (version !== status.version && !document.querySelector('dialog[open]'))
		location.reload(); /* the server has a newer page now */
	setText(byId('node'), status.node);
	document.title = `${status.node} · kvd`;
	showOverview(status, remember(status));
	knowServer(status);
}

async function refresh() {
	try {
		if (!denied)
			return await refreshStatus();
	} catch (error) {
		if (!(error instanceof Denial))
			throw error;
		denied = true;
	}
	knowServer(await getRole());
	showDenied();
}

async function watch() {
	let failures = 0;
	let heard = Date.now();
	for (;;) {
		await shown();
		try {
			await refresh();
			failures = 0;
			heard = Date.now();
		} catch (error) {
			failures++;
			const why = error instanceof Refusal ? error.message
				: `The server has not answered for ${formatSpan(Date.now() - heard)}.`;
			setText(byId('lost'), `${why} This page goes on by itself.`);
			showLost(byId('lost').textContent || '');
		}
		byId('lost').hidden = failures === 0 || !byId('overview').hidden; /* which says so itself */
		document.body.classList.toggle('stale', failures > 0);
		await sleep(denied || failures > PATIENCE ? 5 * POLL_MS : POLL_MS);
	}
}

window.addEventListener('hashchange', showPage);
showPage();
void watch();
