/**
 * shards.js - the table of shards in the overview, and what all shards add up to.
 */
import { escapeBytes } from './bytes.js';
import { byId, make, mendList, setText } from './dom.js';
import { count, formatCount, formatEstimate, formatSize } from './format.js';
import { bytesIn, sentence } from './server.js';

/** @typedef {import('./server.js').Shard} Shard */
/** @typedef {import('./server.js').KeyCount} KeyCount */

/** Of more ranges the table shows only the number. */
const RANGES_SHOWN = 3;

/**
 * The databases that have keys.
 * @param {(KeyCount & import('./server.js').ShardExtras | null)[]} states
 * @returns {import('./server.js').DatabaseCount[] | null}  null: some shard has not told
 */
export function databasesOf(states) {
	/** @type {import('./server.js').DatabaseCount[]} */
	const sums = [];
	for (const state of states) {
		if (!state || state.keys === null || state.other_databases === null)
			return null;
		for (const { db, keys, exact } of [{ ...state, keys: state.keys, db: 0 }, ...state.other_databases || []])
			sums[db] = { db, keys: keys + (sums[db]?.keys || 0), exact: exact && (sums[db]?.exact ?? true) };
	}
	return sums.filter(({ keys, exact }) => keys > 0 || !exact);
}

/**
 * @param {import('./server.js').DatabaseCount[] | null} databases
 * @returns {KeyCount}
 */
export function keysOfAll(databases) {
	return {
		keys: databases && databases.reduce((sum, { keys }) => sum + keys, 0),
		exact: databases !== null && databases.every(({ exact }) => exact)
	};
}

/** @param {Record<string, any>} range */
function rangeText(range) {
	if ('first_slot' in range)
		return range.first_slot === range.last_slot ? `${range.first_slot}` : `${range.first_slot}–${range.last_slot}`;
	const [start, end] = ['start', 'end'].map((name) => escapeBytes(bytesIn(range, name) || new Uint8Array()));
	if (end === '')
		return start === '' ? 'all keys' : `from ${start}`;
	return start === '' ? `before ${end}` : `from ${start} before ${end}`;
}

/** @param {Shard} shard */
function rangesText({ ranges }) {
	const more = ranges.length - RANGES_SHOWN;
	return (ranges.slice(0, RANGES_SHOWN).map(rangeText).join(', ') || 'none') + (more > 0 ? ` and ${more} more` : '');
}

/**
 * Nodes that were given no names all have the same one. Their addresses tell them apart.
 * @param {Shard} shard
 * @param {Shard[]} shards
 */
function leaderCell({ state, problem }, shards) {
	if (!state)
		return make('span', {}, sentence(problem || 'not known'));
	if (!state.leader_address)
		return make('span', {}, state.leader);
	const isShared = shards.filter((other) => other.state?.leader === state.leader).length > 1;
	return make('a', { href: `//${state.leader_address}/` },
		isShared ? `${state.leader} at ${state.leader_address}` : state.leader);
}

/**
 * @param {Shard} shard
 * @param {Shard[]} shards
 */
function shardRow(shard, shards) {
	const { state } = shard;
	const { keys, exact } = keysOfAll(databasesOf([state]));
	return make('tr', { 'data-state': !state ? 'bad' : state.up < state.nodes ? 'fair' : 'good' },
		make('th', { scope: 'row' },
			make('b', {}, shard.name), make('span', { class: 'what' }, shard.self && ' this shard')),
		make('td', {}, state ? `${state.up} of ${state.nodes}` : '–'),
		make('td', {}, leaderCell(shard, shards)),
		make('td', { class: 'ranges' }, rangesText(shard)),
		make('td', { class: 'number' }, keys === null ? '–' : (exact ? formatCount : formatEstimate)(keys)));
}

/** @param {Record<string, number>} figures */
function movesText(figures) {
	const moves = figures['shard.moves_running'] + figures['shard.moves_waiting'];
	const rate = figures['shard.move_rate'];
	return [
		moves > 0 && `${count(moves, 'move')} between shards ${moves === 1 ? 'is' : 'are'} unfinished.`,
		rate > 0 && `This shard receives ${formatSize(rate)} each second.`,
		figures['shard.move_trouble'] > 0 && 'The move to this shard makes no progress: see kvctl shard moves.'
	].filter(Boolean).join(' ');
}

/**
 * @param {Shard[]} shards  none: this server has all keys
 * @param {Record<string, number>} figures
 */
export function showShards(shards, figures) {
	const hashed = shards.some((shard) => shard.ranges.some((range) => 'first_slot' in range));
	byId('shards').hidden = shards.length === 0;
	setText(byId('ranges-title'), hashed ? 'Slots' : 'Ranges');
	mendList(byId('shard-list'), ...shards.map((shard) => shardRow(shard, shards)));
	setText(byId('moves'), movesText(figures));
}
