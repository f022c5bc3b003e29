/**
 * format.js - numbers, sizes and times as people read them.
 */

/**
 * Three digits that count.
 * @param {number} n
 */
function short(n) {
	return n.toLocaleString('en', { maximumSignificantDigits: 3 });
}

/**
 * 0, 7, 431, 12,431, 1.24 million
 * @param {number} n
 */
export function formatCount(n) {
	if (n >= 999.5e6)
		return `${short(n / 1e9)} billion`;
	if (n >= 999500)
		return `${short(n / 1e6)} million`;
	return n.toLocaleString('en', { maximumFractionDigits: n > 0 && n < 9.95 && n % 1 !== 0 ? 1 : 0 });
}

/**
 * Two digits are all that an estimate has.
 * @param {number} n
 */
export function roughly(n) {
	return Number(n.toPrecision(2));
}

/**
 * about 190,000
 * @param {number} n
 */
export function formatEstimate(n) {
	return `about ${formatCount(roughly(n))}`;
}

/**
 * Of 1024 bytes, as the settings have them.
 * @param {number} bytes
 * @param {(n: number) => number} round
 */
export function formatSize(bytes, round = (n) => n) {
	const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];
	let i = 0;
	for (; bytes >= 999.5 && i < units.length - 1; i++)
		bytes /= 1024;
	return `${i === 0 ? Math.round(round(bytes)) : short(round(bytes))} ${units[i]}`;
}

/**
 * @param {number} ms
 */
export function formatTime(ms) {
	if (ms < 0.9995)
		return `${short(ms * 1000)} µs`;
	if (ms < 999.5)
		return `${short(ms)} ms`;
	return ms < 59500 ? `${short(ms / 1000)} s` : formatSpan(ms);
}

/**
 * The time of day where the browser is: 14:05:30.
 * @param {number} ms  since 1970
 */
export function formatClock(ms) {
	return new Date(ms).toLocaleTimeString('en', { hourCycle: 'h23' });
}

/**
 * A long time, in at most two units: 4 days, 1 h 59 min.
 * @param {number} ms
 */
export function formatSpan(ms) {
	/** @type {[number, string, string][]} */
	const units = [[86400e3, 'day', 'd'], [3600e3, 'hour', 'h'], [60e3, 'minute', 'min'], [1e3, 'second', 's']];
	const [[size, name, sign], smaller] = units.filter(([unit]) => ms >= unit || unit === 1e3);
	const n = Math.floor(ms / size);
	const rest = smaller ? Math.floor(ms % size / smaller[0]) : 0;
	return rest > 0 ? `${n} ${sign} ${rest} ${smaller[2]}` : `${n} ${name}${n === 1 ? '' : 's'}`;
}

/**
 * 1 key, 2 keys
 * @param {number} n
 * @param {string} word
 */
export function count(n, word) {
	return `${formatCount(n)} ${word}${n === 1 ? '' : 's'}`;
}
