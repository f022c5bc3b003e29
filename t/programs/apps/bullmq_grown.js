// BullMQ cleans up a grown queue while its workers run: URL JOBS. Old jobs are copies of one that BullMQ has made.
const { setTimeout: sleep } = require('timers/promises');
const { Queue, Worker } = require('bullmq'), Redis = require('ioredis');
const url = process.argv[2], jobs = Number(process.argv[3]), options = { connection: { url } };
// A long name tests CLIENT LIST. With very many jobs it makes Lua slow (doc/known-problems.md).
const name = jobs > 100000 ? 'mail' : 'a-queue-with-a-long-name-4f1c7a52-9d0e-4b6a-8c35-7e2d91b0a6f4';
const queue = new Queue(name, options), redis = new Redis(url), faults = [];
let copies = 0, isFeeding = true;

const COPY = `
local fields, score = redis.call('HGETALL', ARGV[1] .. ARGV[2]), redis.call('ZSCORE', KEYS[1], ARGV[2])
for i = ARGV[3], ARGV[3] + 99 do
	redis.call('HSET', ARGV[1] .. 'old' .. i, unpack(fields))
	if score then redis.call('ZADD', KEYS[1], score, 'old' .. i) else redis.call('LPUSH', KEYS[2], 'old' .. i) end
end`;

async function grow(job) {
	const keys = [queue.toKey('completed'), queue.toKey('wait')], batches = redis.pipeline();
	for (const end = copies + jobs; copies < end; copies += 100)
		batches.eval(COPY, 2, ...keys, queue.toKey(''), job.id, copies);
	faults.push(...(await batches.exec()).map(([error]) => error).filter(Boolean));
}

async function completed(opts) {
	const job = await queue.add('mail', { to: 'ada@example.com' }, opts);
	while (faults.length === 0 && !await job.isCompleted())
		await sleep(20);
	return job;
}

async function step(what, action) {
	const began = Date.now();
	await action();
	console.error(`${what} took ${Date.now() - began} ms`);
	const left = await redis.exists(queue.toKey(`old${copies - jobs / 2}`));
	console.log(`${what}: ${left ? 'old jobs are left' : 'done'}`);
}

async function feed() {
	for (; isFeeding; await sleep(20))
		await queue.add('steady', {});
}

async function main() {
	const workers = [1, 2].map(() => new Worker(name, () => sleep(50), { ...options, concurrency: 5 })
		.on('failed', (job, error) => faults.push(error)).on('error', error => faults.push(error))
		.on('stalled', id => faults.push(`job ${id} has stalled`)));
	const feeding = feed();
	await grow(await completed());
	console.log(`${await queue.getWorkersCount() >= 2 ? 'both' : 'not all'} workers are listed`);
	await step('removeOnComplete', () => completed({ removeOnComplete: 1000 }));
	await grow(await completed());
	await step('clean', () => queue.clean(0, 0, 'completed'));
	await Promise.all(workers.map(worker => worker.pause()));
	await grow(await queue.add('mail', {}));
	workers.forEach(worker => worker.resume());
	await step('drain', () => queue.drain());
	await grow(await completed());
	isFeeding = false;
	await feeding;
	while (await queue.getJobCountByTypes('active', 'waiting') > 0)
		await sleep(20);
	console.log(`${await queue.getFailedCount()} failed`);
	await step('obliterate', () => queue.obliterate({ count: 2 * jobs }));
	faults.forEach(fault => console.log(`${fault}`));
}

main().then(() => process.exit(0));
