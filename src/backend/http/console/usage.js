/**
 * usage.js - the largest prefixes and keys of all databases and shards, in the overview.
 *
 * The leaders walk all keys for this. So it is measured when the overview first appears, and then on request.
 */
import { escapeBytes } from './bytes.js';
import { callSlowly, wordBytes } from './call.js';
import { byId, fill, make, setText } from './dom.js';
import { count, formatClock, formatCount, formatSize } from './format.js';
import { readsAll } from './permissions.js';
import { failureText } from './server.js';

/** @typedef {{ kind: string, db: number, name: import('./call.js').Word, keys: number, bytes: number }} Usage */

const USAGE_ROWS = 10;
const USAGE_NAME_SHOWN = 200;
/** So few keys are walked again whenever somebody comes back to the overview. */
const FEW_KEYS = 100000;

const survey = { isDue: true, runs: false, isCheap: true, ofAll: true };

/** @param {Usage} row */
function usageRow({ kind, db, name, keys, bytes }) {
	const start = wordBytes(name).subarray(0, USAGE_NAME_SHOWN);
	const text = escapeBytes(start);
	const link = make('a', { class: text && 'key', href: `#/keys/${encodeURIComponent(text)}/${db}` },
		text ? text + (wordBytes(name).length > start.length ? ' …' : '') : '(no prefix)');
	return make('tr', {}, make('td', {}, link, db > 0 && make('span', { class: 'what' }, ` in database ${db}`)),
		kind === 'prefix' && make('td', { class: 'number' }, formatCount(keys)),
		make('td', { class: 'number' }, formatSize(bytes)));
}

/** @param {Usage} total */
function usageSummary({ kind, keys, bytes }) {
	const sum = `${count(keys, 'key')}${survey.ofAll ? '' : ' that you may read'} with ${formatSize(bytes)} `
		+ `before compression, measured at ${formatClock(Date.now())}.`;
	return kind === 'part' ? `The time was too short for all keys, so this is only a part: ${sum} `
		+ 'Name a prefix or a database to kvctl usage.' : sum;
}

async function measureUsage() {
	if (survey.runs)
		return;
	survey.runs = true;
	survey.isDue = false;
	setText(byId('usage-note'), 'Measuring …');
	/** @type {Usage[]} */
	let rows = [];
	try {
		rows = await callSlowly('KVD', 'USAGE', 'ALL', '', String(USAGE_ROWS));
		survey.isCheap = rows[0].kind === 'total' && rows[0].keys <= FEW_KEYS;
		setText(byId('usage-note'), usageSummary(rows[0]));
	} catch (error) {
		setText(byId('usage-note'), `The keys cannot be measured. ${failureText(error)}`);
	}
	for (const kind of ['prefix', 'key'])
		fill(byId(`usage-${kind}-list`), ...rows.filter((row) => row.kind === kind).map(usageRow));
	byId('usage-tables').hidden = rows.length < 2;
	survey.runs = false;
}

/** @param {import('./server.js').Me} me */
export function showUsage(me) {
	byId('usage').hidden = !me.grants.some((grant) => grant.read);
	survey.ofAll = readsAll(me);
	if (survey.isDue && !byId('usage').hidden && !byId('overview').hidden)
		void measureUsage();
}

/** Keys may have been changed on another page. */
export function outdateUsage() {
	survey.isDue ||= survey.isCheap;
}

byId('usage-again').addEventListener('click', () => void measureUsage());
