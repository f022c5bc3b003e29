// bullmq.js PORT QUEUE JOBS SECONDS [CA USER PASSWORD] - the client of the rows of BullMQ in the benchmarks.
// With the last three it uses TLS and a login.
// It keeps JOBS jobs under way: each one that a worker completes is followed by a new one. It prints the jobs a second,
// and the number of all jobs. The rate leaves out a first stretch of half the time, in which Node.js compiles.
const { readFileSync } = require('fs');
const { setTimeout: sleep } = require('timers/promises');
const { Queue, Worker } = require('bullmq');
const [port, name, jobs, seconds, ca, username, password] = process.argv.slice(2);
const tls = ca && { ca: readFileSync(ca), servername: 'localhost' };
const connection = { host: '127.0.0.1', port: +port, username, password, tls };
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
