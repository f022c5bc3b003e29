/**
 * settings.js - what this node is set to. What takes effect at once can be changed here.
 */
import { AS_TYPED, byId, fill, inputById, make, setText } from './dom.js';
import { changeSetting, failureText, getSettings } from './server.js';
import { SETTING_GROUPS } from './setting_groups.js';

/** @typedef {import('./server.js').Setting} Setting */

const settingDialog = /** @type {HTMLDialogElement} */ (byId('dialog'));

/** @type {Setting[]} */
let settings = [];
let isAdmin = false;

/** These sources win over a value that is stored. */
const WINNING_SOURCES = ['command line', 'environment'];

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
export async function showSettings(admin = isAdmin) {
	isAdmin = admin;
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
function otherWayToSet({ name, source, writable, restart, guard }) {
	if (!isAdmin)
		return ['Only an administrator can change settings.'];
	if (WINNING_SOURCES.includes(source))
		return [`The server's ${source} sets it, and wins over a value from here. `,
			'Change it there, and restart the server.'];
	if (writable)
		return null;
	if (guard)
		return ['It protects the node from clients. To change it, edit kvd.conf on the server, and run ',
			make('code', {}, `kvctl ${restart ? 'restart' : 'reload'}`), '.'];
	return [`To change it, run this on the server${restart ? ', then restart it' : ''}: `,
		make('code', {}, `kvctl config set ${name} VALUE`)];
}

/** @param {Setting} setting */
function openSetting(setting) {
	const otherWay = otherWayToSet(setting);
	const value = make('input', { ...AS_TYPED, 'aria-label': 'Value', value: setting.value });
	const message = make('div', { class: 'message', role: 'alert' });
	/** @param {string | null} to  null: remove the stored value */
	const change = async (to) => {
		try {
			const now = await changeSetting(setting.name, to);
			settingDialog.close();
			setText(byId('setting-result'), `${now.name} is now ${settingText(now.value)}.`);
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
