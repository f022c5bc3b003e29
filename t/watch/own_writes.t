#!/usr/bin/perl
#
# own_writes.t - a client with a client-side cache reads its own write.
#
# Why so: libraries drop a cached key only when its invalidation comes. So that has to be in the same packet as the
# answer to the client's own write. Each case reads the answers, and then looks at what has come without reading again.
# Redis is the control. node-redis then does the same through its real cache.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

# Two packets may be received as one by luck, but not so many times.
use constant ROUNDS => 5;

my $SET_UNNAMED = q{"return redis.call('SET', ARGV[1], 'new')"};

# [ what prepares K, the read that caches it, the pipeline that changes it ]. K2 is a key beside K.
my @CASES = (
	(map { [ 'SET K 1', 'GET K', $_ ] } 'SET K 2', 'INCR K', 'APPEND K 2', 'DEL K', 'EXPIRE K 1000', 'GETDEL K',
		'MSET K2 1 K 2', 'RENAME K K2', 'SET K2 2 ; COPY K2 K REPLACE', 'MULTI ; SET K 2 ; GET K2 ; EXEC',
		'MULTI ; SET K 2 ; CLIENT ID ; EXEC', 'WATCH K ; MULTI ; INCR K ; EXEC', 'SET K 2 ; SET K2 2 ; INCR K2',
		'SET K 2 ; GET K2', 'SET K 2 ; ECHO x', 'SET K 2 ; DBSIZE', 'GET K ; SET K 2', 'FLUSHDB', 'FLUSHALL',
		'CLIENT REPLY SKIP ; SET K 2 ; ECHO x', 'CLIENT REPLY OFF ; SET K 2 ; CLIENT REPLY ON'),
	(map { [ 'SET K 1', 'GET K', $_ ] } has_lua()
		? (q{EVAL "return redis.call('INCR', KEYS[1])" 1 K}, "EVAL $SET_UNNAMED 1 K2 K") : ()),
	[ 'DEL K', 'GET K', 'SETNX K 1' ],
	[ 'HSET K f 1', 'HGETALL K', 'HSET K f 2' ],
	[ 'RPUSH K a b', 'LLEN K', 'BLPOP K 0' ],
	[ 'RPUSH K2 a', 'LLEN K', 'SORT K2 ALPHA STORE K' ],
);
my %MODE = (default => '', bcast => 'BCAST PREFIX K', optin => 'OPTIN');

sub requests
{
	my ($text, $key) = @_;
	my %name = (K => "$key:k", K2 => "$key:other");
	return map { [ map { $name{$_} // $_ } Kvd::Redis::words($_) ] } split / ; /, $text;
}

sub send_text
{
	my ($c, $text, $key) = @_;
	$c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } requests($text, $key));
	return;
}

# Returns the invalidations that have come with the answers.
sub exchange
{
	my ($c, $text, $key) = @_;
	my $left = $text =~ /REPLY/ ? 1 : requests($text, $key);
	my @pushes;
	send_text($c, $text, $key);
	while ($left > 0 || $c->{in} ne '') {
		my $bytes = $c->answer;
		die "$text: $bytes" if $bytes =~ /\A-/;
		$bytes =~ /\A>/ ? push @pushes, Kvd::Redis::as_line($bytes) : $left--;
	}
	return @pushes;
}

sub tracker
{
	my ($port, $options, $key) = @_;
	my $c = Kvd::Redis->new($port);
	exchange($c, "HELLO 3 ; CLIENT TRACKING ON $options", $key);
	return $c;
}

sub check_cases
{
	my ($where, $port, $key) = @_;
	for my $mode (sort keys %MODE) {
		my $c = tracker($port, $MODE{$mode}, $key);
		my $caching = $mode eq 'optin' ? 'CLIENT CACHING YES ; ' : '';
		my @late;
		for my $case (@CASES) {
			my ($prepare, $read, $write) = @$case;
			for (1 .. ($mode eq 'default' ? ROUNDS : 1)) {
				# A write of a key that is not tracked might be reported after the read, and so end its tracking.
				exchange($c, "${caching}EXISTS K K2 ; $_", $key) for 'DEL K K2', $prepare;
				exchange($c, "$caching$read", $key);
				my @pushes = exchange($c, $write, $key);
				my $of_all = $write =~ /FLUSH|EVAL/ ? 'invalidate null' : '';
				push @late, "$write: (@pushes)" if !grep { $_ eq "invalidate $key:k" || $_ eq $of_all } @pushes;
			}
		}
		is_deeply(\@late, [], "$where, $mode: the invalidation comes with the answer");
	}
	return;
}

sub check_details
{
	my ($where, $port, $key, %o) = @_;
	my $c = tracker($port, '', $key);
	exchange($c, 'EXISTS K K2 ; DEL K K2 ; GET K ; SET K 1 ; GET K', $key);
	is_deeply([ exchange($c, 'SETNX K 2 ; SET K2 1', $key), $c->pending ], [], "$where: no change, no invalidation");
	send_text($c, 'SET K 2 ; GET K ; SET K 3', $key);
	is_deeply([ $c->lines(5), $c->pending ], [ 'OK', "invalidate $key:k", 2, 'OK', "invalidate $key:k" ],
		'... a read between two writes is tracked again');

	exchange($c, 'GET K', $key);
	send_text($c, 'SET K 4 ; BLPOP K2:none 0', $key);
	is_deeply([ $c->lines(2) ], [ 'OK', "invalidate $key:k" ], '... a command that blocks withholds nothing');

	$c = tracker($port, '', $key);
	exchange($c, 'GET K', $key);
	send_text($c, join(' ; ', ('INCR K') x 1000), $key);
	my @came = $c->lines(1001);
	is_deeply([ grep {/\A\d/} @came ], [ 5 .. 1004 ], '... a long pipeline runs once');
	ok((grep {/invalidate/} @came[ 0 .. 300 ]), '... and its invalidation follows the first answer closely');

	my $listener = Kvd::Redis->new($port);
	my $id = $listener->call(qw(CLIENT ID));
	$listener->call(qw(SUBSCRIBE __redis__:invalidate));
	$c = Kvd::Redis->new($port);
	$c->call(qw(CLIENT TRACKING ON REDIRECT), $id);
	my @got = map { exchange($c, $_, $key) for 'GET K', 'INCR K'; scalar(my @p = $listener->pending) } 1 .. ROUNDS;
	is_deeply(\@got, [ (1) x ROUNDS ], '... the target of REDIRECT has it before the answer to its next PING');

	return if $o{other_shard};
	$c = tracker($port, 'NOLOOP', $key);
	is_deeply([ (map { exchange($c, $_, $key) } 'GET K', 'INCR K'), $c->pending ], [], '... NOLOOP gets none');
	return;
}

my @node = node_with('redis');
my $PROGRAM = <<'END';
const [url, key] = process.argv.slice(1);
(async () => {
	const c = await require('redis').createClient({ url, RESP: 3, clientSideCache: { ttl: 0 } }).connect();
	let stale = 0;
	await c.get(key);
	for (let i = 0; i < 60; i++) {
		if (i % 3 == 0)
			await c.set(key, `${i}`);
		else if (i % 3 == 1)
			await c.multi().set(key, `${i}`).exec();
		else
			await Promise.race([c.set(key, `${i}`), c.dbSize()]);
		stale += (await c.get(key) != i) + (await c.get(key) != i);
	}
	console.log(`${stale} stale, ${c.clientSideCache.stats().hitCount} from the cache`);
	await c.close();
})();
END

sub check_library
{
	my ($where, $port, $key, $production) = @_;
	SKIP: {
		skip 'node-redis is not installed', 1 if !@node;
		my $r = run_command($production ? $production->under : (), @node, '-e', $PROGRAM,
			$production ? $production->redis_url($port) : "redis://127.0.0.1:$port", "$key:node");
		is($r->{out}, "0 stale, 60 from the cache\n", "$where: node-redis reads its own writes") or diag $r->{err};
	}
	return;
}

sub check
{
	my ($where, $port, $key, %o) = @_;
	check_cases($where, $port, $key);
	check_details($where, $port, $key, %o);
	check_library($where, $port, $key, $o{production});
	return;
}

SKIP: {
	my $port = start_redis() or skip 'redis-server 7.0 is not installed', 1;
	check('Redis', $port, 'a');
}

for my $pool (1, 0) {
	my $node = Kvd::Test->new("pool$pool")->init(pool_backends => $pool)->start;
	wait_for_channels($node);
	check("pool_backends = $pool", $node->port, 'a');
	is($node->kvctl(qw(limit set c: --cache 10MB --no-sync))->{code}, 0, 'a cache whose SETs are answered early');
	check_cases('... in that cache', $node->port, 'c');
	is($node->stop, 0, 'stop');
}

{
	local $ENV{KVD_TEST_PATHS} = 'strict yield wake refuse budget seed=1';
	my $shards = Kvd::Shards->new(2, redis_clients => 'plain')->start;
	wait_for_channels($shards->nodes);
	check("hashed shard $_, on rare ways", $shards->node($_)->port, '{y}', other_shard => 1) for $shards->names;
	$_->stop for $shards->nodes;
}

my $cluster = Kvd::Cluster->new(nodes => 2, letter => 'u', proxy => 0, settings => { pool_backends => 0 })->start;
wait_for_channels($cluster->followers);
check('a follower without a pool', ($cluster->followers)[0]->port, 'a');
$cluster->stop_node($_) for $cluster->running;

sub add_shard
{
	my ($name, $from, $to, @settings) = @_;
	my $port = keep_port();
	my $node = Kvd::Test->new($name)->init(port => $port, $cluster->admit($port), @settings)->start;
	$cluster->administer(qw(shard add), $name, "127.0.0.1:$port");
	$cluster->administer(qw(shard move), $name, $from, $to);
	Kvd::Shards::wait_moves($cluster->leader);
	return $node;
}

SKIP: {
	skip 'the production set-up needs Linux and TLS', 1 if $^O ne 'linux' || defined Kvd::Tls::tls_missing();
	$cluster = Kvd::Production->new(election => 5000)->start;
	my ($follower) = $cluster->followers;
	wait_for_channels($follower);
	check('the leader', $cluster->leader->port, 'a', production => $cluster);
	check('a follower', $follower->port, 'a', production => $cluster);

	my $c = tracker($follower->port, '', 'a');
	exchange($c, 'GET K', 'a');
	my $replay = Kvd::Shards::hold($follower, 'replay');
	is_deeply([ exchange($c, 'SET K2 1', 'a') ], [], 'a write of a key that is not cached waits for no follower');
	is_deeply([ exchange($c, 'SET K 1', 'a') ], ['invalidate null'], 'a follower that is stuck invalidates everything');
	kill 'CONT', $replay;

	my ($second, $third) = (add_shard(qw(s2 m n)), add_shard(qw(s3 x y), pool_backends => 0));
	Kvd::Shards::wait_same_map($cluster->leader, $follower, $second, $third);
	check('a follower, its own shard', $follower->port, 'a', production => $cluster);
	check($_->[0], $_->[1]->port, $_->[2], production => $cluster, other_shard => 1)
		for [ 'a follower, another shard', $follower, 'm' ], [ 'a shard without a pool, another shard', $third, 'm' ],
		[ 'another shard that has no pool', $second, 'x' ];
	$_->stop for $second, $third;
	$cluster->stop_node($_) for $cluster->running;
}
done_testing;
