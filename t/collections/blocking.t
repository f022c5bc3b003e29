#!/usr/bin/perl
#
# blocking.t - commands that block: on a leader, on a follower, over a failover, and for a key of another shard.
#
# Why so: a waiter sleeps on its own node and has the leader try, so each way has other code. The same stories run in
# all of them, and on redis-server if it is installed, which shows that their answers are Redis'. A client is known to
# wait by blocked_clients. The nodes do not look around now and then, so a lost wake-up shows.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass

my ($way, $port, $writer); # the waiters connect to $port

# Keys have one letter and a colon before them, and all get the same slot.
sub words { return map {s/\A(\w):\z/{bar}$1/r} split / /, $_[0] }
sub text { return Kvd::Redis::as_line($_[0]) =~ s/\{bar\}(\w)/$1:/gr }
sub send_all { my ($c, @lines) = @_; $c->send_bytes(join '', map { Kvd::Redis::encoded(words($_)) } @lines); return $c }
sub run { return text(($writer->ask(map { [ words($_) ] } @_))[-1]) }
sub gets { my ($c, $wanted, $name) = @_; return is(text($c->answer), $wanted, "$way: $name") }

sub wait_blocked
{
	my ($n) = @_;
	my $c = Kvd::Redis->new($port);
	poll_until(sub { $c->call(qw(INFO clients)) =~ /^blocked_clients:$n\r/m }, 60, "$n blocked clients ($way)");
	return;
}

# Clients that wait in these commands, in this order. A list is a pipeline.
sub waiters
{
	my (@lines) = @_;
	my @clients;
	wait_blocked(0);
	for my $line (@lines) {
		my $c = Kvd::Redis->new($port);
		$c->{id} = $c->call(qw(CLIENT ID));
		push @clients, send_all($c, ref $line ? @$line : $line);
		wait_blocked(scalar @clients);
	}
	return wantarray ? @clients : $clients[0];
}

sub each_command
{
	run('XADD s: 1 old entry', 'XGROUP CREATE t: g $ MKSTREAM');
	for (
		[ 'BLPOP a: b: 0', 'RPUSH b: 1 2 3', 'b: 1' ],
		[ 'BRPOP a: 99.5', 'RPUSH a: 1 2', 'a: 2' ],
		[ 'BLMOVE c: a: RIGHT RIGHT 0', 'RPUSH c: 4 5', 5 ],
		[ 'BRPOPLPUSH d: a: 0', 'RENAME c: d:', 4 ],
		[ 'BLMPOP 0 2 c: d: RIGHT COUNT 9', 'RENAME a: d:', 'd: 5 1 4' ],
		[ 'BZPOPMIN x: 0', 'ZADD x: 1 m 2 n', 'x: m 1' ],
		[ 'BZPOPMAX y: 0', 'ZADD y: 1 m 2 n', 'y: n 2' ],
		[ 'BZMPOP 0 1 z: MIN COUNT 2', 'ZADD z: 1 m 2 n 3 o', 'z: m 1 n 2' ],
		[ 'XREAD BLOCK 0 STREAMS u: s: $ $', 'XADD s: 2 f v', 's: 2-0 f v' ],
		[ 'XREAD BLOCK 0 STREAMS u: $', 'XADD u: 1 f v', 'u: 1-0 f v' ],
		[ 'XREADGROUP GROUP g ann BLOCK 0 STREAMS t: >', 'XADD t: 7 f v', 't: 7-0 f v' ])
	{
		my ($waits, $wakes, $answer) = @$_;
		my $c = waiters($waits);
		run($wakes);
		gets($c, $answer, $waits);
	}
	is(run('XPENDING t: g'), '1 7-0 7-0 ann 1', "$way: the entry is pending");
	return;
}

sub timeouts
{
	my $c = Kvd::Redis->new($port);
	for ('BLPOP e: 0.02', 'BRPOPLPUSH e: f: 0.02', 'BZMPOP 0.02 1 e: MAX', 'XREAD BLOCK 20 STREAMS e: 0') {
		my $began = Kvd::Test::now();
		is(send_all($c, $_)->answer, "*-1\r\n", "$way: $_");
		cmp_ok(Kvd::Test::now() - $began, '>=', 0.019, '... has waited');
	}
	$c = waiters([ 'RPUSH f: 1', 'BLPOP e: 0', 'LLEN f:' ]);
	gets($c, 1, 'answers before a waiter are sent');
	send_all($c, 'ECHO later');
	run('RPUSH f: 2', 'RPUSH e: 3');
	is_deeply([ map { text($c->answer) } 1 .. 3 ], [ 'e: 3', 2, 'later' ], '... and requests after it wait');
	$c = waiters([ 'PING', 'CLIENT REPLY SKIP', 'BLPOP e: 0', 'ECHO last' ]);
	run('RPUSH e: 4');
	is_deeply([ $c->lines(2) ], [qw(PONG last)], "$way: CLIENT REPLY SKIP");
	return;
}

sub leavers
{
	my $admin = Kvd::Redis->new($port);
	my ($gone, $killed, $timed_out, $refused, $stays) = waiters(('BLPOP g: 0') x 5);
	like($admin->call(qw(CLIENT LIST ID), $gone->{id}), qr/ flags=b /, "$way: CLIENT LIST shows a waiter");
	is($admin->call(qw(CLIENT UNBLOCK), $timed_out->{id}), 1, "$way: CLIENT UNBLOCK");
	is($admin->call(qw(CLIENT UNBLOCK), $refused->{id}, 'ERROR'), 1, '... with an error');
	$admin->call(qw(CLIENT KILL ID), $killed->{id});
	gets($timed_out, 'null', 'it ends as by its timeout');
	gets($refused, 'UNBLOCKED client unblocked via CLIENT UNBLOCK', '... or with the error');
	is($admin->call(qw(CLIENT UNBLOCK), $refused->{id}), 0, '... once');
	ok(!eval { $killed->answer } && $@ =~ /has ended/, "$way: CLIENT KILL");
	close $gone->socket;
	run('RPUSH g: 1 2');
	gets($stays, 'g: 1', 'a client that has gone takes no element');
	wait_blocked(0);
	is(run('LPOP g: 9'), 2, '... also later');
	return;
}

sub other_types
{
	my ($zset, $list, $stream) = waiters('BZPOPMIN h: 0', 'BLPOP h: 0', 'XREAD BLOCK 0 STREAMS h: $');
	run('RPUSH h: 1');
	gets($list, 'h: 1', 'a waiter for another type holds up nobody');
	run('ZADD h: 1 m');
	gets($zset, 'h: m 1', '... and goes on waiting');
	run('XADD h: 1 f v');
	gets($stream, 'h: 1-0 f v', '... also in XREAD');
	my ($mover, $next) = waiters('BRPOPLPUSH i: h: 0', 'BLMOVE i: j: LEFT LEFT 0');
	run('RPUSH i: 1');
	gets($next, 1, 'a destination of another type leaves the element to the next waiter');
	run('RPUSH i: 2') if $way =~ /shard/ || $INC{'Kvd/ThroughGateway.pm'}; # there the second one may have come first
	like(text($mover->answer), qr/\AWRONGTYPE /, '... and is an error');
	return;
}

sub groups
{
	my $read = sub {"XREADGROUP GROUP $_[0] c BLOCK 0 STREAMS v: >"};
	run(map {"XGROUP CREATE v: $_ 0 MKSTREAM"} qw(one two));
	my @readers = waiters($read->('one'), $read->('two'), ('XREAD BLOCK 0 STREAMS v: $') x 2);
	run('XADD v: 1 f v');
	gets($_, 'v: 1-0 f v', 'each group and each reader gets an entry') for @readers;
	@readers = waiters(map { $read->($_) } qw(one two));
	run('XGROUP DESTROY v: one');
	my $gone = sub {"NOGROUP No such key 'v:' or consumer group '$_[0]' in XREADGROUP with GROUP option"};
	my $is_7_0 = $way eq 'redis-server';
	gets($readers[0],
		$is_7_0 ? 'NOGROUP the consumer group this client was blocked on no longer exists' : $gone->('one'),
		'a group goes');
	run('DEL v:');
	gets($readers[1], $is_7_0 ? 'UNBLOCKED the stream key no longer exists' : $gone->('two'), 'a stream goes');
	return;
}

sub order
{
	my @line = waiters('BLPOP k: 0', 'BLPOP l: k: 0', 'BLMOVE k: m: LEFT LEFT 0', 'BLPOP k: 0', 'BLPOP m: 0');
	run('MULTI', 'RPUSH k: 0', 'DEL k:', 'EXEC', 'RPUSH k: 1 2 3');
	is_deeply([ map { text($_->answer) } @line[ 0, 1, 2, 4 ] ], [ 'k: 1', 'k: 2', 3, 'm: 3' ],
		"$way: first come, first served");
	run('RPUSH k: 4');
	gets($line[3], 'k: 4', '... and the last one waits on');
	return;
}

sub all_stories
{
	($way, $port, my $writes_at) = @_;
	$writer = Kvd::Redis->new($writes_at);
	$writer->call('DEL', map {"{bar}$_"} 'a' .. 'z');
	$_->() for \&each_command, \&timeouts, \&leavers, \&other_types, \&groups, $way =~ /shard/ ? () : \&order;
	return;
}

my $redis = start_redis();
all_stories('redis-server', $redis, $redis) if $redis;

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my @followers = $cluster->followers;
wait_for_channels($cluster->nodes);

say_why('waiters outlive their leader');
my @survivors;
for my $node (@followers) {
	($way, $port) = ('failover', $node->port);
	push @survivors, waiters('BLPOP n: 0');
}
$cluster->kill9($leader);
$cluster->wait_leader(not => [$leader]);
$writer = Kvd::Redis->new($port);
run('RPUSH n: 1 1');
gets($_, 'n: 1', 'it gets its element from the next one') for @survivors;
$cluster->stop_node($_, 'fast') for @followers;

my %secret = (peer_secret_file => test_dir() . '/secret');
run_command(kvd_bin('kvd'), '--make-secret', values %secret);
$cluster = Kvd::Cluster->new(nodes => 2, letter => 's', proxy => 0, settings => \%secret)->start;
($leader, my $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
all_stories('leader', $leader->port, $follower->port);
all_stories('follower', $follower->port, $leader->port);

say_why('a waiter that tracks keys, one that is killed, one that loses its permission, and a node that stops');
($way, $port) = ('leader', $leader->port);
my $tracker = waiters([ 'HELLO 3', 'CLIENT TRACKING ON', 'GET o:', 'BLPOP p: 0' ]);
$tracker->answer for 1 .. 3;
run('SET o: 1');
gets($tracker, 'invalidate o:', 'invalidations come during the wait');
run('RPUSH p: 1');
gets($tracker, 'p: 1', '... and then the answer');

my $first = waiters('BLPOP p: 0');
kill 'KILL', $leader->backend_of($first);
eval { $first->answer }; # the other clients of that backend are closed, too
my $second = waiters('BLPOP p: 0');
$writer = Kvd::Redis->new($port);
run('RPUSH p: 2');
gets($second, 'p: 2', 'a backend that is killed leaves its line');

($way, $port) = ('follower', $follower->port);
my $password = $leader->kvctl(qw(user add app {bar}=rw))->{out} =~ s/\n\z//r;
$cluster->wait_settled;
my $user = waiters([ "AUTH app $password", 'BLPOP p: 0' ]);
gets($user, 'OK', 'a user logs in');
is($leader->kvctl(qw(user del app))->{code}, 0, 'a user is removed');
like($user->answer, qr/\A-(?:NOAUTH|NOPERM)/, '... and stops waiting');

my $last = waiters('BLPOP p: 0');
is($cluster->stop_node($follower, 'fast'), 0, 'a node with a waiter stops');
like(eval { $last->answer } // $@, qr/connection has ended/, '... and closes it without an error');
$follower->append_conf(pool_backends => 0);
$cluster->start_node($follower);
$cluster->wait_settled;
all_stories('own backends', $follower->port, $leader->port);
$cluster->stop_node($follower, 'fast');
$cluster->stop_node($leader, 'fast');

my $shards = Kvd::Shards->new(2)->start;
my $owner = $shards->owner('bar');
my ($other) = grep { $_ != $owner } $shards->nodes;
wait_for_channels($shards->nodes);
all_stories('other shard', $other->port, $owner->port);
for my $node ($shards->nodes) {
	my $c = Kvd::Redis->new($node->port);
	$c->call(qw(RPUSH {foo}two far));
	is_deeply($c->call(qw(BLPOP {bar}two {foo}two 0)), [qw({foo}two far)], 'keys of two shards');
}

say_why('the key moves from one waiter to the other');
my @both;
for my $node ($shards->nodes) {
	($way, $port) = ('move', $node->port);
	push @both, waiters('XREAD BLOCK 0 STREAMS w: $', 'BLPOP q: 0');
}
my $slot = Kvd::Shards::slot('bar');
is($shards->node('a')->kvctl(qw(shard move), $other->name, "$slot-$slot")->{code}, 0, 'the move begins');
Kvd::Shards::wait_moves($shards->node('a'));
run('XADD w: 1 f v', 'RPUSH q: 1 1');
gets($both[$_], $_ % 2 ? 'q: 1' : 'w: 1-0 f v', 'the waiter has followed') for 0 .. $#both;
is($_->stop, 0, 'the shard stops') for $shards->nodes;

done_testing;
