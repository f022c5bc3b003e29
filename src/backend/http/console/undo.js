/**
 * undo.js - the dialog that brings the keys of a prefix back from history. It makes only the changes that it has shown.
 */
import { escapeBytes } from './bytes.js';
import { AS_TYPED, byId, fill, make, whileDisabled } from './dom.js';
import { count } from './format.js';
import { momentOf, momentText, zoneName } from './moment.js';
import { changeableRanges } from './permissions.js';
import { KEEP_EVERY_MS, planRevert, tellOfMoment, writeRevert } from './revert.js';
import { failureText, keyScope } from './server.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./revert.js').Reverting} Reverting */
/** @typedef {import('./revert.js').Plan} Plan */

const UNDO_SCOPES = [
	['MISSING', 'Only bring back missing keys'],
	['CHANGED', 'Also overwrite changed ones'],
	['ADDED', '… and delete added ones, too']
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

class Undo {
	/**
	 * @param {Uint8Array} prefix
	 * @param {Me} me
	 * @param {() => void} changed
	 */
	constructor(prefix, me, changed) {
		this.allowed = changeableRanges(me, prefix);
		this.database = keyScope.database;
		this.where = me.databases > 1 ? ` in database ${this.database}` : '';
		this.prefix = prefix;
		this.changed = changed;
		this.dialog = /** @type {HTMLDialogElement} */ (byId('dialog'));
		/** @type {Reverting | null} */
		this.job = null;
		/** @type {Plan | null} */
		this.shown = null;
		this.keeper = 0;
		this.moment = make('input', { ...AS_TYPED, id: 'undo-moment', required: true, placeholder: '5min ago',
			oninput: () => this.forget() });
		this.scope = make('select', { id: 'undo-scope', 'aria-label': 'What to restore',
			onchange: () => this.forget() }, ...UNDO_SCOPES.map(([value, text]) => make('option', { value }, text)));
		this.result = make('div', { id: 'undo-result', role: 'status', tabindex: -1 });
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
			make('h2', { id: 'dialog-title' }, `Restore ${which}${this.where}`),
			make('p', { class: 'note' }, 'The keys get the values and deadlines that they had. ',
				!this.allowed.whole && 'This covers only the keys that you may read and write. ',
				`Type a version, 5min ago, or a time in ${zoneName()} as History shows it, such as 14:59:07.`),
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
		this.job = this.shown = null;
		this.write.hidden = true;
		this.look.hidden = false;
		fill(this.result);
	}

	/** @param {() => Promise<void>} work */
	async try(work) {
		fill(this.message);
		await whileDisabled([this.look, this.write, this.moment, this.scope],
			() => work().catch((error) => fill(this.message, failureText(error))));
		if (this.isOpen && !this.dialog.contains(document.activeElement))
			this.result.focus();
	}

	async plan() {
		this.forget();
		if (this.allowed.ranges.length === 0)
			throw new Error('you may not both read and write any of these keys. Search for one of your prefixes');
		/** @type {Reverting} */
		const job = { moment: momentOf(this.moment.value.trim()), database: this.database, ranges: this.allowed.ranges,
			scope: this.scope.value };
		this.job = job;
		const plan = await planRevert(job, (writes) => {
			fill(this.result, `Comparing: ${count(writes, 'key')} so far.`);
			return this.isOpen;
		});
		if (this.job !== job)
			return;
		this.showPlan(plan, job.moment);
		if (plan.writes > 0)
			this.keepWhileAsking(job);
	}

	/**
	 * @param {Plan} plan
	 * @param {string} moment  as the server has answered it
	 */
	showPlan(plan, moment) {
		const lines = plan.counts.map((n, i) => (n > 0 || i === 0)
			&& make('p', {}, `${count(n, 'key')} ${UNDO_WORDS[i][Number(i > this.scope.selectedIndex)]}.`));
		const keys = plan.keys.map(({ difference, key }) => `${UNDO_VERBS[difference]} `
			+ escapeBytes(key.subarray(0, UNDO_KEY_SHOWN)) + (key.length > UNDO_KEY_SHOWN ? ' …' : ''));
		if (keys.length < plan.writes)
			keys.push(`… and ${count(plan.writes - keys.length, 'other')}, which kvctl restore --dry-run lists`);
		const when = moment.startsWith('@') ? momentText(Math.round(Number(moment.slice(1)) * 1000))
			: `version ${moment}`;
		fill(this.result, make('p', { class: 'note' }, `As of ${when}:`), ...lines,
			keys.length > 0 && make('pre', { tabindex: 0 }, keys.join('\n')));
		this.shown = plan;
		this.write.hidden = plan.writes === 0;
		this.look.hidden = !this.write.hidden;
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
		const { job, shown } = this;
		if (!job || !shown)
			return;
		let written = 0;
		try {
			await writeRevert(job, shown, (soFar) => {
				written = soFar;
				fill(this.result, `Restoring: ${count(written, 'key')} so far. Closing this stops it.`);
				return this.isOpen;
			});
		} catch (error) {
			/* The plan is no longer on the screen, so the next try begins with a new one. The moment stays kept. */
			job.keptAt = undefined;
			this.moment.value = job.moment;
			throw new Error(`stopped after ${count(written, 'key')}. ${failureText(error)}`, { cause: error });
		} finally {
			this.forget();
			this.changed();
		}
		fill(this.result, `Restored: ${count(written, 'key')}.`, written < shown.writes
			&& ` Left alone, because written, leased or expired meanwhile: ${count(shown.writes - written, 'key')}.`);
	}
}

/**
 * @param {Uint8Array} prefix
 * @param {Me} me
 * @param {() => void} changed  called when keys were restored
 */
export function openUndo(prefix, me, changed) {
	new Undo(prefix, me, changed).show();
}
