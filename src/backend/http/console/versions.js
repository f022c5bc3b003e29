/**
 * versions.js - the history of a key, below its value in the dialog. It is read when it is opened.
 */
import { escapeBytes } from './bytes.js';
import { fill, focusAfterMore, make } from './dom.js';
import { formatSize } from './format.js';
import { momentText } from './moment.js';
import { failureText, readVersions } from './server.js';

/** @typedef {import('./server.js').Version} Version */

/** @type {Record<string, string>} */
const ENDINGS = { delete: 'deleted', expire: 'expired' };

/** @param {Version} version */
function previewText({ value, size, summary }) {
	if (summary)
		return summary;
	if (!value || size === 0)
		return formatSize(size);
	return escapeBytes(value) + (size > value.length ? ' …' : '');
}

export class Versions {
	/**
	 * @param {Uint8Array} key
	 * @param {boolean} local  read this node's own copy
	 * @param {((version: Version) => void) | null} restore  null: the user may not
	 */
	constructor(key, local, restore) {
		this.key = key;
		this.local = local;
		this.restore = restore;
		/** Of the newest request: an answer to an older one is thrown away. */
		this.asked = 0;
		/** @type {string | null} */
		this.next = null;
		this.list = make('ul');
		this.note = make('p', { class: 'note', role: 'status' });
		this.more = make('button', { type: 'button', hidden: true, onclick: () => void this.load(true) }, 'Show older');
		this.element = make('details', { id: 'versions', ontoggle: () => void this.load(false) },
			make('summary', {}, 'History'), this.list, this.note, this.more);
	}

	/**
	 * @param {Version} version
	 * @param {boolean} newest
	 */
	row(version, newest) {
		const { restore } = this;
		const stored = version.type === 'put';
		return make('li', { title: `Version ${version.version}` },
			make('span', { class: 'what' }, version.time ? momentText(version.time) : 'earlier'),
			make('span', { class: stored ? 'value' : 'what' }, stored ? previewText(version) : ENDINGS[version.type]),
			stored && newest && make('span', { class: 'what' }, 'current'),
			stored && !newest && restore
				&& make('button', { type: 'button', onclick: () => restore(version) }, 'Restore this version'),
			version.expires && make('span', { class: 'what deadline' },
				`${version.expires > Date.now() ? 'expires' : 'expired'} at ${momentText(version.expires)}`));
	}

	/** @param {boolean} older  add those before the last one of the list */
	async load(older) {
		if (!this.element.open)
			return;
		const number = ++this.asked;
		try {
			const { versions, next } = await readVersions(this.key, older ? this.next : null, this.local);
			if (number !== this.asked)
				return;
			const before = this.list.childElementCount;
			this.next = next;
			if (!older)
				fill(this.list);
			this.list.append(...versions.map((version, i) => this.row(version, !older && i === 0)));
			this.more.hidden = !next;
			if (older)
				focusAfterMore(this.more, this.list.children[before]);
			const end = this.list.childElementCount > 0 ? 'There are no older versions.' : 'There are no versions.';
			fill(this.note, !next && `${end} The setting history_retention limits how long they are kept.`);
		} catch (error) {
			fill(this.note, failureText(error));
		}
	}
}
