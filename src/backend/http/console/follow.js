/**
 * follow.js - tells when the list of keys has to be read again. One stream reports the changes below a prefix.
 *
 * The stream is closed while the tab is hidden: a browser allows six connections to a server, for all of its tabs.
 * Where there is no stream, the list is read at intervals.
 */
import { openWatch } from './server.js';

/** The list is read at most so often. */
const REREAD_MS = 500;
/** Without a stream it is read so often. */
const UNWATCHED_MS = 5000;
/** More events than this within FLOOD_MS cost the browser too much: the stream then pauses. */
const FLOOD_EVENTS = 2000;
const FLOOD_MS = 1000;
/** A stream that was refused or has paused is tried again after so long. */
const RETRY_MS = 30000;
/** A stream that has broken off is opened again after so long. */
const REOPEN_MS = 1000;

/**
 * @typedef {object} Listener
 * @property {() => Promise<void>} reread  read the list again
 * @property {(text: string) => void} say  how the list is kept up to date
 */

class Follower {
	/**
	 * @param {Uint8Array} prefix
	 * @param {Listener} listener
	 */
	constructor(prefix, listener) {
		this.prefix = prefix;
		this.listener = listener;
		this.stream = new AbortController();
		this.ended = false;
		this.live = false;
		this.outdated = false;
		this.reading = false;
		this.flood = { since: 0, events: 0 };
		/** @type {number | undefined} */
		this.retry = undefined;
		this.poll = setInterval(() => this.live || void this.outdate(), UNWATCHED_MS);
		void this.open();
	}

	async open() {
		this.stream = new AbortController();
		const wait = await this.readStream().catch(() => REOPEN_MS);
		this.stream.abort();
		if (this.ended)
			return;
		this.setLive(false);
		this.retry = setTimeout(() => void this.open(), wait);
	}

	/** @returns {Promise<number>}  ms until the next try */
	async readStream() {
		const reader = (await openWatch(this.prefix, this.stream.signal))?.getReader();
		if (!reader)
			return RETRY_MS;
		for (let rest = ''; ;) {
			const { value } = await reader.read();
			if (value === undefined || this.ended)
				return REOPEN_MS;
			const lines = (rest + value).split('\n');
			rest = lines.pop() ?? '';
			for (const line of lines.filter((text) => text.startsWith('data:')))
				this.onChange(JSON.parse(line.slice('data:'.length)));
			if (this.flood.events > FLOOD_EVENTS)
				return RETRY_MS;
		}
	}

	/** @param {boolean} live */
	setLive(live) {
		this.live = live;
		this.listener.say(live ? 'Changes appear as they happen.'
			: `The list is read again every ${UNWATCHED_MS / 1000} seconds.`);
	}

	/** @param {{ events?: unknown[] }} change  without events it is a failure, and the stream ends */
	onChange({ events }) {
		if (!events)
			return;
		/* The list may be older than the beginning of the stream. */
		if (!this.live || events.length > 0)
			void this.outdate();
		if (!this.live)
			this.setLive(true);
		if (performance.now() - this.flood.since > FLOOD_MS)
			this.flood = { since: performance.now(), events: 0 };
		this.flood.events += events.length;
	}

	async outdate() {
		this.outdated = true;
		if (this.reading)
			return;
		this.reading = true;
		while (this.outdated && !this.ended) {
			this.outdated = false;
			await this.listener.reread();
			await new Promise((done) => { setTimeout(done, REREAD_MS); });
		}
		this.reading = false;
	}

	end() {
		this.ended = true;
		this.stream.abort();
		clearTimeout(this.retry);
		clearInterval(this.poll);
	}
}

/** @type {{ prefix: Uint8Array, listener: Listener } | null} */
let followed = null;
/** @type {Follower | null} */
let follower = null;

function restartFollower() {
	follower?.end();
	follower = followed && !document.hidden ? new Follower(followed.prefix, followed.listener) : null;
}

/**
 * @param {Uint8Array | null} prefix  null: nothing is followed any more
 * @param {Listener} listener
 */
export function follow(prefix, listener) {
	if (String(prefix) === String(followed && followed.prefix))
		return;
	followed = prefix && { prefix, listener };
	listener.say('');
	restartFollower();
}

/** The list has to be read again for another reason than a write. */
export function outdateList() {
	void follower?.outdate();
}

document.addEventListener('visibilitychange', () => {
	restartFollower();
	outdateList();
});
