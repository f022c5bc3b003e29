/**
 * overview.js - how the server does, in a sentence, four graphs and two lists.
 */
import { Chart } from './chart.js';
import { byId, fill, make, mendList, setText } from './dom.js';
import { count, formatCount, formatSize, formatSpan, formatTime } from './format.js';
import { sentence } from './server.js';

/** @typedef {import('./server.js').Status} Status */
/** @typedef {import('./server.js').Member} Member */
/** @typedef {import('./history.js').Point} Point */

const charts = [
	new Chart({
		title: 'Reads and writes', format: formatCount, step: 1, least: 10,
		lines: [{ value: 'reads', label: 'reads a second' }, { value: 'writes', label: 'writes a second' }]
	}),
	new Chart({
		title: 'How long it takes', format: formatTime, step: 1, least: 1, lowest: 0.001,
		lines: [
			{ value: 'read', upTo: 'readSlow', label: 'a read' },
			{ value: 'write', upTo: 'writeSlow', label: 'a write' },
			{ value: 'sync', upTo: 'syncSlow', label: 'the disk' }
		]
	}),
	new Chart({
		title: 'Written to disk each second', format: formatSize, step: 1024, least: 1024,
		lines: [{ value: 'log', label: 'log' }, { value: 'tables', label: 'tables' }]
	}),
	new Chart({
		title: 'Stored', format: formatSize, step: 1024, least: 1024,
		lines: [{ value: 'stored', label: 'keys and values' }, { value: 'files', label: 'in tables on disk' }]
	})
];

fill(byId('charts'), ...charts.map((chart) => chart.element));

/* ---- the sentence */

/** @param {Status} status */
function roleOf(status) {
	const n = status.members.length;
	if (n < 2)
		return `${status.node} runs alone`;
	if (status.role === 'leader')
		return `${status.node} leads ${n} nodes`;
	return status.leader ? `${status.node} follows ${status.leader}` : `${status.node} looks for a leader`;
}

/**
 * What somebody should know first.
 * @param {Status} status
 * @returns {['good' | 'fair' | 'bad', string, string]}  how bad it is; the headline; what to add
 */
function healthOf(status) {
	const away = status.members.filter((member) => member.state === 'down').map((member) => member.name);
	const trouble = Object.values(status.trouble)[0] || status.alarm;
	if (trouble)
		return ['bad', sentence(trouble), ''];
	if (away.length > 0)
		return ['fair', `${away.join(' and ')} cannot be reached.`, 'The others go on. '];
	return ['good', 'All is well.', ''];
}

/** @param {Status} status */
function showHealth(status) {
	const [state, headline, more] = healthOf(status);
	const keys = status.keys === null ? '' : status.keys === 0 ? ' and holds no keys yet'
		: ` and holds about ${count(status.keys, 'key')}`;
	byId('health').dataset.state = state;
	setText(byId('headline'), headline);
	setText(byId('summary'), `${more}${roleOf(status)}${keys}. `
		+ `Up for ${formatSpan(status.time_ms - status.started_ms)}, ${formatSize(status.figures['space.free'])} free `
		+ 'on its disk.');
	byId('first').hidden = status.keys !== 0 || status.role !== 'leader';
	setText(byId('first-command'), `curl -X PUT --data-binary world ${location.origin}${location.pathname}v1/kv/hello`);
}

/**
 * The server does not answer: what it said last is not true any more.
 * @param {string} why
 */
export function showLost(why) {
	byId('health').dataset.state = 'bad';
	byId('first').hidden = true;
	setText(byId('headline'), 'No answer.');
	setText(byId('summary'), why);
}

/** The user may work with keys, but may not see how the server does. */
export function showDenied() {
	delete byId('health').dataset.state;
	byId('first').hidden = true;
	setText(byId('headline'), 'You may not see this page.');
	setText(byId('summary'), 'The overview needs the permission --monitor. The page Keys works without it.');
}

/* ---- nodes */

/**
 * @param {Member} member
 * @returns {[string, string]}  a colour's name, and the text
 */
function stateOf(member) {
	if (member.state === 'down')
		return ['bad', member.heard_ms === null ? 'cannot be reached' : `away for ${formatSpan(member.heard_ms)}`];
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
	return make('li', { 'data-state': state },
		name, make('span', { class: 'what' }, member.self ? `this node, ${count(connections, 'connection')}`
			: member.role === 'learner' ? 'learner' : ''),
		make('span', { class: 'state' }, text),
		member.problem && make('small', {}, member.problem));
}

/**
 * @param {Record<string, number>} figures
 * @returns {string}  '' if this server has all keys
 */
function shardsText(figures) {
	const moves = figures['shard.moves_running'] + figures['shard.moves_waiting'];
	const rate = figures['shard.move_rate'];
	if (!(figures['shard.count'] > 1))
		return '';
	return `This is one of ${figures['shard.count']} shards, which divide the keys.`
		+ (moves > 0 ? ` ${count(moves, 'move')} between shards ${moves === 1 ? 'is' : 'are'} not done.` : '')
		+ (rate > 0 ? ` ${formatSize(rate)} come here each second.` : '')
		+ (figures['shard.move_trouble'] > 0 ? ' The move to this shard does not get on: see kvctl shard moves.' : '');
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
		return `Merging ${formatSize(total)} into level ${figures['compaction.running_level']}: `
			+ `${Math.min(Math.round(100 * done / total), 100)} %.`;
	return figures['memtable.frozen'] > 0 ? 'Writing memory to a table.' : 'Nothing has to be merged now.';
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
			figures['values.bytes'], most));
	setText(byId('merging'), mergingText(figures));
}

/**
 * @param {Status} status
 * @param {Point[]} points
 */
export function showOverview(status, points) {
	showHealth(status);
	charts.forEach((chart) => chart.show(points));
	const connections = status.figures['process.backends'];
	mendList(byId('member-list'), ...status.members.map((member) => memberRow(member, connections)));
	const shards = shardsText(status.figures);
	setText(byId('shards'), shards);
	byId('shards').hidden = shards === '';
	showStorage(status);
}
