// bloomfilter-redis, with a filter of 2 MB, which is enough for a million names: URL NAMES.
// It adds the names, asks for some of them and for as many others, and prints a digest of the answers and the bits.
const BloomFilter = require('bloomfilter-redis'), Redis = require('ioredis'), crypto = require('crypto');
const client = new Redis(process.argv[2], { enableAutoPipelining: true });
const names = +process.argv[3], asked = Math.min(names, 50000), AT_ONCE = 100;
const filter = new BloomFilter({ redisSize: 2, hashesNum: 3, redisKey: 'names', redisClient: client });
const digest = crypto.createHash('sha256');

async function countTrue(n, call) {
	let count = 0;
	for (let first = 0; first < n; first += AT_ONCE) {
		const length = Math.min(AT_ONCE, n - first);
		const answers = await Promise.all(Array.from({ length }, (_, i) => call(first + i)));
		digest.update(answers.join());
		count += answers.filter(answer => answer === true).length;
	}
	return count;
}

(async () => {
	await filter.init();
	await countTrue(names, i => filter.add(`name ${i}`));
	const found = await countTrue(asked, i => filter.contains(`name ${Math.floor(i * names / asked)}`));
	const mistaken = await countTrue(asked, i => filter.contains(`other ${i}`));
	digest.update(await client.getBuffer('names'));
	console.log(`${asked - found} lost, ${mistaken} of ${asked} false, ${await client.bitcount('names')} bits,`,
		digest.digest('hex'));
	client.disconnect();
})();
