/**
 * undo.js - the dialog that brings the keys of a prefix back from history. It first shows what it would change.
 */
import { escapeBytes } from './bytes.js';
import { AS_TYPED, byId, fill, make } from './dom.js';
import { count } from './format.js';
import { KEEP_EVERY_MS, REDIS_DATABASES, revertKeys, tellOfMoment } from './revert.js';
import { sentence } from './server.js';

/** @typedef {import('./revert.js').Reverting} Reverting */
/** @typedef {import('./revert.js').Reverted} Reverted */

const UNDO_SCOPES = [
	['MISSING', 'Only bring back missing keys'],
	['CHANGED', 'Also overwrite changed keys'],
	['ADDED', 'Also overwrite changed keys, and delete added ones']
];
/** For each count of a plan: if it is written, and if not. */
const UNDO_WORDS = [
	['to bring back', ''],
	['to overwrite', 'left alone, changed since then'],
	['to delete', 'left alone, added since then'],
	['', 'left out, expired since then'],
	['', 'left out, on a lease']
];
/** @type {Record<string, string>} */
const UNDO_VERBS = { missing: 'bring back', changed: 'overwrite', added: 'delete' };
const UNDO_KEY_SHOWN = 100;
/** A dialog that somebody has forgotten must not let the log grow for days. */
const UNDO_KEPT_MS = 3600e3;

/**
 * The first key after all that begin so; empty: there is none.
 * @param {Uint8Array} prefix
 */
function endOfPrefix(prefix) {
	let length = prefix.length;
	while (length > 0 && prefix[length - 1] === 0xff)
		length--;
	return prefix.slice(0, length).map((byte, i) => (i === length - 1 ? byte + 1 : byte));
}

class Undo {
	/**
	 * @param {Uint8Array} prefix
	 * @param {() => void} changed
	 */
	constructor(prefix, changed) {
		this.prefix = prefix;
		this.changed = changed;
		this.dialog = /** @type {HTMLDialogElement} */ (byId('dialog'));
		/** @type {Reverting | null} */
		this.job = null;
		this.keeper = 0;
		this.moment = make('input', { ...AS_TYPED, id: 'undo-moment', required: true, placeholder: '5min ago',
			oninput: () => this.forget() });
		this.scope = make('select', { id: 'undo-scope', 'aria-label': 'What to restore',
			onchange: () => this.forget() }, ...UNDO_SCOPES.map(([value, text]) => make('option', { value }, text)));
		this.result = make('div', { id: 'undo-result', role: 'status' });
		this.message = make('div', { class: 'message', role: 'alert' });
		this.look = make('button', { id: 'undo-plan', class: 'main' }, 'Show what would change');
		this.write = make('button', { id: 'undo-write', type: 'button', class: 'main', hidden: true,
			onclick: () => void this.try(() => this.restore()) }, 'Restore');
	}

	get isOpen() {
		return this.dialog.open && this.result.isConnected;
	}

	show() {
		const which = this.prefix.length > 0 ? `the keys that begin with ${escapeBytes(this.prefix)}` : 'all keys';
		const onsubmit = (/** @type {Event} */ event) => {
			event.preventDefault();
			void this.try(() => this.plan());
		};
		fill(this.dialog, make('form', { onsubmit },
			make('h2', { id: 'dialog-title' }, `Restore ${which}`),
			make('p', { class: 'note' }, 'The keys of all Redis databases get the values and deadlines that they had. '
				+ 'Type a version, a time such as 5min ago, or one with its zone such as 2026-12-18 14:59:07Z.'),
			make('label', { class: 'expiry' }, 'As of ', this.moment), this.scope, this.result, this.message,
			make('p', { class: 'buttons' }, this.look, this.write,
				make('button', { type: 'button', onclick: () => this.dialog.close() }, 'Close'))));
		this.dialog.addEventListener('close', () => this.forget(), { once: true });
		this.dialog.showModal();
	}

	/** The plan is no longer what the fields say. If the release fails, the server lets the moment go by itself. */
	forget() {
		window.clearInterval(this.keeper);
		if (this.job?.keptAt)
			tellOfMoment(this.job, 'RELEASE').catch(() => undefined);
		this.job = null;
		this.write.hidden = true;
		this.look.hidden = false;
		fill(this.result);
	}

	/** @param {() => Promise<void>} work */
	async try(work) {
		const controls = [this.look, this.write, this.moment, this.scope];
		controls.forEach((control) => control.disabled = true);
		fill(this.message);
		try {
			await work();
		} catch (error) {
			fill(this.message, sentence(error instanceof Error ? error.message : String(error)));
		}
		controls.forEach((control) => control.disabled = false);
	}

	/** @param {Reverted} sum */
	written({ counts }) {
		return counts.slice(0, this.scope.selectedIndex + 1).reduce((all, n) => all + n, 0);
	}

	async plan() {
		this.forget();
		this.job = { moment: this.moment.value.trim(), start: this.prefix, end: endOfPrefix(this.prefix),
			scope: this.scope.value, databases: REDIS_DATABASES };
		const sum = await revertKeys(this.job, 'PLAN', (soFar) => {
			fill(this.result, `Comparing: ${count(this.written(soFar), 'key')} so far.`);
			return this.isOpen;
		});
		const lines = sum.counts.map((n, i) => (n > 0 || i === 0)
			&& make('p', {}, `${count(n, 'key')} ${UNDO_WORDS[i][Number(i > this.scope.selectedIndex)]}.`));
		const keys = sum.keys.map(({ difference, database, key }) => `${UNDO_VERBS[difference]} `
			+ escapeBytes(key.subarray(0, UNDO_KEY_SHOWN)) + (key.length > UNDO_KEY_SHOWN ? ' …' : '')
			+ (database > 0 ? ` (database ${database})` : ''));
		if (keys.length < this.written(sum))
			keys.push('…');
		fill(this.result, ...lines, keys.length > 0 && make('pre', {}, keys.join('\n')));
		this.write.hidden = keys.length === 0;
		this.look.hidden = !this.write.hidden;
		if (this.job && !this.write.hidden)
			this.keepWhileAsking(this.job);
	}

	/**
	 * If the moment is gone or the server is down, the restore reports it.
	 * @param {Reverting} job
	 */
	keepWhileAsking(job) {
		const until = Date.now() + UNDO_KEPT_MS;
		this.keeper = window.setInterval(() => {
			if (this.isOpen && Date.now() < until)
				tellOfMoment(job, 'KEEP').catch(() => undefined);
		}, KEEP_EVERY_MS);
	}

	async restore() {
		if (!this.job)
			return;
		const sum = await revertKeys(this.job, 'WRITE', (soFar) => {
			fill(this.result, `Restoring: ${count(this.written(soFar), 'key')} so far. Closing this stops it.`);
			return this.isOpen;
		});
		this.forget();
		fill(this.result, `Restored: ${count(this.written(sum), 'key')}.`);
		this.changed();
	}
}

/**
 * @param {Uint8Array} prefix
 * @param {() => void} changed  called when keys were restored
 */
export function openUndo(prefix, changed) {
	new Undo(prefix, changed).show();
}
