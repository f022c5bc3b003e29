#!/usr/bin/perl
#
# memory_bounds.t - command_memory and user_memory count answers, the keys of transactions, scripts and unsent replies.
#
# Why so: a few bytes of request can ask for hundreds of megabytes, in every protocol (rule P7).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Test;

use constant { COMMAND => qr/needs more than 8 MB of memory \(command_memory\)/, USER => qr/\(user_memory\)/ };

sub peak_mb
{
	my ($node, $client) = @_;
	my %kb = slurp('/proc/' . $node->backend_of($client) . '/status') =~ /^(VmHWM|RssShmem|RssFile):\s*(\d+)/mg;
	return int(($kb{VmHWM} - $kb{RssShmem} - $kb{RssFile}) / 1024);
}

my $cluster = Kvd::Cluster->new(nodes => 2, steady => 1, election => 2000, proxy => 0);
@{ $_->{settings} }{qw(command_memory user_memory client_timeout)} = qw(8MB 12MB 10min) for $cluster->nodes;
$cluster->start;
wait_for_etcd_api($cluster->nodes);
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my $c = Kvd::Redis->new($leader->port);
my $large = 'x' x 1_000_000;
$c->call('SET', 'v', $large);
for my $batch (1 .. 10) { $c->call('SADD', 'set', map { "$batch $_" . 'x' x 10_000 } 1 .. 100) }
$c->call('SADD', 'one', $large);
$c->call('RPUSH', 'list', (1) x 20);
$c->call('MSET', v1 => $large, a => 'a' x 11_000, huge => $large x 13);

say_why('what one command holds');
like($c->call(@$_), COMMAND, "$_->[0] is refused")
	for [ 'MGET', ('v') x 20 ], [qw(SUNION set one)], [qw(DUMP set)], [qw(SMEMBERS set)], [qw(SRANDMEMBER one -20)],
	[qw(SORT list GET v*)], [qw(LCS a a)];
like(value_of(($c->ask(['MULTI'], [qw(SET done 1)], ([qw(GET v)]) x 20, ['EXEC']))[-1]), COMMAND, 'MULTI is refused');
my $steps = '{"then":[{"put":"done","value":"1"}' . ',{"get":"v"}' x 20 . ']}';
my $http = Kvd::Http->new($leader->port);
$http->send_bytes("POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: "
		. length($steps) . "\r\n\r\n$steps");
like(substr($http->answer->{body}, 0, 200), COMMAND, 'a transaction of HTTP is refused');
SKIP: {
	skip 'kvd is built without Lua', 8 if !has_lua();
	my $begin = "redis.call('set', 'done', 1) local p, t = string.rep('k', 60000), {} for i = 1, 300 do";
	like($c->call('EVAL', "$begin redis.call($_) end", 0), COMMAND, "a script with many of ($_) is refused")
		for "'exists', p .. i", "'del', p .. i", "'set', 'k' .. i, p", "'keys', p .. i .. '*'", "'publish', 'c', p";
	like($c->call('EVAL', "$begin for k = 1, 3 do redis.call('copy', 'set', p:sub(-16000), 'replace') end end", 0),
		COMMAND, '... or with many copies that replace each other');
	like($c->call('EVAL', "$begin t[i] = p end return t", 0), qr/takes more than 8388608 bytes/, '... or large answer');
	like($c->call('EVAL', "$begin t[i] = p .. i end", 0), USER, "Lua's memory counts for the user");
}
is($c->call(qw(EXISTS done)), 0, 'none of them has written');
is(scalar @{ $c->call('MGET', ('v') x 7) }, 7, 'a smaller answer is served');
is(length $c->call(qw(GETRANGE huge 0 9999999)), 10_000_000, '... and so is a single larger value');

SKIP: {
	skip 'the memory of processes is not known', 4 if !-r '/proc/self/status' || kvd_bin('kvd') =~ /address|thread/;
	my $sorter = Kvd::Redis->new($leader->port);
	$sorter->call('RPUSH', 'numbers', 1 .. 20_000);
	is($sorter->call(qw(SORT_RO numbers LIMIT 0 1 GET), '#', 'BY', 'k' x 16_000 . '*->f')->[0], 1,
		'SORT_RO opens many hashes');
	cmp_ok(peak_mb($leader, $sorter), '<', 150, '... without memory for 320 MB of keys');
	my $before = peak_mb($leader, $sorter);
	$c->call('SADD', "one$_", $large) for 1 .. 80;
	is($sorter->call('SINTERCARD', 80, map {"one$_"} 1 .. 80), 1, 'SINTERCARD finds a large member in many sets');
	cmp_ok(peak_mb($leader, $sorter) - $before, '<', 40, '... without memory for all of them');
}

say_why("etcd's calls");
my $etcd = Kvd::H2->new($leader->port);
my @ranges = (2 => pb(1 => range_request('v'))) x 20;
like($etcd->call(TXN, pb((2 => pb(1 => range_request('v', 2 => 'v0', 5 => \1, 6 => \3))) x 20))->{message},
	qr/command_memory/, 'sorted Ranges count together');
like($etcd->call(TXN, pb(2 => pb(2 => put_request('put', 1)), @ranges))->{message},
	qr/the call is done, but .*command_memory/, 'a Txn that has written says so');
for my $node ($leader, $follower) {
	my $idle = Kvd::H2->new($node->port, window => 0);
	my $seven = pb(@ranges[ 0 .. 13 ]);
	$etcd->ping;
	my $first = $idle->start(TXN, $seven, unread => 1);
	$idle->wait_for(sub { $idle->{stream}{$first}{field} });
	like(Kvd::H2->new($node->port)->call(TXN, $seven)->{message}, USER, $node->name . ' counts unsent replies');
	$idle->cancel($first)->ping;
	$etcd = Kvd::H2->new($node->port);
	ok(poll_until(sub { $etcd->call(TXN, $seven)->{status} == 0 }, 60, 'room'), '... until their call has ended');
}

say_why('answers that nobody reads');
for my $node ($leader, $follower) {
	# A follower holds the answer itself, unless it has forwarded the read.
	my $drops = sub { scalar(() = ($leader->log . $follower->log) =~ /closing a .* reads no answer.*user_memory/g) };
	my $before = $drops->();
	my $idle = Kvd::Http->new($node->port, receive_buffer => 4096)->send_bytes(Kvd::Redis::encoded(qw(GET huge)));
	ok(poll_until(sub { $drops->() > $before }),
		'at ' . $node->name . ', the answer is dropped if its user is beyond user_memory');
}
{
	local $SIG{PIPE} = 'IGNORE';
	my $from = length $follower->log;
	my $idle = Kvd::Http->new($follower->port, receive_buffer => 4096);
	eval { $idle->send_bytes(Kvd::Redis::encoded('ECHO', 'e' x 100_000) x 300) };
	ok(poll_until(sub { substr($follower->log, $from) =~ /reads no answer.*user_memory/ }, 30, 'the log line'),
		'what waits in a pool backend counts, too');
}

say_why('a CALL ends when its answers no longer fit into a frame');
for my $node ($leader, $follower) {
	my $calls = Kvd::Redis::encoded(qw(GET v)) x 400 . Kvd::Redis::encoded(qw(SET late 1));
	my $client = $node->client;
	my $answer = $client->call($CMD{CALL}, "\0" x 8 . $calls);
	is($answer->{status}, 'OUTCOME_UNKNOWN', $node->name . ' refuses it');
	SKIP: {
		skip 'the memory of processes is not known', 1 if !-r '/proc/self/status' || kvd_bin('kvd') =~ /address|thread/;
		cmp_ok(peak_mb($node, $client), '<', 100, '... without memory for 400 MB');
	}
}

done_testing();
