/**
 * disk.js - what fills this node's disk, who keeps log, and what gives way next. The server has the words and the sums.
 */
import { byId, make, mendList, setText } from './dom.js';
import { formatSize } from './format.js';

/** @typedef {import('./server.js').DiskRow} DiskRow */

/**
 * @param {DiskRow} part
 * @param {number} volume
 */
function diskPartRow({ text, bytes }, volume) {
	const filled = make('span');
	filled.style.width = `${100 * bytes / Math.max(volume, 1)}%`;
	return make('li', {}, make('span', {}, text), make('span', { class: 'bar' }, filled),
		make('span', { class: 'size' }, formatSize(bytes)));
}

/** @param {DiskRow} keeper */
function diskKeeperRow({ text, member, setting, bytes, gives_way: turn }) {
	return make('li', {}, make('span', {}, text, member && ': ', member && make('b', {}, member)),
		make('span', { class: 'size' }, formatSize(bytes)),
		make('small', {}, `${setting ? `${setting}, ` : ''}${turn === 'never' ? 'stays' : `gives way ${turn}`}`));
}

/** @param {import('./server.js').Disk} disk */
export function showDisk(disk) {
	byId('disk').hidden = false;
	byId('disk').dataset.level = disk.level;
	setText(byId('disk-title'), `This node's disk, ${formatSize(disk.volume)}`);
	setText(byId('disk-level'), disk.meaning);
	mendList(byId('disk-parts'), ...disk.parts.map((part) => diskPartRow(part, disk.volume)));
	mendList(byId('disk-kept'), ...disk.kept.map(diskKeeperRow));
	byId('disk-keepers').hidden = disk.kept.length === 0;
	setText(byId('disk-next'), `${disk.next} ${disk.writers}`);
}
