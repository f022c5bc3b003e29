/**
 * call.js - Redis commands through /v1/call, and the texts in their answers.
 */
import { bytesOf, bytesOfBase64, escapeBytes } from './bytes.js';
import { make } from './dom.js';
import { formatSize } from './format.js';
import { ask, askNow, keyScope, refusalOf } from './server.js';

/** @typedef {string | { base64: string }} Word  bytes, as JSON has them */

/** A longer text is cut. */
const WORD_SHOWN = 1000;
/** On request, so many more bytes of it are shown at a time. */
const WORD_PIECE = 100 * 1024;
/** The server ends a walk over all keys before this. */
const SLOW_CALL_MS = 40000;

/**
 * @param {number} database
 * @param {Word[]} words
 * @param {RequestInit} options
 * @param {typeof ask} send
 * @returns {Promise<any>}
 */
export async function callIn(database, words, options = {}, send = ask) {
	const answer = await send(database > 0 ? `v1/call?db=${database}` : 'v1/call',
		{ method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(words), ...options });
	if (!answer.ok)
		throw await refusalOf(answer);
	return (await answer.json()).result;
}

/** @param {Word[]} words  a command that takes long, and so must not hold up the page's other requests */
export const callSlowly = (...words) => callIn(0, words, { signal: AbortSignal.timeout(SLOW_CALL_MS) }, askNow);
/** @param {Word[]} words */
export const callRedis = (...words) => callIn(0, words);
/** @param {Word[]} words  a command on a key of the list */
export const callOnKey = (...words) => callIn(keyScope.database, words);

/**
 * @param {Uint8Array} bytes
 * @returns {Word}
 */
export const wordOf = (bytes) => ({ base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')) });

/** @param {Word} word */
export const wordBytes = (word) => (typeof word === 'string' ? bytesOf(word) : bytesOfBase64(word.base64));

/** @param {Word} word */
export function wordText(word) {
	const bytes = wordBytes(word);
	return escapeBytes(bytes.subarray(0, WORD_SHOWN)) + (bytes.length > WORD_SHOWN ? ' …' : '');
}

/**
 * A text whose rest, if it is long, a button shows.
 * @param {Word} word
 */
export function wordElement(word) {
	const bytes = wordBytes(word);
	const text = make('span', { class: 'word' });
	const more = make('button', { type: 'button', class: 'rest', onclick: () => showUpTo(shown + WORD_PIECE) });
	const element = make('span', { tabindex: -1 }, text, more);
	let shown = 0;
	/** @param {number} end */
	function showUpTo(end) {
		const left = bytes.length - end;
		shown = end;
		text.textContent = escapeBytes(bytes.subarray(0, end));
		more.textContent = `… show ${left > WORD_PIECE ? 'more of ' : ''}the other ${formatSize(left)}`;
		if (left > 0)
			return;
		if (document.activeElement === more)
			element.focus({ preventScroll: true });
		more.remove();
	}
	showUpTo(WORD_SHOWN);
	return element;
}
