/**
 * settings.js - what this node is set to. What takes effect at once can be changed here: for all nodes if they
 * share the setting, and otherwise for this one.
 */
import { callRedis } from './call.js';
import { AS_TYPED, byId, fill, inputById, make, setText } from './dom.js';
import { reachesLeader } from './permissions.js';
import { changeSetting, failureText, getSettings } from './server.js';
import { SETTING_GROUPS } from './setting_groups.js';

/** @typedef {import('./server.js').Me} Me */
/** @typedef {import('./server.js').Setting} Setting */

const settingDialog = /** @type {HTMLDialogElement} */ (byId('dialog'));

/** @type {Setting[]} */
let settings = [];
/** @type {Me | null} */
let settingsUser = null;

/** @param {string | undefined} value */
const settingText = (value) => value || 'empty';

/** @param {Setting} setting */
function whereFrom(setting) {
	if (setting.pending)
		return `${settingText(setting.pending_value)} after a restart`;
	return setting.source === 'default' ? '' : `from ${setting.source}`;
}

/** @param {Setting} setting */
function settingRow(setting) {
	const changed = setting.source !== 'default';
	return make('li', {}, make('button',
		{ type: 'button', 'data-name': setting.name, onclick: () => openSetting(setting) },
		make('span', { class: 'name' }, setting.name),
		make('span', { class: changed ? 'set changed' : 'set' }, settingText(setting.value)),
		make('span', { class: 'help' }, setting.help),
		make('span', { class: 'from' }, whereFrom(setting))));
}

/** @param {Setting} setting */
function settingHeading(setting) {
	if (setting.source !== 'default' || setting.pending)
		return 'Changed';
	return SETTING_GROUPS.find(([, names]) => names.includes(setting.name))?.[0] ?? 'Others';
}

/** @param {string | undefined} name */
function focusSetting(name) {
	[...byId('setting-list').querySelectorAll('button')].find((button) => button.dataset.name === name)?.focus();
}

function showList() {
	const focused = /** @type {HTMLElement | null} */ (document.activeElement)?.dataset.name;
	const wanted = inputById('setting-filter').value.toLowerCase();
	const found = settings.filter((setting) => `${setting.name} ${setting.help}`.toLowerCase().includes(wanted));
	const rows = ['Changed', ...SETTING_GROUPS.map(([heading]) => heading), 'Others'].flatMap((heading) => {
		const members = found.filter((setting) => settingHeading(setting) === heading).map(settingRow);
		return members.length > 0 ? [make('li', {}, make('h2', {}, heading)), ...members] : [];
	});
	fill(byId('setting-list'), ...(rows.length > 0 ? rows : [make('li', {}, 'No setting is called so.')]));
	focusSetting(focused);
}

/** main.js has them read again every few seconds. The list is made anew only if they have changed. */
export async function showSettings(me = settingsUser) {
	settingsUser = me;
	try {
		const found = await getSettings();
		if (JSON.stringify(found) === JSON.stringify(settings) || settingDialog.open)
			return;
		settings = found;
		showList();
	} catch (error) {
		if (settings.length === 0)
			fill(byId('setting-list'), make('li', { class: 'card' }, failureText(error)));
	}
}

/**
 * What to do about a setting that the page cannot change.
 * @param {Setting} setting
 * @returns {(Node | string)[] | null}  null: it can
 */
function otherWayToSet({ name, source, writable, restart, guard, shared }) {
	if (!settingsUser?.admin)
		return ['Only an administrator can change settings.'];
	if (source === 'command line' || (source === 'environment' && !shared))
		return [`The server's ${source} sets it, and wins over a value from here. `,
			'Change it there, and restart the server.'];
	if (writable && (!shared || reachesLeader(settingsUser)))
		return null;
	if (guard)
		return ['It protects the node from clients. To change it, edit kvd.conf on the server, and run ',
			make('code', {}, `kvctl ${restart ? 'restart' : 'reload'}`), '.'];
	if (shared)
		return [`To change it on all nodes, run this${restart ? ', then restart them' : ''}: `,
			make('code', {}, `kvctl config set --all ${name} VALUE`)];
	return [`To change it, run this on the server${restart ? ', then restart it' : ''}: `,
		make('code', {}, `kvctl config set ${name} VALUE`)];
}

/**
 * @param {Setting} setting
 * @param {string | null} to  null: remove the stored value, which may be the cluster's or this node's
 * @returns {Promise<string>}  what was changed, and where
 */
async function storeSetting({ name, shared, source }, to) {
	if (!shared || (to === null && source !== 'cluster'))
		return `${name} is now ${settingText((await changeSetting(name, to)).value)} on ${settingsUser?.node}.`;
	if (await callRedis('KVD', 'SETTING', name, ...(to === null ? [] : [to])) !== 1)
		throw new Error('the cluster does not store settings yet, so nothing was changed. Use kvctl config set --all');
	return to === null ? `The cluster's value of ${name} is removed, on all nodes.`
		: `${name} is now ${settingText(to)} on all nodes.`;
}

/** @param {Setting} setting */
function openSetting(setting) {
	const otherWay = otherWayToSet(setting);
	const value = make('input', { ...AS_TYPED, 'aria-label': 'Value', value: setting.value });
	const message = make('div', { class: 'message', role: 'alert' });
	/** @param {string | null} to  null: remove the stored value */
	const change = async (to) => {
		try {
			const result = await storeSetting(setting, to);
			settingDialog.close();
			setText(byId('setting-result'), result);
			await showSettings();
			focusSetting(setting.name);
		} catch (error) {
			fill(message, failureText(error));
		}
	};
	const back = setting.reset_source === 'default' ? `the default, ${settingText(setting.reset_value)}`
		: `${settingText(setting.reset_value)}, from ${setting.reset_source}`;
	fill(settingDialog, make('form', {
		onsubmit: (/** @type {Event} */ event) => {
			event.preventDefault();
			void change(value.value);
		}
	},
	make('h2', { id: 'dialog-title' }, setting.name),
	make('p', { class: 'note' }, setting.help),
	otherWay ? make('p', {}, ...otherWay) : value,
	!otherWay && make('p', { class: 'note' }, setting.shared
		? 'Save changes it on all nodes, except those whose command line sets it.'
		: `Save changes it only on ${settingsUser?.node}.`),
	make('p', { class: 'note' }, `Now ${settingText(setting.value)}; `,
		setting.pending && `${settingText(setting.pending_value)} after a restart; `,
		`by default ${settingText(setting.default)}.`),
	message,
	make('p', { class: 'buttons' },
		!otherWay && make('button', { class: 'main' }, 'Save'),
		!otherWay && setting.reset_source
			&& make('button', { type: 'button', onclick: () => change(null) }, `Back to ${back}`),
		make('button', { type: 'button', onclick: () => settingDialog.close() }, otherWay ? 'Close' : 'Cancel'))));
	settingDialog.showModal();
	value.select();
}

byId('setting-filter').addEventListener('input', showList);
