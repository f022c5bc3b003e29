// Reads a key 200 times with a library's options for replicas. Arguments: the kind of client, and the nodes' URLs.
const [kind, ...urls] = process.argv.slice(2).map((word, i) => (i > 0 ? new URL(word) : word));
const nodes = urls.map((url) => ({ host: url.hostname, port: Number(url.port) }));
const login = { username: urls[0].username, password: decodeURIComponent(urls[0].password) };

function glide(name, readFrom) {
	return require('@valkey/valkey-glide')[name].createClient({
		addresses: nodes, credentials: login, useTLS: true, readFrom, clientAz: process.env.ZONE,
		requestTimeout: 60000, advancedConfiguration: { connectionTimeout: 60000 },
	});
}

const clients = {
	sentinel: () => new (require('ioredis'))({
		sentinels: nodes, name: 'mymaster', role: 'slave', ...login, tls: {}, enableTLSForSentinelMode: true,
		sentinelTLS: {}, sentinelUsername: login.username, sentinelPassword: login.password,
	}),
	cluster: () => new (require('ioredis').Cluster)(nodes, {
		scaleReads: 'slave', slotsRefreshTimeout: 60000, redisOptions: { ...login, tls: {} },
	}),
	'glide': () => glide('GlideClient', 'preferReplica'),
	'glide-zone': () => glide('GlideClient', 'AZAffinity'),
	'glide-cluster': () => glide('GlideClusterClient', 'preferReplica'),
	'glide-cluster-zone': () => glide('GlideClusterClient', 'AZAffinity'),
};

(async () => {
	const client = await clients[kind]();
	let right = 0;
	for (let i = 0; i < 200; i++) right += (await client.get('k')) === 'v';
	console.log(right);
	process.exit(0);
})();
