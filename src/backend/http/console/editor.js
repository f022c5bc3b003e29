/**
 * editor.js - one key in a dialog: its value, when it expires, its history; save, delete and restore.
 *
 * What is saved replaces exactly the version that was read. If somebody else has changed the key meanwhile, both values
 * are shown, and nothing is lost without a decision.
 */
import { bytesOf, escapeBytes, keyOf, plainText, sameBytes, unescapeBytes } from './bytes.js';
import { AS_TYPED, byId, fill, make, whileDisabled } from './dom.js';
import { Elements } from './elements.js';
import { count, formatSize, formatSpan } from './format.js';
import { grantFor, reachesLeader } from './permissions.js';
import { revertKey } from './revert.js';
import { failureText, keyScope, readBlob, readKey, readVersion, readVersions, writeKey } from './server.js';
import { Versions } from './versions.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Value} Value */

const dialog = /** @type {HTMLDialogElement} */ (byId('dialog'));

const SPANS = ['10min', '1h', '1d', '7d', '30d', 'never'];

const ESCAPES_NOTE = 'These bytes are no plain text: \\x00 stands for a byte, \\\\ for a backslash.';

/** @type {Editor | null} */
let current = null;

class Editor {
	/**
	 * @param {Uint8Array | null} key  null: a new one
	 * @param {Me} me
	 * @param {() => void} changed
	 */
	constructor(key, me, changed) {
		this.key = key;
		this.changed = changed;
		this.me = me;
		this.mayWrite = reachesLeader(me) && (!key || grantFor(me, key).write);
		/** @type {Value | null} */
		this.value = null;
		/** The version whose TTL the field was filled with. */
		this.expiryTag = '';
		/** When that version expires, by the browser's clock. */
		this.deadline = 0;
		this.escaped = false;
		this.warned = false;
		this.name = make('input', { ...AS_TYPED, id: 'dialog-title', 'aria-label': 'Key', placeholder: 'Key',
			required: true, oninput: () => this.onName() });
		this.text = make('textarea', { ...AS_TYPED, 'aria-label': 'Value', placeholder: 'Value', rows: 8 });
		this.expiry = make('input', { ...AS_TYPED, size: 8, placeholder: 'never', list: 'spans' });
		this.note = make('p', { class: 'note' });
		this.expiryLabel = make('label', { class: 'expiry' }, 'Expires after ', this.expiry);
		this.elements = make('div', { hidden: true });
		this.leave = make('button', { type: 'button', onclick: () => dialog.close() },
			this.mayWrite ? 'Cancel' : 'Close');
		this.message = make('div', { class: 'message', role: 'alert' });
		this.question = make('p', { class: 'buttons question', role: 'alert', hidden: true });
		this.save = make('button', { class: 'main' }, 'Save');
		this.remove = make('button', { type: 'button', onclick: () => this.onDelete() }, 'Delete');
		this.versions = key && new Versions(key, !reachesLeader(me),
			this.mayWrite ? (version) => void this.try(() => this.restore(key, version)) : null);
	}

	get isChanged() {
		return this.text.value !== this.text.defaultValue || this.expiry.value !== this.expiry.defaultValue;
	}

	/** An answer that comes later is nobody's. */
	get isOpen() {
		return current === this && dialog.open;
	}

	/** @param {(string | Node)[]} children */
	say(...children) {
		fill(this.message, ...children.filter((child) => child !== ''));
	}

	/**
	 * Do what talks with the server; what goes wrong is said.
	 * @param {() => Promise<void>} work
	 */
	async try(work) {
		await whileDisabled([this.save, this.remove], () => work().catch((error) => {
			if (this.isOpen)
				this.say(failureText(error));
		}));
	}

	/** While the name of a new key is typed, say what the permissions make of it. */
	onName() {
		const { read, write } = grantFor(this.me, keyOf(this.name.value));
		this.value = null;
		this.save.disabled = !write;
		if (!write)
			this.say('You may not write a key that begins like this.');
		else
			this.say(read ? '' : 'You may not read this key. If it has a value, Save replaces it.');
	}

	show() {
		const title = this.key ? make('h2', { id: 'dialog-title', class: 'key' }, escapeBytes(this.key)) : this.name;
		const form = make('form', { onsubmit: (/** @type {Event} */ event) => this.onSave(event) },
			title, keyScope.database > 0 && make('p', { class: 'what' }, `In database ${keyScope.database}`),
			this.note, this.text, this.elements, this.expiryLabel,
			make('datalist', { id: 'spans' }, ...SPANS.map((value) => make('option', { value }))),
			this.message,
			make('p', { class: 'buttons' }, this.mayWrite && this.save, this.mayWrite && this.key && this.remove,
				this.leave),
			this.question);
		this.text.readOnly = this.expiry.readOnly = !this.mayWrite;
		fill(dialog, form, this.versions?.element);
		dialog.showModal();
		if (this.key)
			void this.try(() => this.load());
		else
			this.onName();
		(this.key ? this.text : this.name).focus();
	}

	async load() {
		if (!this.key)
			return;
		const value = await readKey(this.key, !reachesLeader(this.me));
		const summary = value ? '' : await lastSummary(this.key, !reachesLeader(this.me));
		if (!this.isOpen)
			return;
		this.take(value);
		if (summary)
			this.showGoneCollection(summary);
		else if (!value)
			this.say(`This key is gone.${this.mayWrite ? ' Save stores what you type as its new value.' : ''}`);
	}

	/**
	 * Save would make a string of it.
	 * @param {string} summary
	 */
	showGoneCollection(summary) {
		this.text.hidden = this.save.hidden = this.expiryLabel.hidden = true;
		fill(this.leave, 'Close');
		this.say(`This key is gone. It was a collection (${summary}).`
			+ (this.mayWrite ? ' Its history restores it.' : ''));
	}

	/** @param {Uint8Array} bytes */
	putText(bytes) {
		const plain = plainText(bytes);
		this.escaped = plain === null;
		this.text.value = plain ?? escapeBytes(bytes, '\n\t');
	}

	/** @param {Value | null} value */
	take(value) {
		this.value = value;
		this.question.hidden = true;
		this.putText(value?.bytes || new Uint8Array());
		this.text.defaultValue = this.text.value;
		this.expiryTag = value?.ttl ? value.tag : '';
		this.deadline = value?.ttl ? Date.now() + value.ttl : 0;
		this.expiry.value = this.expiry.defaultValue = value?.ttl ? shortSpan(value.ttl) : '';
		const tooLarge = value !== null && value.bytes === null;
		this.text.hidden = tooLarge;
		this.save.hidden = tooLarge;
		const expires = value?.ttl ? `, expires in ${formatSpan(value.ttl)}` : '';
		const page = value?.page;
		this.expiryLabel.hidden = Boolean(page);
		this.elements.hidden = !page;
		fill(this.leave, this.mayWrite && !page ? 'Cancel' : 'Close');
		if (page && this.key) {
			const type = page.collection === 'zset' ? 'sorted set' : page.collection;
			const what = type === 'ReJSON-RL' ? 'JSON document' : `${type} of ${count(page.count, 'element')}`;
			fill(this.note, `A ${what}${expires}. Redis commands change it.`);
			fill(this.elements, new Elements(this.key, !reachesLeader(this.me), page).element);
			return;
		}
		fill(this.note, value && `${formatSize(value.size)}${expires}. `,
			this.escaped && ESCAPES_NOTE,
			tooLarge && make('button', { type: 'button', onclick: () => void this.try(() => this.download()) },
				'Too large to be shown: download it'));
	}

	/** A link to the server would not carry the login. */
	async download() {
		if (!this.key)
			return;
		const href = URL.createObjectURL(await readBlob(this.key, !reachesLeader(this.me)));
		make('a', { href, download: escapeBytes(this.key) }).click();
		URL.revokeObjectURL(href);
	}

	/**
	 * The escape key; a second one leaves the changes.
	 * @param {Event} event
	 */
	onCancel(event) {
		if (!this.isChanged || this.warned)
			return;
		event.preventDefault();
		this.warned = true;
		this.say('Your changes are not saved. Press Escape once more to leave them.');
	}

	/** The bytes in the text field; those that were not changed are the very same. */
	bytes() {
		return this.escaped ? unescapeBytes(this.text.value) : bytesOf(this.text.value);
	}

	/** The key gets the TTL that the field shows. That is rounded, so an untouched field keeps the exact deadline. */
	expiryOption() {
		if (this.expiry.value !== this.expiry.defaultValue || this.deadline === 0)
			return typedExpiryOption(this.expiry.value);
		if (this.value?.tag === this.expiryTag)
			return '&keep_ttl';
		/* Somebody else has written the key, perhaps with another deadline. */
		const left = Math.ceil(this.deadline - Date.now());
		if (left > 0)
			return `&ttl=${left}ms`;
		this.deadline = 0;
		throw new Error(`the deadline of this key has passed. Save again to store it for ${this.expiry.value}`);
	}

	/** @param {Event} event */
	onSave(event) {
		event.preventDefault();
		if (!this.mayWrite || this.save.hidden || this.value?.page)
			return; /* Enter in a field submits the form */
		void this.try(async () => {
			const key = this.key || keyOf(this.name.value);
			const bytes = this.bytes();
			const tag = grantFor(this.me, key).read ? this.value && this.value.tag : undefined;
			if (await writeKey(key, bytes, tag, this.expiryOption()))
				this.done();
			else
				await this.onConflict(key, bytes);
		});
	}

	/** Another button confirms, so that no repeated click or tap on this one deletes. */
	onDelete() {
		const { key, value } = this;
		if (!key || !value) {
			this.say('No value was read, so there is nothing to delete.');
			return;
		}
		const remove = async () => {
			if (await writeKey(key, null, value.tag))
				this.done();
			else
				await this.showNewState('deleted');
		};
		const sure = make('button', { type: 'button', id: 'delete-sure', onclick: () => void this.try(remove) },
			'Delete it for good');
		this.question.replaceChildren(make('span', {}, 'Delete this key?'), sure);
		this.question.hidden = false;
	}

	/** @param {string} verb  what was not done */
	async showNewState(verb) {
		await this.load();
		await this.versions?.load(false);
		if (this.isOpen)
			this.say(`Somebody else has changed this key since you opened it. Nothing is ${verb}. `
				+ 'You now see the new state.');
	}

	/**
	 * Put an old version, with the deadline that it had, in place of the version that was read.
	 * @param {Uint8Array} key
	 * @param {import('./server.js').Version} version
	 */
	async restore(key, version) {
		const outcome = await revertKey(key, version.at,
			async () => (await readKey(key, false))?.tag === this.value?.tag);
		if (outcome === 'restored') {
			this.done();
			return;
		}
		if (outcome === 'overtaken') {
			await this.showNewState('restored');
			return;
		}
		const why = `Nothing is restored, because ${outcome === 'expired' ? 'this version has expired'
			: 'the key is or was on a lease'}.`;
		if (version.summary || this.save.hidden) {
			this.say(why);
			return;
		}
		this.putText(await readVersion(key, version));
		this.say(`${why} Its value is in the field now, and Save stores it with the expiry that you choose. `,
			this.escaped ? ESCAPES_NOTE : '');
	}

	/**
	 * Somebody else was faster. From now on the version that is there now would be replaced, which this says.
	 * @param {Uint8Array} key
	 * @param {Uint8Array} mine
	 */
	async onConflict(key, mine) {
		const theirs = await readKey(key, false);
		if (!this.isOpen)
			return;
		const existed = this.value !== null;
		this.value = theirs;
		this.question.hidden = true;
		if (theirs?.bytes && sameBytes(theirs.bytes, mine) && !theirs.ttl && isNever(this.expiry.value)) {
			this.done(); /* what was to be saved; perhaps the browser has sent it twice */
			return;
		}
		if (!theirs && this.save.hidden) {
			await this.load();
			return;
		}
		if (!theirs) {
			this.say('Somebody else has deleted this key meanwhile. Save stores it again.');
			return;
		}
		if (theirs.page) {
			this.takeTheirs(key);
			this.say(existed ? 'Somebody else has changed this key since you opened it. You now see the new state.'
				: 'This key is there already. Nothing is saved.');
			return;
		}
		const shown = theirs.bytes ? escapeBytes(theirs.bytes.subarray(0, 2000), '\n\t') : formatSize(theirs.size);
		this.say(existed ? 'Somebody else has changed this key since you opened it. Nothing is saved yet. It is now:'
			: 'This key is there already. Nothing is saved yet. It is:',
			make('pre', {}, shown),
			make('p', {}, theirs.ttl && `It expires in ${formatSpan(theirs.ttl)}. `,
				'Save replaces it by yours, with the expiry above.'),
			make('button', { type: 'button', onclick: () => this.takeTheirs(key) }, 'Edit this one instead'));
	}

	/** @param {Uint8Array} key */
	takeTheirs(key) {
		this.key = key;
		this.name.readOnly = true;
		this.take(this.value);
		this.say();
		this.text.focus();
	}

	done() {
		if (this.isOpen)
			dialog.close();
		this.changed();
	}
}

/**
 * The type and size that a key had last, if history knows it as a collection.
 * @param {Uint8Array} key
 * @param {boolean} local
 */
async function lastSummary(key, local) {
	const { versions } = await readVersions(key, null, local);
	return versions.find((version) => version.type === 'put')?.summary;
}

/** @param {string} typed */
function isNever(typed) {
	return /^(?:never)?$/i.test(typed.trim());
}

/** @param {string} typed  into the expiry field */
function typedExpiryOption(typed) {
	if (isNever(typed))
		return '';
	if (/[\d.]\s+[\d.]/.test(typed))
		throw new Error('the expiry has a space within a number. Write it as 15min or 90s');
	const span = typed.replace(/\s/g, '');
	if (/^0[0.]*[a-z]*$/i.test(span))
		throw new Error('the expiry cannot be 0. For a key that never expires, leave it empty');
	return `&ttl=${encodeURIComponent(span)}`;
}

/**
 * As the server takes a time, in the largest unit that is right within one percent: 150min, 12h.
 * @param {number} ms
 */
function shortSpan(ms) {
	/** @type {[number, string][]} */
	const units = [[86400e3, 'd'], [3600e3, 'h'], [60e3, 'min'], [1e3, 's']];
	const [size, name] = units.find(([unit]) => Math.abs(Math.round(ms / unit) * unit - ms) <= ms / 100)
		|| [1, 'ms'];
	return `${Math.round(ms / size)}${name}`;
}

/**
 * @param {Uint8Array | null} key  null: a new one
 * @param {Me} me
 * @param {() => void} changed     called when something was stored or deleted
 * @param {string} start           of the name of a new one
 * @param {boolean} withHistory    it is open from the start
 */
export function editKey(key, me, changed, start, withHistory) {
	current = new Editor(key, me, changed);
	current.name.value = start;
	current.show();
	if (current.versions)
		current.versions.element.open = withHistory;
}

dialog.addEventListener('cancel', (event) => current?.onCancel(event));
dialog.addEventListener('close', () => {
	if (!dialog.open) /* the event comes later, when the next key may be open already */
		current = null;
});
