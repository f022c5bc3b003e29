/**
 * history.js - from counters that grow to what happened each second, and the server's samples of the hour before.
 */

/** @typedef {import('./server.js').Status} Status */
/** @typedef {import('./server.js').Histogram} Histogram */

/**
 * What the graphs show of one moment; null where nothing can be said.
 * @typedef {object} Point
 * @property {number} time  ms
 * @property {number} span  ms before it that it stands for; 0: it is one of the page's own
 * @property {number | null} reads    a second
 * @property {number | null} writes
 * @property {number | null} read      ms that a read takes: half of them, and 99 of 100
 * @property {number | null} readSlow
 * @property {number | null} write
 * @property {number | null} writeSlow
 * @property {number | null} sync      ms that the disk takes for a piece of log
 * @property {number | null} syncSlow
 * @property {number | null} stored   bytes of keys and values, an estimate
 * @property {number | null} files    bytes that they take on disk
 * @property {number | null} log      bytes a second
 * @property {number | null} tables
 */

export const WINDOW_MS = 3600e3;
/** The page's own points are shown for so long. In a graph of more than SHORT_MS they would be a smear. */
const OWN_MS = 120e3;
const OWN_IN_LONG_MS = 15e3;
const SHORT_MS = 600e3;
/** Latencies are those of so many ms: fewer would jump. */
const LATENCY_MS = 5000;
/** Without an answer for so long there is a gap. */
export const GAP_MS = 5000;

const READS = ['get', 'mget', 'scan', 'count', 'estimate'].map((name) => `command.${name}`);

/** @type {Status[]} */
let answers = [];
/** @type {Point[]} */
let points = [];
/** @type {Point[]} */
let sampled = [];

/**
 * Bytes of tables and of values that are apart from them.
 * @param {Status} status
 */
export function fileBytes(status) {
	let sum = status.figures['values.bytes'] || 0;
	for (let level = 0; `level.${level}.bytes` in status.figures; level++)
		sum += status.figures[`level.${level}.bytes`];
	return sum;
}

/**
 * How many more each bucket has than before.
 * @param {Histogram} now
 * @param {Histogram} before
 * @returns {Histogram}
 */
function difference(now, before) {
	const old = new Map(before);
	return now.map(([bound, n]) => [bound, n - (old.get(bound) || 0)]);
}

/**
 * In ms. A bucket is about a twelfth wide, and taken to be evenly full.
 * @param {Histogram} histogram
 * @param {number} share  0 to 1
 * @returns {number | null}
 */
export function quantile(histogram, share) {
	const total = histogram.reduce((sum, [, n]) => sum + n, 0);
	let left = total * share;
	for (const [bound, n] of histogram) {
		if (n > 0 && left <= n)
			return bound * (1 - (1 - left / n) / 12) / 1e6;
		left -= n;
	}
	return null;
}

/**
 * @param {Status} now
 * @param {Status | undefined} before
 * @returns {Point}
 */
function pointOf(now, before) {
	const seconds = before ? (now.time_ms - before.time_ms) / 1000 : 0;
	/** @param {string[]} names */
	const rate = (...names) => {
		if (!before || seconds <= 0 || seconds * 1000 > GAP_MS)
			return null;
		const grown = names.reduce((sum, name) => sum + (now.figures[name] || 0) - (before.figures[name] || 0), 0);
		return grown < 0 ? null : grown / seconds;
	};
	const from = answers.find((answer) => answer.time_ms >= now.time_ms - LATENCY_MS - 500);
	/** @param {keyof Status['latency']} kind */
	const latency = (kind) => {
		const recent = difference(now.latency[kind], from ? from.latency[kind] : []);
		return [quantile(recent, 0.5), quantile(recent, 0.99)];
	};
	const [read, readSlow] = latency('read');
	const [write, writeSlow] = latency('write');
	const [sync, syncSlow] = latency('log_sync');
	return {
		time: now.time_ms,
		span: 0,
		reads: rate(...READS),
		writes: rate('write.operations'),
		read,
		readSlow,
		write,
		writeSlow,
		sync,
		syncSlow,
		stored: now.stored_bytes,
		files: fileBytes(now),
		log: rate('log.flush_bytes'),
		tables: rate('flush.bytes', 'compaction.bytes_out')
	};
}

/**
 * @param {import('./server.js').Sample} sample
 * @returns {Point}
 */
function pointOfSample(sample) {
	const rate = (/** @type {number} */ n) => 1000 * n / sample.span_ms;
	const [[read, readSlow], [write, writeSlow], [sync, syncSlow]] = [sample.read, sample.write, sample.log_sync]
		.map((pair) => (pair ? pair.map((ns) => ns / 1e6) : [null, null]));
	return {
		time: sample.time_ms, span: sample.span_ms, reads: rate(sample.reads), writes: rate(sample.writes),
		read, readSlow, write, writeSlow, sync, syncSlow,
		stored: sample.stored_bytes, files: sample.file_bytes,
		log: rate(sample.log_bytes), tables: rate(sample.table_bytes)
	};
}

export const newestSampleTime = () => (sampled.length > 0 ? sampled[sampled.length - 1].time : 0);

/**
 * Is it the same run of the server, whose counters go on?
 * @param {Status} now
 * @param {Status} before
 */
function goesOn(now, before) {
	return now.started_ms === before.started_ms && now.figures['node.restarts'] === before.figures['node.restarts'];
}

/**
 * Take an answer in.
 * @param {Status} now
 * @returns {Point[]}  of the last WINDOW_MS, the newest last
 */
export function remember(now) {
	if (answers.length > 0 && !goesOn(now, answers[answers.length - 1]))
		answers = [];
	points.push(pointOf(now, answers[answers.length - 1]));
	answers.push(now);
	answers = answers.filter((answer) => answer.time_ms > now.time_ms - LATENCY_MS - 1000);
	const within = (/** @type {number} */ ms) => (/** @type {Point} */ point) =>
		point.time > now.time_ms - ms && point.time <= now.time_ms;
	sampled = [...sampled, ...(now.samples || []).map(pointOfSample)].filter(within(WINDOW_MS));
	const isLong = sampled.length > 0 && now.time_ms - sampled[0].time > SHORT_MS;
	points = points.filter(within(isLong ? OWN_IN_LONG_MS : OWN_MS));
	/* Samples also fill the time for which the tab was hidden. */
	const isCovered = (/** @type {Point} */ sample) => [sample.time - sample.span, sample.time]
		.every((time) => points.some((point) => point.time <= time && point.time > time - GAP_MS / 2));
	const shown = sampled.filter((sample) => !isCovered(sample));
	const own = points.filter((point) =>
		!shown.some(({ time, span }) => point.time > time - span && point.time <= time));
	return [...shown, ...own].sort((a, b) => a.time - b.time);
}
