// BullMQ: ROLE URL. t/Kvd/Programs.pm describes the roles.
const fs = require('fs'), { setTimeout: sleep } = require('timers/promises');
const { FlowProducer, Queue, QueueEvents, Worker } = require('bullmq');
const [role, url] = process.argv.slice(2), dir = process.env.APP_DIR;
const options = { connection: { url } };
const order = [];

const jobs = {
	note: job => fs.appendFileSync(`${dir}/done`, `${job.data}\n`),
	add: job => job.data[0] + job.data[1],
	url: () => url,
	echo: job => job.data,
	children: async job => Object.values(await job.getChildrenValues()).sort().join(),
	order: job => order.push(job.data) && order.join(),
	failOnce: job => job.attemptsMade > 0 ? 'second try' : Promise.reject(new Error('first try')),
	fail: () => Promise.reject(new Error('for good')),
};

async function demo(queue) {
	const events = new QueueEvents('jobs', { ...options, lastEventId: '0' });
	const result = async job => (await job).waitUntilFinished(events, 60000);
	console.log(await result(queue.add('add', [1, 2])));
	console.log(await result(queue.add('echo', 'later', { delay: 200 })));
	console.log(await result(queue.add('failOnce', {}, { attempts: 2, backoff: 50 })));
	console.log('failed:', await result(queue.add('fail', {})).catch(error => error.message));

	const children = [[1, 2], [3, 4]].map(data => ({ name: 'add', queueName: 'jobs', data }));
	const flow = await new FlowProducer(options).add({ name: 'children', queueName: 'jobs', children });
	console.log('children:', await result(flow.job));

	await queue.pause();
	const added = await queue.addBulk([3, 1, 2].map(n => ({ name: 'order', data: n, opts: { priority: n } })));
	await queue.resume();
	console.log('priorities:', await result(added[0]));

	// CLIENT LIST shows the clients of one node.
	const connection = { url: await result(queue.add('url', {})) };
	const workers = await new Queue('jobs', { connection }).getWorkers();
	const counts = await queue.getJobCounts();
	console.log(`${workers.length} worker, ${counts.failed} failed, ${counts.waiting} waiting`);
}

async function produce(queue) {
	const first = +(process.env.APP_FIRST ?? 1);
	for (let number = first; number < first + 20000 && !fs.existsSync(`${dir}/stop`); number++) {
		await queue.add('note', number).then(() => fs.writeSync(1, `${number}\n`), console.error);
		await sleep(5);
	}
}

if (role === 'work') {
	// A job that was taken when the leader died is found after its lock has expired.
	const recovery = { lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 100, runRetryDelay: 200 };
	new Worker('jobs', async job => jobs[job.name](job), { ...options, ...recovery }).on('error', console.error);
} else {
	(role === 'demo' ? demo : produce)(new Queue('jobs', options)).then(() => process.exit(0));
}
