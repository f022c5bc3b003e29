#!/usr/bin/perl
#
# cluster.t - scripts are atomic and run once, their texts outlast a leader, and with shards they keep to one shard.
#
# Why so: a script runs ahead of the commit, and again after a conflict. A follower sends a request again after some
# errors, which a script can imitate. A pipeline cannot mend a NOSCRIPT, so every node must know every text.
#
use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;

plan skip_all => 'kvd was built without Lua' if !has_lua();
sub client { return Kvd::Redis->new($_[0]->port) }
sub library { return "#!lua name=lib\nredis.register_function('f', function() return $_[0] end)" }

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 3000)->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $c = client($follower);

say_why('24 clients move amounts between four keys, during plain writes of one that the script reads');
my $move = <<'END';
redis.call('get', 'plain')
for i = 1, 2 do redis.call('set', KEYS[i], (redis.call('get', KEYS[i]) or 0) + (i == 1 and -1 or 1)) end
local sum = 0
for _, v in ipairs(redis.call('mget', 'a', 'b', 'c', 'd')) do sum = sum + (v or 0) end
return {sum, redis.call('incr', 'moves')}
END
my @clients = map { client($_) } (($leader, $follower) x 12);
for my $i (0 .. $#clients) {
	my @keys = (qw(a b c d a))[ $i % 4, $i % 4 + 1 ];
	my $round = Kvd::Redis::encoded('EVAL', $move, 2, @keys) . Kvd::Redis::encoded(qw(SET plain 1)) x ($i % 3 == 0);
	$clients[$i]->send_bytes($round x 20);
}
my @answers = grep { $_ ne 'OK' } map { $clients[$_]->lines($_ % 3 == 0 ? 40 : 20) } 0 .. $#clients;
is_deeply([ sort @answers ], [ sort map {"0 $_"} 1 .. 480 ], 'each run sees a sum of 0, and gets a number of its own');

say_why('a slow script reads eight lists that others keep writing');
my $push = 'my $c = Kvd::Redis->new(shift); $c->call("LPUSH", "list" . $_ % 8, 1) for 1 .. 1e6';
my @writers = map { start_command({}, $^X, "-I$FindBin::Bin/..", '-MKvd::Redis', '-e', $push, $leader->port) } 1 .. 3;
poll_until(sub { $c->call('EXISTS', map {"list$_"} 0 .. 7) == 8 });
my $slow = 'for i = 0, 7 do redis.call("llen", "list" .. i) end for i = 1, 2e6 do end return redis.call("incr", "n")';
is(join(' ', map { $c->call('EVAL', $slow, 0) } 1 .. 5), '1 2 3 4 5', 'it gets through');
kill 'KILL', @writers;
waitpid $_, 0 for @writers;

for my $code ('MOVED 1 127.0.0.1:1', 'READONLY x', 'MASTERDOWN x', 'TRYAGAIN x', 'LOADING x') {
	is($c->call('EVAL', 'redis.call("incr", "once") return redis.error_reply(ARGV[1])', 0, $code), "ERR $code",
		"a script's own $code");
}
is($c->call(qw(GET once)), 5, '... does not make it run again');
is($c->call('EVAL', 'return redis.error_reply("TRYAGAIN x")', 0), 'TRYAGAIN x', 'without a write it may ask for that');

my $listener = client($leader);
$listener->call(qw(SUBSCRIBE news));
$c->call('EVAL', 'redis.call("publish", "news", ARGV[1])', 0, 'hello');
is_deeply([ $listener->lines(1) ], ['message news hello'], 'a script publishes');

say_why('more texts than a backend keeps, and than one transaction deletes');
my @texts = map {"return $_"} 1 .. 5000;
for (my $at = 0; $at < @texts; $at += 1000) {
	client($leader)->ask(['MULTI'], (map { [ qw(SCRIPT LOAD), $_ ] } @texts[ $at .. $at + 999 ]), ['EXEC']);
}
is_deeply([ $c->ask(map { [ 'EVALSHA', sha1_hex($_), 0 ] } (@texts[ 0 .. 299 ]) x 2) ],
	[ (map {":$_\r\n"} 1 .. 300) x 2 ], 'each digest runs its own text');
is($c->call(qw(SCRIPT FLUSH)), 'OK', 'SCRIPT FLUSH');
is(scalar(grep {$_} @{ $c->call(qw(SCRIPT EXISTS), map { sha1_hex($_) } @texts) }), 0, '... deletes all');

say_why('another leader');
my $spelled = "return  redis.call('incrby', KEYS[1], ARGV[1])";
client($leader)->ask([ qw(SCRIPT LOAD), 'return "loaded"' ], [ 'EVAL', 'return "sent"', 0 ],
	[ qw(SCRIPT LOAD), $spelled ], [ qw(FUNCTION LOAD), library('"function"') ], ['FLUSHALL']);
$cluster->kill9($leader);
$cluster->wait_leader;
is_deeply([ map { value_of($_) } client($follower)->ask((map { [ 'EVALSHA', sha1_hex(qq(return "$_")), 0 ] }
	qw(loaded sent)), [ 'EVALSHA', sha1_hex($spelled), qw(1 n 5) ], [qw(FCALL f 0)]) ], [qw(loaded sent 5 function)],
	'it knows all texts');
$cluster->stop_node($_) for $cluster->running;

say_why('two shards with hashed keys');
my $shards = Kvd::Shards->new(2)->start;
wait_for_channels($shards->nodes);
my ($here, $near, $far) = map { $shards->key_of($_) } qw(a a b);
my ($at_a, $at_b) = map { client($shards->node($_)) } qw(a b);
my $set = 'for _, key in ipairs(ARGV) do redis.pcall("set", key, 1) end return #ARGV';
is($at_a->call(qw(SCRIPT LOAD), $set), sha1_hex($set), 'SCRIPT LOAD');
is($at_a->call('EVALSHA', sha1_hex($set), 1, $far, $far, "{$far}x"), 2, '... has reached the other shard');
like($at_a->call('EVAL', $set, 1, $here, $here, $_), qr/\ACROSSSLOT/, 'a second slot is refused') for $near, $far;
like($at_a->call('EVAL', $set, 1, $here, $near), qr/\ACROSSSLOT/, '... also if the named key is not used');
for my $kind (qw(cluster plain)) {
	$shards->node('a')->kvctl(qw(config set redis_clients), $kind);
	poll_until(sub { @{ $at_a->call(qw(CLUSTER SLOTS)) } == ($kind eq 'plain' ? 1 : 2) }, 60, "redis_clients = $kind");
	like($at_a->call('EVAL', $set, 0, $far), qr/\AERR the script uses a key of another shard/,
		'so is a far key that a cluster client has not named') if $kind eq 'cluster';
}
is($at_a->call('EXISTS', $_), 0, '... and nothing is written') for $here, $near;

is($_->call(qw(FUNCTION LOAD), library(1)), 'lib', 'each shard may be given the same library') for $at_a, $at_b;
like($at_b->call(qw(FUNCTION LOAD), library(2)), qr/already exists/, '... but no other of that name');
$at_a->ask(['MULTI'], [ qw(FUNCTION LOAD REPLACE), library(2) ], [qw(SCRIPT FLUSH)], ['EXEC']);
is_deeply([ $at_b->ask([qw(FCALL f 0)], [ qw(SCRIPT EXISTS), sha1_hex($set) ]) ], [ ":2\r\n", "*1\r\n:0\r\n" ],
	'changes in MULTI reach the other shard');
like($at_a->call('EVAL', "#!lua flags=no-cluster\nreturn 1", 0), qr/no-cluster/, 'the flag no-cluster');

$listener = client($shards->node('b'));
$listener->call(qw(SUBSCRIBE news));
$at_a->call('EVAL', 'for i = 1, 2 do redis.call("publish", "news", i) end', 0);
is_deeply([ $listener->lines(2) ], [ 'message news 1', 'message news 2' ], "a script's messages reach the other shard");
my $count = 'local n = redis.call("incr", KEYS[1]) if n % 100 == 50 then redis.call("publish", "news", n) end return n';
sub syncs { return $shards->node('a')->client->stats->{'latency.log_sync_count'} }
my $syncs = syncs();
is_deeply([ map { value_of($_) } $at_a->ask(([ 'EVAL', $count, 1, $here ]) x 200) ], [ 1 .. 200 ],
	'each script of a pipeline takes effect once');
cmp_ok(syncs() - $syncs, '<', 50, '... they share their syncs');
is_deeply([ $listener->lines(2) ], [ 'message news 50', 'message news 150' ], '... and their messages come once');
$shards->node('b')->kvctl(qw(config set script_timeout 10min));
$at_b->call(qw(FUNCTION LOAD), "#!lua name=endless\nredis.register_function('endless', function() while 1 do end end)");
for my $case ([ SCRIPT => 'EVAL', 'while 1 do end' ], [ FUNCTION => 'FCALL', 'endless' ]) {
	my ($kind, @command) = @$case;
	like($at_a->call($kind, 'KILL'), qr/\ANOTBUSY/, "$kind KILL finds nothing in any shard");
	$at_b->send_bytes(Kvd::Redis::encoded(@command, 1, $far));
	poll_until(sub { $at_a->call($kind, 'KILL') eq 'OK' }, 30, "$kind KILL to reach the other shard");
	like($at_b->answer, qr/\A-ERR Script killed by user with $kind KILL/, '... and ends what runs in another one');
}
$at_a->call(qw(FUNCTION DELETE endless));
is($shards->node('b')->stop, 0, 'that shard stops');
like($at_a->call(qw(SCRIPT KILL)), qr/\ACLUSTERDOWN .* shard b /, 'SCRIPT KILL does not call it idle');
like($at_a->call(qw(FUNCTION DELETE lib)), qr/\AERR outcome unknown: .* shard b/, 'a change says that it is not there');
$shards->node('b')->start;
poll_until(sub { $at_a->call(qw(FUNCTION DELETE lib)) eq 'OK' }, 30, 'the repeated change');
is_deeply(client($shards->node('b'))->call(qw(FUNCTION LIST)), [], '... and can be repeated');
is($_->stop, 0, 'stop') for $shards->nodes;
done_testing;
