// redlock, with the cluster as its one server: URL URL URL.
const Redis = require('ioredis'), Redlock = require('redlock');
const clients = process.argv.slice(2).map(url => new Redis(url));

async function count(client) {
	const redlock = new Redlock([client], { retryCount: 10000, retryDelay: 5, retryJitter: 5 });
	for (let i = 0; i < 10; i++) {
		const lock = await redlock.lock('lock', 100000);
		await client.set('count', +await client.get('count') + 1);
		await lock.unlock();
	}
}

(async () => {
	await Promise.all(clients.map(count));
	console.log(await clients[0].get('count'));
	const [, first, second] = clients.map(client => new Redlock([client], { retryCount: 0 }));
	const attempt = () => second.lock('b', 100000).then(() => 'free again', () => 'refused while held');
	const lock = await (await first.lock(['a', 'b'], 100000)).extend(200000);
	console.log(await attempt());
	await lock.unlock();
	console.log(await attempt());
	process.exit(0);
})();
