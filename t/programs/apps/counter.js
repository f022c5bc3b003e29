// Numbers its writes with ioredis, beside a blocked worker. t/Kvd/Counters.pm describes what it reads and prints.
const Redis = require('ioredis'), { setTimeout: sleep } = require('timers/promises');
const app = JSON.parse(process.env.COUNTER);
const options = app.options ? require(app.options) : {};
const connect = (target, key) =>
	new Redis(target, options).on('error', () => {}).on('close', () => console.log(`closed ${key}`));

const writes = [
	(redis, key) => redis.incr(key),
	(redis, key) => redis.eval('return redis.call("INCR", KEYS[1])', 1, key),
	...['multi', 'pipeline'].map(kind => async (redis, key) => {
		const [[error, number], [, read]] = await redis[kind]().incr(key).get(key).exec();
		if (error)
			throw error;
		return read === undefined || Number(read) === number ? number : -1;
	}),
];

async function count(redis, key) {
	for (let call = 0, last = app.from?.[key] ?? 0, doubts = 0; call < 1e7; call++) {
		try {
			const number = await writes[call % writes.length](redis, key);
			if (number <= last || number > last + 1 + doubts)
				console.log(`wrong ${key} ${number} after ${last}`);
			[last, doubts] = [number, Math.max(0, doubts - (number - last - 1))];
			if (call % 5 === 0)
				console.log(`ok ${key} ${number}`);
		} catch (error) {
			console.log(`error ${key} ${error}`);
			doubts++;
		}
		await sleep(1000 * app.every);
	}
}

async function work(redis, key) {
	for (let call = 0; call < 1e6; call++)
		await redis.brpop(`${key}:none`, 5)
			.catch(error => { console.log(`error ${key} ${error}`); return sleep(100); });
}

// A subscriber sends nothing by itself, so only a PING lets a timeout notice a silent server.
async function listen(subscriber, publisher, key) {
	let sent = 0, heard = 0;
	subscriber.on('message', (channel, text) => {
		if (Number(text) !== heard + 1)
			console.log(`wrong ${key} ${text} after ${heard}`);
		heard = Number(text);
		console.log(`ok ${key} ${heard}`);
	});
	// While ioredis logs in, it lets a PUBLISH overtake those that it has queued before it was connected.
	await Promise.all([subscriber.subscribe(key), publisher.get(key)]);
	setInterval(() => publisher.publish(key, ++sent).catch(error => console.log(`error ${key} ${error}`)), 200);
	if (options.socketTimeout)
		setInterval(() => subscriber.ping().catch(() => {}), 1000);
}

for (const [key, target] of Object.entries(app.targets)) {
	if (key.endsWith('subscriber')) {
		listen(connect(target, key), connect(target, key), key);
	} else {
		count(connect(target, key), key);
		work(connect(target, key), key);
	}
}
