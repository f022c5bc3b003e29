/**
 * moment.js - points in time as the page shows them, and as people type them: in the browser's zone.
 *
 * The server would read a time without a zone in its own one, so it never gets such a time.
 */
import { formatClock } from './format.js';

const MONTH_NAMES = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
/** A version, a Unix time, "5min ago", or a time with its zone. */
const SAME_EVERYWHERE = /^\d+$|^@|ago$|\dZ$|:\d\d.*(?:Z|UTC|GMT|[+-]\d\d:?(?:\d\d)?)(?: \d{4})?$/i;
const LOCAL_TIME = new RegExp(String.raw`^(?:(?<year>\d{4})-(?<month>\d\d)-(?<day>\d\d)[ T]`
	+ String.raw`|(?<name>${MONTH_NAMES.join('|')}) (?<date>\d\d?),? )?`
	+ String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:\.(?<fraction>\d+))?)?`
	+ String.raw`(?: ?(?<half>[ap])m)?$`, 'i');
const DAY_MS = 86400e3;

/**
 * "14:05:30.412", or "Jan 8, 14:05:30.412" on another day. With the milliseconds, it names one of a second's writes.
 * @param {number} ms  since 1970
 */
export function momentText(ms) {
	const date = new Date(ms);
	const today = new Date();
	const clock = `${formatClock(ms)}.${String(date.getMilliseconds()).padStart(3, '0')}`;
	if (date.toDateString() === today.toDateString())
		return clock;
	const year = Math.abs(ms - today.getTime()) > 300 * DAY_MS ? 'numeric' : undefined;
	return `${date.toLocaleDateString('en', { year, month: 'short', day: 'numeric' })}, ${clock}`;
}

export const zoneName = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * What the typed clock shows, as if it stood in UTC; NaN if there is no such day or time.
 * @param {Record<string, string | undefined>} typed  the groups of LOCAL_TIME
 */
function clockReading({ year, month, day, name, date, hour, minute, second = '00', fraction = '', half }) {
	const now = new Date();
	const months = name ? MONTH_NAMES.indexOf(name.toLowerCase()) + 1 : Number(month ?? now.getMonth() + 1);
	const days = Number(day ?? date ?? now.getDate());
	const years = Number(year ?? now.getFullYear() - Number(months > now.getMonth() + 1));
	const hours = half ? Number(hour) % 12 + (/p/i.test(half) ? 12 : 0) : Number(hour);
	const reading = new Date(Date.UTC(years, months - 1, days, hours, Number(minute), Number(second),
		Number(fraction.padEnd(3, '0').slice(0, 3))));
	const exists = reading.getUTCMonth() + 1 === months && reading.getUTCDate() === days
		&& Number(hour) <= (half ? 12 : 23) && Number(minute) < 60 && Number(second) < 60;
	return exists ? reading.getTime() : NaN;
}

/**
 * What was typed, in a form that means the same on every server.
 * @param {string} text
 * @throws {Error} what is wrong, for people
 */
export function momentOf(text) {
	if (SAME_EVERYWHERE.test(text))
		return text;
	const typed = LOCAL_TIME.exec(text)?.groups;
	const reading = typed ? clockReading(typed) : NaN;
	if (Number.isNaN(reading))
		throw new Error(`"${text}" is no version and no time. Write 5min ago, 14:59:07 or 2026-12-18 14:59:07.`);
	/* The offsets of the day before and of the day after are the two that can apply. */
	const behind = (/** @type {number} */ ms) => new Date(ms).getTimezoneOffset() * 60e3;
	const times = [...new Set([-DAY_MS, DAY_MS].map((day) => reading + behind(reading + day)))]
		.filter((ms) => ms - behind(ms) === reading);
	if (times.length !== 1)
		throw new Error(`The clocks of ${zoneName()} ${times.length > 0 ? `show ${text} twice` : `skip ${text}`}. `
			+ 'Add Z or an offset such as +01:00.');
	return `@${(times[0] / 1000).toFixed(3)}`;
}
