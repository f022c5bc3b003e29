// rate-limiter-flexible: URL URL URL.
const Redis = require('ioredis'), { RateLimiterRedis } = require('rate-limiter-flexible');
const limiters = process.argv.slice(2).map(url =>
	new RateLimiterRedis({ storeClient: new Redis(url), points: 25, duration: 3600 }));

// A refusal is no Error.
const allowed = promise => promise.then(() => true, refusal => refusal instanceof Error && Promise.reject(refusal));

(async () => {
	const tries = await Promise.all(Array.from({ length: 60 }, (_, i) => allowed(limiters[i % 3].consume('user'))));
	console.log(`${tries.filter(Boolean).length} of ${tries.length}`);
	await limiters[0].block('other', 100);
	console.log('blocked:', !await allowed(limiters[1].consume('other')));
	await limiters[2].delete('user');
	console.log(`after delete: ${(await limiters[0].consume('user')).remainingPoints} left`);
	process.exit(0);
})();
