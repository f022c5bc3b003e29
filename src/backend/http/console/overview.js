/**
 * overview.js - how the server does, in a sentence, four graphs and two lists.
 */
import { bytesOf } from './bytes.js';
import { Chart } from './chart.js';
import { byId, fill, make, mendList, setText } from './dom.js';
import { count, formatCount, formatEstimate, formatSize, formatSpan, formatTime, roughly } from './format.js';
import { grantFor, reachesLeader } from './permissions.js';
import { sentence } from './server.js';
import { databasesOf, keysOfAll, showShards } from './shards.js';
import { hasUncuredRefusals } from './spread.js';

/** @typedef {import('./server.js').Status} Status */
/** @typedef {import('./server.js').Member} Member */
/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Shard} Shard */
/** @typedef {import('./history.js').Point} Point */

const charts = [
	new Chart({
		title: 'Reads and writes', format: formatCount, step: 1, least: 10,
		lines: [{ value: 'reads', label: 'reads a second' }, { value: 'writes', label: 'writes a second' }]
	}),
	new Chart({
		title: 'Median latency', note: 'logarithmic, shaded to the 99th percentile',
		format: (ms) => formatTime(roughly(ms)), step: 1, least: 1, lowest: 0.001,
		lines: [
			{ value: 'read', upTo: 'readSlow', label: 'read' },
			{ value: 'write', upTo: 'writeSlow', label: 'write' },
			{ value: 'sync', upTo: 'syncSlow', label: 'disk sync' }
		]
	}),
	new Chart({
		title: 'Written to disk each second', format: formatSize, step: 1024, least: 1024,
		lines: [{ value: 'log', label: 'log' }, { value: 'tables', label: 'tables' }]
	}),
	new Chart({
		title: 'Stored', format: formatSize, step: 1024, least: 1024,
		lines: [
			{ value: 'stored', label: 'keys and values', format: (bytes) => `about ${formatSize(bytes, roughly)}` },
			{ value: 'files', label: 'in tables on disk' }
		]
	})
];

fill(byId('charts'), ...charts.map((chart) => chart.element));

/* ---- the sentence */

/** @param {Status} status */
function roleOf(status) {
	const n = status.members.length;
	const where = status.shard ? ` in shard ${status.shard.name}` : '';
	if (n < 2)
		return status.shard ? `${status.node} serves shard ${status.shard.name}` : `${status.node} runs alone`;
	if (status.role === 'leader')
		return `${status.node} leads ${n} nodes${where}`;
	return `${status.node} ${status.leader ? `follows ${status.leader}` : 'looks for a leader'}${where}`;
}

/**
 * What somebody should know first.
 * @param {Status} status
 * @param {Shard[]} shards
 * @returns {['good' | 'fair' | 'bad', string, string]}  how bad it is; the headline; what to add
 */
function healthOf(status, shards) {
	const away = status.members.filter((member) => member.state === 'down').map((member) => member.name);
	const silent = shards.filter((shard) => !shard.state).map((shard) => shard.name);
	const weak = shards.find(({ state }) => state && state.up < state.nodes);
	const warned = shards.find(({ state, self }) => state?.warning && !(self && status.role === 'leader'));
	const ailing = status.members.find((member) => member.ailment);
	const trouble = Object.values(status.trouble)[0] || status.alarm;
	if (trouble)
		return ['bad', sentence(trouble), ''];
	if (silent.length > 0)
		return ['bad', `No status from ${silent.length > 1 ? 'shards' : 'shard'} ${silent.join(' and ')}.`, ''];
	if (ailing)
		return ['fair', `${ailing.name} ${ailing.ailment}.`, ''];
	if (away.length > 0)
		return ['fair', `${away.join(' and ')} cannot be reached.`, 'The others go on. '];
	if (weak)
		return ['fair', `Not all nodes of shard ${weak.name} are up.`, 'The others go on. '];
	if (shards.length > 1 && hasUncuredRefusals())
		return ['fair', 'Requests were refused because their keys are apart.', 'The cure is listed below. '];
	if (status.warning)
		return ['fair', sentence(status.warning), ''];
	if (warned)
		return ['fair', sentence(`shard ${warned.name}: ${warned.state?.warning}`), ''];
	return ['good', 'All is well.', ''];
}

/**
 * What follows the role: the number of keys, and of shards if there are any.
 * @param {Status} status
 * @param {import('./server.js').KeyCount} counted
 */
function keysText(status, { keys, exact }) {
	const n = status.figures['shard.count'];
	let held = '';
	if (keys !== null)
		held = !exact ? `${formatEstimate(keys)} keys` : keys === 0 ? 'no keys yet' : count(keys, 'key');
	if (n > 1)
		return held ? `. The ${n} shards hold ${held}` : `, one of ${n}`;
	return held && ` and holds ${held}`;
}

/**
 * Only if another database than 0 has keys. Each one leads to them.
 * @param {import('./server.js').DatabaseCount[]} databases
 */
function showDatabases(databases) {
	const parts = databases.map(({ db, keys, exact }, i) => make('span', {},
		make('a', { href: `#/keys//${db}` }, `${i > 0 ? 'database' : 'Database'} ${db}`),
		` has ${exact ? count(keys, 'key') : `${formatEstimate(keys)} keys`}${i + 1 < databases.length ? ', ' : '.'}`));
	byId('databases').hidden = databases.every(({ db }) => db === 0);
	mendList(byId('databases'), ...parts);
}

/** @param {Status} status */
function backupsText({ figures, time_ms: now, shard }) {
	const [backup, archived] = [figures['backup.last_ms'], figures['backup.archive_seen_ms']];
	const of = shard ? ' of this shard' : '';
	/** @param {number} ms */
	const age = (ms) => formatSpan(Math.max(now - ms, 0));
	return (backup ? `The newest backup${of} is ${age(backup)} old. ` : `No backup${of} has been made. `)
		+ (archived ? `The archive has the writes up to ${age(archived)} ago.` : 'No archive is running.');
}

/**
 * A finding can have several sentences, which would fill the window in the usual size.
 * @param {string} text
 */
function showHeadline(text) {
	setText(byId('headline'), text);
	byId('headline').classList.toggle('long', text.length > 60);
}

/**
 * @param {Status} status
 * @param {Shard[]} shards  none: they are not known
 * @param {Me} user
 */
function showHealth(status, shards, user) {
	const [state, headline, more] = healthOf(status, status.shard ? shards : []);
	const databases = databasesOf(shards.length > 0 ? shards.map((shard) => shard.state)
		: [{ keys: status.keys, exact: false, other_databases: status.other_databases }]);
	const counted = keysOfAll(databases);
	const address = `${location.origin}${location.pathname}v1/kv/hello`;
	byId('health').dataset.state = state;
	showHeadline(headline);
	setText(byId('summary'), `${more}${roleOf(status)}${keysText(status, counted)}. `
		+ `${status.shard ? 'This node has been up' : 'Up'} for ${formatSpan(status.time_ms - status.started_ms)}, `
		+ `${formatSize(status.figures['space.free'])} free on its disk.`);
	showDatabases(databases || []);
	byId('backups').hidden = false;
	setText(byId('backups'), backupsText(status));
	byId('first').hidden = !counted.exact || counted.keys !== 0 || !reachesLeader(user)
		|| !grantFor(user, bytesOf('hello')).write;
	setText(byId('first-command'), `curl ${user.user ? `-u ${user.user} --location-trusted` : '-L'} -X PUT `
		+ `--data-binary world ${address}`);
}

/**
 * The server does not answer: what it said last is not true any more.
 * @param {string} why
 */
export function showLost(why) {
	byId('health').dataset.state = 'bad';
	byId('first').hidden = byId('databases').hidden = byId('backups').hidden = true;
	showHeadline('No answer.');
	setText(byId('summary'), why);
}

/** The user may not see how the server does. The overview is shown only if no other page is of use either. */
export function showNoPermission() {
	delete byId('health').dataset.state;
	for (const id of ['first', 'databases', 'backups', 'shards', 'disk', 'usage', 'scope', 'charts', 'cards'])
		byId(id).hidden = true;
	showHeadline('Nothing to show.');
	setText(byId('summary'), 'The console needs the permission --monitor, or a permission for some keys. '
		+ 'An administrator can grant them with kvctl user.');
}

/* ---- nodes */

/**
 * @param {Member} member
 * @returns {[string, string]}  a colour's name, and the text
 */
function stateOf(member) {
	if (member.state === 'down')
		return ['bad', member.heard_ms === null ? 'cannot be reached' : `away for ${formatSpan(member.heard_ms)}`];
	if (member.ailment)
		return ['bad', member.ailment];
	if (member.lag_ms !== null && member.lag_ms > 1000)
		return ['fair', `${formatTime(member.lag_ms)} behind (${formatSize(member.lag_bytes || 0)})`];
	const words = member.state.replace('_', ' ');
	if (!['up', 'streaming'].includes(member.state))
		return ['fair', words];
	return ['good', member.role === 'leader' ? 'leads' : member.lag_ms === null ? 'up' : 'in step'];
}

/**
 * @param {Member} member
 * @param {number} connections  of this node
 */
function memberRow(member, connections) {
	const [state, text] = stateOf(member);
	const name = member.self || !member.address ? make('b', {}, member.name)
		: make('a', { href: `//${member.address}/` }, member.name);
	const what = [member.version && `kvd ${member.version}`,
		['learner', 'standby'].includes(member.role) && member.role,
		member.self && `this node, ${count(connections, 'connection')}`];
	return make('li', { 'data-state': state },
		name, make('span', { class: 'what' }, what.filter(Boolean).join(', ')),
		make('span', { class: 'state' }, text),
		member.problem && make('small', {}, member.problem));
}

/**
 * The feature level, and what keeps it from rising.
 * @param {Status} status
 */
function featureLevelText({ level, members }) {
	if (level === null)
		return '';
	const namesOf = (/** @type {Member[]} */ some) => some.map((member) => member.name).join(', ');
	const newest = Math.max(level, ...members.map((member) => member.level || 0));
	const older = namesOf(members.filter((member) => (member.level || 0) <= level));
	const holders = namesOf(members.filter((member) => member.holds));
	return [
		`Feature level ${level}.`,
		newest > level && older && `Level ${newest} needs all nodes upgraded and connected. Not yet: ${older}.`,
		newest > level && holders
			&& `The setting feature_level of ${holders} holds it, until you run kvctl cluster upgrade.`
	].filter(Boolean).join(' ');
}

/* ---- where the data is */

/**
 * @param {string} name
 * @param {string} what
 * @param {number} bytes
 * @param {number} most
 */
function levelRow(name, what, bytes, most) {
	const bar = make('span', { class: 'bar' }, make('span'));
	/** @type {HTMLElement} */ (bar.firstChild).style.width = `${Math.max(100 * bytes / most, 0.5)}%`;
	return make('li', {}, make('span', { class: 'name' }, name), make('span', { class: 'what' }, what), bar,
		make('span', { class: 'size' }, formatSize(bytes)));
}

/** @param {Record<string, number>} figures */
function mergingText(figures) {
	const [done, total] = [figures['compaction.running_done'], figures['compaction.running_total']];
	if (total > 0)
		return `Compacting ${formatSize(total)} into level ${figures['compaction.running_level']}: `
			+ `${Math.min(Math.round(100 * done / total), 100)} %.`;
	return figures['memtable.frozen'] > 0 ? 'Writing memory to a table.' : 'No compaction is running.';
}

/** @param {Status} status */
function showStorage({ figures }) {
	const levels = [0, 1, 2, 3, 4, 5, 6].filter((level) => figures[`level.${level}.tables`] > 0);
	const memory = figures['memtable.active_bytes'];
	const sizes = levels.map((level) => figures[`level.${level}.bytes`]);
	const most = Math.max(memory, figures['values.bytes'], ...sizes, 1);
	mendList(byId('levels'),
		levelRow('Memory', 'new', memory, most),
		...levels.map((level, i) => levelRow(`Level ${level}`, count(figures[`level.${level}.tables`], 'table'),
			sizes[i], most)),
		figures['values.files'] > 0 && levelRow('Values', count(figures['values.files'], 'file'),
			figures['values.bytes'], most),
		figures['values.dead_bytes'] > 0 && levelRow('Dead', 'in those files', figures['values.dead_bytes'], most));
	setText(byId('merging'), mergingText(figures));
}

/**
 * @param {Status} status
 * @param {Point[]} points
 * @param {Shard[]} shards  none: they are not known
 * @param {Me} user
 */
export function showOverview(status, points, shards, user) {
	showHealth(status, shards, user);
	showShards(status.shard ? shards : [], status.figures);
	byId('charts').hidden = byId('cards').hidden = false;
	byId('scope').hidden = !status.shard;
	setText(byId('scope'), `The graphs and the two cards after them are about the node ${status.node}.`);
	setText(byId('members-title'), status.shard ? `Nodes of shard ${status.shard.name}` : 'Nodes');
	charts.forEach((chart) => chart.show(points));
	const connections = status.figures['process.backends'] + status.figures['pool.connections'];
	mendList(byId('member-list'), ...status.members.map((member) => memberRow(member, connections)));
	setText(byId('feature-level'), featureLevelText(status));
	showStorage(status);
}
