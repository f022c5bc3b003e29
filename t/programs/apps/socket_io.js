// socket.io with a server at each node: URL URL URL.
const { Server } = require('socket.io'), { io } = require('socket.io-client'), Redis = require('ioredis');
const { createAdapter } = require('@socket.io/redis-adapter');
const once = (emitter, name) => new Promise(go => emitter.once(name, go));
(async () => {
	const servers = [], clients = [];
	for (const url of process.argv.slice(2)) {
		const http = require('http').createServer().listen(0, '127.0.0.1'), pub = new Redis(url);
		await once(http, 'listening');
		const sub = pub.duplicate();
		await once(sub, 'ready');
		const server = new Server(http, { adapter: createAdapter(pub, sub, { requestsTimeout: 50000 }) });
		server.on('connection', s => s.join('room')).on('name', answer => answer(url));
		await sub.ping();
		const client = io(`http://127.0.0.1:${http.address().port}`, { transports: ['websocket'] });
		await once(client, 'connect');
		servers.push(server);
		clients.push(client);
	}
	for (const server of servers) {
		const heard = Promise.all(clients.map(c => once(c, 'news')));
		server.to('room').emit('news', 'hello');
		console.log((await heard).join(), (await server.fetchSockets()).length,
			(await server.serverSideEmitWithAck('name')).length);
	}
	process.exit(0);
})().catch(e => { console.log(e); process.exit(1); });
