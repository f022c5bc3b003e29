/**
 * call.js - Redis commands through /v1/call, and the texts in their answers.
 */
import { bytesOf, bytesOfBase64, escapeBytes } from './bytes.js';
import { ask, keyScope, refusalOf } from './server.js';

/** @typedef {string | { base64: string }} Word  bytes, as JSON has them */

/** A longer text is cut. */
const WORD_SHOWN = 1000;

/**
 * @param {number} database
 * @param {Word[]} words
 * @returns {Promise<any>}
 */
async function callIn(database, words) {
	const answer = await ask(database > 0 ? `v1/call?db=${database}` : 'v1/call',
		{ method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(words) });
	if (!answer.ok)
		throw await refusalOf(answer);
	return (await answer.json()).result;
}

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
