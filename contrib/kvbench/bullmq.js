// bullmq.js PORT QUEUE JOBS SECONDS - the client of the row "bullmq" of bench_peers and bench_writes.
// It keeps JOBS jobs under way: each one that a worker completes is followed by a new one. It prints the jobs a second,
// and the number of all jobs. The rate leaves out a first stretch of half the time, in which Node.js compiles.
const { setTimeout: sleep } = require('timers/promises');
const { Queue, Worker } = require('bullmq');
const [port, name, jobs, seconds] = process.argv.slice(2);
const connection = { host: '127.0.0.1', port: +port };
let completed = 0;

function fail(error) {
	console.error(error);
	process.exit(1);
}

async function main() {
	const queue = new Queue(name, { connection }).on('error', fail);
	const add = () => queue.add('job', 'x'.repeat(100), { removeOnComplete: true }).catch(fail);
	const worker = new Worker(name, async () => {}, { connection, concurrency: +jobs }).on('error', fail);
	worker.on('completed', () => {
		completed++;
		add();
	});
	await worker.waitUntilReady();
	await Promise.all(Array.from({ length: +jobs }, add));
	while (completed < 2 * jobs)
		await sleep(10);
	await sleep(500 * seconds);
	const before = completed, start = performance.now();
	await sleep(1000 * seconds);
	console.log(1000 * (completed - before) / (performance.now() - start), completed);
	process.exit(0);
}

main().catch(fail);
