// Sends pipelines with ioredis or node-redis: LIBRARY PORT NAME GO SIZE...
// t/programs/repeated_pipelines.t describes the arguments.
const { existsSync } = require('fs'), { setTimeout: sleep } = require('timers/promises');
const [library, port, name, go, ...sizes] = process.argv.slice(2);
const url = `redis://127.0.0.1:${port}`;
const reads = process.env.READ_FIRST ? [['get', process.env.READ_FIRST]] : [];

const libraries = {
	ioredis: {
		connect: () => new (require('ioredis'))(url).on('error', () => {}),
		send: (client, commands) => client.pipeline(commands).exec(),
	},
	redis: {
		connect: () => require('redis').createClient({ url }).on('error', () => {}).connect(),
		send: (client, commands) => Promise.allSettled(commands.map(command => client.sendCommand(command))),
	},
};

async function main({ connect, send }) {
	const clients = await Promise.all(sizes.map(connect));
	await Promise.all(clients.map(client => client.ping()));
	console.log('connected');
	while (!existsSync(go))
		await sleep(50);
	await Promise.allSettled(sizes.map((size, i) =>
		send(clients[i], reads.concat(Array.from({ length: Number(size) }, () => ['incr', `${name}:${size}`])))));
	process.exit(0);
}

main(libraries[library]);
