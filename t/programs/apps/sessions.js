// connect-redis, with a web server at each node: URL URL URL.
const { once } = require('events'), http = require('http');
const { RedisStore } = require('./connect_redis'), session = require('express-session'), redis = require('redis');

async function serve(url) {
	const store = new RedisStore({ client: await redis.createClient({ url }).connect() });
	const sessions = session({ store, secret: 'test', resave: false, saveUninitialized: false });
	const server = http.createServer((request, response) => sessions(request, response, () => {
		if (request.url === '/logout')
			request.session.destroy(() => response.end());
		else
			response.end(String(request.session.visits = (request.session.visits ?? 0) + 1));
	})).listen(0, '127.0.0.1');
	await once(server, 'listening');
	return { store, url: `http://127.0.0.1:${server.address().port}` };
}

let cookie = '';
async function visit(site, path = '/') {
	const response = await fetch(site.url + path, { headers: { cookie } });
	cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
	return response.text();
}

(async () => {
	const sites = await Promise.all(process.argv.slice(2).map(serve)), visits = [];
	for (const site of [...sites, ...sites])
		visits.push(await visit(site));
	console.log(visits.join(' '));
	console.log(`${await sites[1].store.length()} session`);
	await visit(sites[1], '/logout');
	console.log('after logout:', await visit(sites[2]));
	process.exit(0);
})();
