// The programs of Node.js that keep running: FUNCTION. t/Kvd/Steady.pm describes what they read and print.
const assert = require('assert'), fs = require('fs'), { setTimeout: sleep } = require('timers/promises');
const { createHash, randomBytes } = require('crypto');
const app = JSON.parse(process.env.STEADY), { name, password, url } = app;
const sentinels = app.sentinels.map(port => ({ host: '127.0.0.1', port }));
const say = text => fs.appendFileSync(app.report, `${text}\n`);

async function repeat(call) {
	for (let number = 1; number < 100000; number++) {
		if (fs.existsSync(app.pause))
			say(`paused ${number}`);
		else
			await call(number).then(() => say(`ok ${number}`), error => say(`error ${error}`));
		await sleep(1000 * (app.every ?? 0.3));
	}
}

// BullMQ demands `patient`. Without it, socket.io exits after 20 attempts to connect, whatever the server is.
const patient = { maxRetriesPerRequest: null };
const log = error => console.error(String(error));

function ioredis(options = {}) {
	const Redis = require('ioredis');
	const bySentinel = { sentinels, name: 'mymaster', username: name, password, tls: {}, sentinelUsername: name,
		sentinelPassword: password, sentinelTLS: {}, enableTLSForSentinelMode: true };
	return new Redis(sentinels.length ? bySentinel : url, options).on('error', log);
}

function nodeRedis() {
	const redis = require('redis'), login = { username: name, password, socket: { tls: true } };
	const client = !sentinels.length ? redis.createClient({ url }) : redis.createSentinel({ name: 'mymaster',
		sentinelRootNodes: sentinels, nodeClientOptions: login, sentinelClientOptions: login });
	return client.on('error', log).connect();
}

async function useItems(write, read) {
	const itemsOf = number =>
		Array.from({ length: app.items / app.stride }, (_, i) => i * app.stride + number % app.stride);
	const store = items => write(items.map(item => ({ item, text: randomBytes(app.item_bytes / 2).toString('hex') })));
	for (let number = 0; number < app.stride; number++)
		await store(itemsOf(number));
	repeat(async number => {
		assert.deepEqual((await read(itemsOf(number))).map(value => value.item), itemsOf(number));
		await store(itemsOf(number));
	});
}

const programs = {
	keyv_cache() {
		const { Keyv } = require('keyv'), KeyvRedis = require('@keyv/redis').default;
		const keyv = new Keyv(new KeyvRedis(url, { throwOnErrors: true })).on('error', error => say(`error ${error}`));
		useItems(values => keyv.setMany(values.map(value => ({ key: `user:${value.item}`, value, ttl: 9e6 }))),
			items => keyv.getMany(items.map(item => `user:${item}`)));
	},

	async session_store() {
		const { RedisStore } = require('../apps/connect_redis'), store = new RedisStore({ client: await nodeRedis() });
		const idOf = item => createHash('sha1').update(String(item)).digest('base64url');
		useItems(values => Promise.all(values.map(value => store.set(idOf(value.item), value))),
			items => Promise.all(items.map(item => store.get(idOf(item)))));
	},

	bullmq_worker() {
		const { Worker } = require('bullmq'), options = { connection: ioredis(patient), name: process.env.STEADY_HOST };
		const worker = new Worker(name, async job => say(`done ${job.data}`), options).on('error', log);
		worker.concurrency = app.concurrency ?? 1;
		process.on('SIGTERM', () => worker.close().then(() => process.exit()));
	},

	bullmq() {
		const { Queue } = require('bullmq');
		const queue = new Queue(name, { connection: ioredis() }).on('error', log);
		repeat(number => queue.add('job', number));
	},

	// A message is lost while its subscriber connects again, so a call counts when the other server has heard it.
	socketio() {
		const { Server } = require('socket.io'), { createAdapter } = require('@socket.io/redis-adapter');
		const server = () => new Server({ adapter: createAdapter(ioredis(patient), ioredis(patient), { key: name }) });
		const sender = server();
		let number = 0;
		server().on('news', heard => say(`ok ${heard}`));
		setInterval(() => sender.serverSideEmit('news', ++number), 300);
	},

	limiter() {
		const { RateLimiterRedis } = require('rate-limiter-flexible');
		const limiter = new RateLimiterRedis({ storeClient: ioredis(), points: 100, duration: 1 });
		repeat(() => limiter.consume(name));
	},

	async sessions() {
		const { RedisStore } = require('../apps/connect_redis'), store = new RedisStore({ client: await nodeRedis() });
		repeat(async visits => {
			await store.set(name, { visits });
			assert.equal((await store.get(name)).visits, visits);
		});
	},

	redlock() {
		const Redlock = require('redlock');
		const redlock = new Redlock([ioredis()], { retryCount: 0 }).on('clientError', log);
		repeat(async number => (await redlock.lock(`${name}:${number}`, 600000)).unlock());
	},
};

programs[process.argv[2]]();
