/**
 * bytes.js - keys and values are bytes. Here they become text that can be read, typed and turned back into the very
 * same bytes.
 */

/* Not seen, or seen as something else: controls, and characters that change the order of others. */
const HIDDEN = /[\p{Cc}\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/u;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * @param {string} text
 */
export function bytesOf(text) {
	return encoder.encode(text);
}

/**
 * @param {string} base64
 */
export function bytesOfBase64(base64) {
	return Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
}

/**
 * @param {Uint8Array} a
 * @param {Uint8Array} b
 */
export function sameBytes(a, b) {
	return a.length === b.length && a.every((byte, i) => byte === b[i]);
}

/**
 * The order in which the server keeps keys.
 * @param {Uint8Array} a
 * @param {Uint8Array} b
 */
export function compareBytes(a, b) {
	const i = a.findIndex((byte, at) => byte !== b[at]);
	return i < 0 || i >= b.length ? a.length - b.length : a[i] - b[i];
}

/**
 * @param {Uint8Array} bytes
 * @returns {string | null}  null: they are no UTF-8
 */
function decode(bytes) {
	try {
		return decoder.decode(bytes);
	} catch {
		return null;
	}
}

/**
 * Text that a field for text gives back as it got it.
 * @param {Uint8Array} bytes
 * @returns {string | null}  null: it has to be shown with escapes
 */
export function plainText(bytes) {
	const text = decode(bytes);
	return text === null || HIDDEN.test(text.replace(/[\n\t]/g, '')) ? null : text;
}

/** For each byte, how it is shown if it is no part of a longer character. */
const BYTE_TEXTS = Array.from({ length: 256 }, (_, byte) => ({ 9: '\\t', 10: '\\n', 13: '\\r', 92: '\\\\' })[byte]
	?? (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`));

/**
 * The character of several bytes that begins at `at`, if it is valid UTF-8 and can be seen. A decoder would throw an
 * exception for each invalid byte, which takes seconds for a binary value.
 * @param {Uint8Array} bytes
 * @param {number} at
 * @param {number} n  its length
 */
function characterAt(bytes, at, n) {
	let code = bytes[at] & 0xff >> n + 1;
	for (let i = 1; i < n; i++) {
		if (bytes[at + i] >> 6 !== 2)
			return null;
		code = code << 6 | bytes[at + i] & 0x3f;
	}
	if (code < [0x80, 0x800, 0x10000][n - 2] || code > 0x10ffff || (code >= 0xd800 && code < 0xe000))
		return null;
	const character = String.fromCodePoint(code);
	return HIDDEN.test(character) ? null : character;
}

/**
 * As kvctl shows bytes: \\ \n \r \t and \xHH; everything else is what it is. In a single line, a space at either end
 * could not be seen, and becomes \x20.
 * @param {Uint8Array} bytes
 * @param {string} asItIs  characters that are left alone, although they could be escaped
 */
export function escapeBytes(bytes, asItIs = '') {
	const texts = asItIs ? BYTE_TEXTS.map((text, byte) =>
		(asItIs.includes(String.fromCharCode(byte)) ? String.fromCharCode(byte) : text)) : BYTE_TEXTS;
	let out = '';
	for (let at = 0; at < bytes.length;) {
		const first = bytes[at];
		const n = first >= 0xf8 || first < 0xc0 ? 1 : first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
		const character = n > 1 ? characterAt(bytes, at, n) : null;
		out += character ?? texts[first];
		at += character ? n : 1;
	}
	return asItIs ? out : out.replace(/^ | $/g, '\\x20');
}

/**
 * The bytes that escapeBytes() has shown so.
 * @param {string} text
 * @throws {Error} what is wrong, for people
 */
export function unescapeBytes(text) {
	/** @type {Record<string, number>} */
	const names = { '\\': 92, n: 10, r: 13, t: 9 };
	const typed = bytesOf(text);
	const letter = (/** @type {number} */ at) => String.fromCharCode(typed[at] ?? 32);
	let length = 0;
	/* An escape is longer than its byte, so the result never overtakes what is still to be read. */
	for (let at = 0; at < typed.length; length++) {
		const digits = letter(at) === '\\' && letter(at + 1) === 'x' ? letter(at + 2) + letter(at + 3) : '';
		if (letter(at) !== '\\') {
			typed[length] = typed[at++];
		} else if (/^[0-9a-f]{2}$/i.test(digits)) {
			typed[length] = parseInt(digits, 16);
			at += 4;
		} else if (letter(at + 1) in names) {
			typed[length] = names[letter(at + 1)];
			at += 2;
		} else {
			const [, next = ''] = new TextDecoder().decode(typed.subarray(at, at + 5));
			throw new Error(`\\${next} means nothing here. Write \\\\ for a backslash and \\x00 for a byte.`);
		}
	}
	return typed.slice(0, length);
}

/**
 * What somebody has typed as a key: as keys are shown, or, if it can't be meant so, just as it stands.
 * @param {string} text
 */
export function keyOf(text) {
	try {
		return unescapeBytes(text);
	} catch {
		return bytesOf(text);
	}
}

/**
 * As a part of an address.
 * @param {Uint8Array} bytes
 */
export function percentBytes(bytes) {
	return Array.from(bytes, (byte) => {
		const c = String.fromCharCode(byte);
		return /[A-Za-z0-9_.~-]/.test(c) ? c : `%${byte.toString(16).padStart(2, '0')}`;
	}).join('');
}
