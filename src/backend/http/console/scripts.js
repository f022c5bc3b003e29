/**
 * scripts.js - the libraries of functions, and the stored texts of Lua scripts. They are shown, not changed.
 */
import { escapeBytes, plainText } from './bytes.js';
import { callRedis, wordBytes, wordText } from './call.js';
import { byId, fill, make, setText } from './dom.js';
import { count, formatSize, formatSpan } from './format.js';
import { expandable, itemListing, namedRow, tableListing } from './listing.js';
import { bytesIn, getJson } from './server.js';

/**
 * The text of a script or library, which is read only now.
 * @param {() => Promise<Uint8Array[]>} read  none: it is gone
 */
function codeOf(read) {
	const block = (/** @type {Uint8Array} */ bytes) => make('pre', {}, plainText(bytes) ?? escapeBytes(bytes, '\n\t'));
	return itemListing(async () => ({ items: (await read()).map(block) }), 'It has been deleted.');
}

/** @param {string} name  of a library; it has no character with a meaning in a pattern */
async function readLibrary(name) {
	/** @type {Record<string, any>[]} */
	const found = await callRedis('FUNCTION', 'LIST', 'LIBRARYNAME', name, 'WITHCODE');
	return found.filter((one) => one.library_name === name).map((one) => wordBytes(one.library_code));
}

/** @param {Record<string, any>} entry */
function functionRow({ name, flags, description }) {
	return namedRow(name, flags.join(', '), description === null ? '' : wordText(description));
}

/** @param {Record<string, any>} library */
function libraryItem({ library_name: name, functions }) {
	const names = functions.map((/** @type {{ name: string }} */ entry) => entry.name).join(', ');
	return expandable([
		make('b', { class: 'key' }, name), ' ',
		make('span', { class: 'what' }, `${count(functions.length, 'function')}: ${names}`)
	], () => [
		tableListing(['Function', 'Flags', 'Description'], async () => ({ items: functions.map(functionRow) }), ''),
		codeOf(() => readLibrary(name))
	]);
}

/** @param {Record<string, any>} script */
const scriptBytes = (script) => bytesIn(script, 'text') || new Uint8Array();

/** @param {Record<string, any>} script */
function scriptItem(script) {
	const kept = script.expires_ms === null ? 'kept until SCRIPT FLUSH'
		: `kept for ${formatSpan(Math.max(script.expires_ms - Date.now(), 0))}`;
	return expandable([
		make('span', { class: 'key' }, script.sha1), ' ',
		make('span', { class: 'what' }, `${formatSize(script.size)}, ${kept}`),
		make('span', { class: 'value preview' }, escapeBytes(scriptBytes(script), '\n\t'))
	], () => [codeOf(async () => (await getJson(`v1/scripts?sha1=${script.sha1}`)).scripts.map(scriptBytes))]);
}

/** @param {string | null} from */
async function readScripts(from) {
	const page = await getJson(`v1/scripts${from ? `?from=${from}` : ''}`);
	return { items: page.scripts.map(scriptItem), next: page.next };
}

/** @param {import('./server.js').Me} me */
export function showScripts(me) {
	fill(byId('library-list'), itemListing(
		async () => ({ items: (await callRedis('FUNCTION', 'LIST')).map(libraryItem) }), 'No library is stored.'));
	setText(byId('script-title'), me.shard ? `Stored scripts of shard ${me.shard}` : 'Stored scripts');
	fill(byId('script-list'), me.admin ? itemListing(readScripts, 'No script is stored.')
		: make('p', { class: 'note' }, 'Only an administrator sees them, because their texts may contain data.'));
}
