/**
 * settings.js - what this node is set to. What takes effect at once can be changed here.
 */
import { AS_TYPED, byId, fill, inputById, make } from './dom.js';
import { changeSetting, getSettings, sentence } from './server.js';
import { SETTING_GROUPS } from './setting_groups.js';

/** @typedef {import('./server.js').Setting} Setting */

const settingDialog = /** @type {HTMLDialogElement} */ (byId('dialog'));

/** @type {Setting[]} */
let settings = [];
let isAdmin = false;

/** @param {Setting} setting */
function whereFrom(setting) {
	if (setting.pending)
		return 'changed: waits for a restart';
	return setting.source === 'default' ? '' : `from ${setting.source}`;
}

/** @param {Setting} setting */
function settingRow(setting) {
	const changed = setting.source !== 'default';
	return make('li', {}, make('button', { type: 'button', onclick: () => openSetting(setting) },
		make('span', { class: 'name' }, setting.name),
		make('span', { class: changed ? 'set changed' : 'set' }, setting.value || 'empty'),
		make('span', { class: 'help' }, setting.help),
		make('span', { class: 'from' }, whereFrom(setting))));
}

/** @param {Setting} setting */
function settingHeading(setting) {
	if (setting.source !== 'default' || setting.pending)
		return 'Changed';
	return SETTING_GROUPS.find(([, names]) => names.includes(setting.name))?.[0] ?? 'Others';
}

function showList() {
	const wanted = inputById('setting-filter').value.toLowerCase();
	const found = settings.filter((setting) => `${setting.name} ${setting.help}`.toLowerCase().includes(wanted));
	const rows = ['Changed', ...SETTING_GROUPS.map(([heading]) => heading), 'Others'].flatMap((heading) => {
		const members = found.filter((setting) => settingHeading(setting) === heading).map(settingRow);
		return members.length > 0 ? [make('li', {}, make('h2', {}, heading)), ...members] : [];
	});
	fill(byId('setting-list'), ...(rows.length > 0 ? rows : [make('li', {}, 'No setting is called so.')]));
}

export async function showSettings(admin = isAdmin) {
	isAdmin = admin;
	try {
		settings = await getSettings();
		showList();
	} catch (error) {
		fill(byId('setting-list'), make('li', {}, error instanceof Error ? error.message : String(error)));
	}
}

/** @param {Setting} setting */
function openSetting(setting) {
	const value = make('input', { ...AS_TYPED, 'aria-label': 'Value', value: setting.value });
	const message = make('div', { class: 'message', role: 'alert' });
	/** @param {string | null} to  null: the default */
	const change = async (to) => {
		try {
			await changeSetting(setting.name, to);
			settingDialog.close();
			await showSettings();
		} catch (error) {
			fill(message, sentence(error instanceof Error ? error.message : String(error)));
		}
	};
	const byHand = make('p', {}, 'To change it, run this on the server, then restart it: ',
		make('code', {}, `kvctl config set ${setting.name} VALUE`));
	if (setting.name === 'protocols')
		fill(byHand, 'To change it, run ', make('code', {}, 'kvctl config set protocols VALUE'), ' on the server.');
	if (!isAdmin)
		fill(byHand, 'Only an administrator can change settings.');
	fill(settingDialog, make('form', {
		onsubmit: (/** @type {Event} */ event) => {
			event.preventDefault();
			void change(value.value);
		}
	},
	make('h2', { id: 'dialog-title' }, setting.name),
	make('p', { class: 'note' }, setting.help),
	setting.writable ? value : byHand,
	make('p', { class: 'note' }, `Now ${setting.value || 'empty'}; by default ${setting.default || 'empty'}.`),
	message,
	make('p', { class: 'buttons' },
		setting.writable && make('button', { class: 'main' }, 'Save'),
		setting.writable && ['kvd.auto.conf', 'cluster'].includes(setting.source)
			&& make('button', { type: 'button', onclick: () => change(null) }, 'Back to the default'),
		make('button', { type: 'button', onclick: () => settingDialog.close() },
			setting.writable ? 'Cancel' : 'Close'))));
	settingDialog.showModal();
	value.select();
}

byId('setting-filter').addEventListener('input', showList);
