#!/usr/bin/perl
#
# neighbours.t - a slow or large transaction costs other clients little, and is not repeated without need.
#
# Why so: after conflicts a transaction makes writers wait. Only writers of its own keys may pay for that. No time is
# judged: the test counts runs and staged builds, and sees in which order answers come.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'kvd is built without Lua' if !has_lua();
$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,512,8,1000,1000';    # a record holds 1,000 parts
my $cluster = Kvd::Cluster->new(nodes => 1, proxy => 0)->start;
my $node = $cluster->wait_leader;
my ($c, $rival, $neighbour) = map { Kvd::Redis->new($node->port) } 1 .. 3;

sub figure { return $cluster->stats($node)->{ $_[0] } // die "no figure $_[0]\n" }
sub start { my ($on, @words) = @_; $on->send_bytes(Kvd::Redis::encoded(@words)); return }
sub has_answer { return scalar IO::Select->new($_[0]->socket)->can_read($_[1] // 0) }

# Each run of a script says so in the server's log. The pool's attempt, which ends after 3 ms, does not count.
my $WORK = <<'LUA';
local function now() local t = redis.call('time') return t[1] * 1000 + t[2] / 1000 end
local function spin(ms) local stop = now() + ms repeat until now() >= stop end
local function work(ms) spin(20) redis.log(redis.LOG_WARNING, 'a run begins') spin(ms)
	redis.log(redis.LOG_WARNING, 'a run ends') end
LUA
sub runs { my ($from, $what) = @_; return scalar(() = $node->log($from) =~ /a run $what/g) }

# Runs a script while the rival repeats a write. Returns its answer, its runs, and in how many of them the neighbour
# has begun and finished a write.
sub contend
{
	my ($text, $rivals_write) = @_;
	my $from = $node->log_size;
	my %free;
	start($c, 'EVAL', $WORK . $text, 0);
	start($rival, @$rivals_write);
	until (has_answer($c, 0.02)) {
		my $run = runs($from, 'begins');
		$neighbour->call(qw(INCR a:k));
		$free{$run} = 1 if runs($from, 'ends') < $run;
		next if !has_answer($rival);
		$rival->answer;
		start($rival, @$rivals_write);
	}
	$rival->answer;
	return (value_of($c->answer), runs($from, 'begins'), scalar keys %free);
}

say_why('a slow script on a busy key');
my ($answer, $runs, $free) = contend(<<'LUA', [qw(INCR m:hot)]);
redis.call('get', 'm:hot')
for i = 1, 40 do redis.call('get', 'm:' .. i) end
work(800)
return redis.call('set', 'm:done', 1)
LUA
is($answer, 'OK', 'it succeeds');
cmp_ok($runs, '<=', 3, '... after few runs');
is($free, $runs, '... and keys before its own are written during each of them');

say_why('a slow script that walks keys which expire');
$c->ask(map { [ 'SET', "m:s:$_", 1, 'PX', 100 * $_ ] } 1 .. 600);
($answer, $runs, $free) = contend("redis.call('keys', 'm:s:*') work(800) return redis.call('set', 'm:done', 2)",
	[qw(INCR z:k)]);
like($answer, qr/\A(?:TRYAGAIN|ERR not done:) keys expire or move in the ranges/, 'it is refused');
is($free, $runs, '... and other keys are written during each of its runs');

say_why('storing its text does not make a script a writer');
($answer, $runs) = contend("redis.call('get', 'm:hot') work(400) return 'read'", [qw(INCR m:hot)]);
is("$answer $runs", 'read 1', 'the first EVAL of a script that only reads runs once');

say_why('two slow scripts that only read the same text and the same key');
{
	my ($other, $from) = (Kvd::Redis->new($node->port), $node->log_size);
	my $digest = $c->call(qw(SCRIPT LOAD), $WORK . <<'LUA');
redis.call('get', 'config')
if redis.call('get', KEYS[1]) then work(ARGV[2]) else work(ARGV[1]) end
return redis.call('set', KEYS[1] .. ':done', 1)
LUA
	my $spoil = sub {    # Its first run is late, so the second one has a turn.
		my ($on, $key, $run, @ms) = @_;
		start($on, 'EVALSHA', $digest, 1, $key, @ms);
		poll_until(sub { runs($from, 'begins') >= $run }, 60, 'the first run');
		$rival->call('SET', $key, 1);
		poll_until(sub { runs($from, 'begins') > $run || has_answer($on) }, 60, 'the second run');
	};
	$spoil->($c, 'm:own', 1, 2000, 4800);
	$spoil->($other, 'z:own', 3, 500, 0);
	is(value_of($other->answer), 'OK', 'the quicker one succeeds');
	SKIP: {
		skip 'the machine was too slow to cause both conflicts', 1 if runs($from, 'begins') < 4;
		ok(runs($from, 'ends') < 4, '... while the other one has its turn');
	}
	$rival->call(qw(SCRIPT KILL));
	$c->answer;
}

say_why('work costs what it changes');
$c->call('SADD', 'set', 1 .. 5000);
my $staged = figure('collection.staged');
is(scalar(map { @{ value_of($_) } } $c->ask(([qw(SPOP set 50)]) x 64)), 3200, 'a pipeline of pops');
is(figure('collection.staged') - $staged, 0, '... does not rewrite the set');

$c->call('ZADD', 'index', map { ($_, "m$_") } 1 .. 20_000);
$staged = figure('collection.staged');
my $added = 0;
start($c, qw(ZREMRANGEBYSCORE index 1 5000));
$rival->call('ZADD', 'index', 100_000, 'new' . ++$added) until has_answer($c);
is(value_of($c->answer), 5000, 'a large removal next to a writer');
is(figure('collection.staged') - $staged, 0, '... does not rewrite the sorted set');
is($c->call(qw(ZCARD index)), 15_000 + $added, '... and no addition is lost');
$cluster->stop_node($node, 'fast');

say_why('a slow script that lists a prefix of hashed keys');
{
	my $shards = Kvd::Shards->new(1)->start;
	wait_for_channels($shards->nodes);
	($node) = $shards->nodes;
	($c, $rival, $neighbour) = map { Kvd::Redis->new($node->port) } 1 .. 3;
	my $text = "local n = #redis.call('keys', 'm:*') work(600) redis.call('set', 'done', n) return n";
	($answer, $runs) = contend($text, [qw(INCR z:k)]);
	is("$answer $runs", '0 1', 'writes of other keys are no conflict');
	($answer, $runs, $free) = contend($text, [qw(INCR m:hot)]);
	ok($answer == 1 && $runs >= 2 && $runs <= 3, 'writes of the prefix are, and then they wait');
	is($free, $runs, '... while other keys are written');

	my $from = $node->log_size;
	start($c, 'EVAL', $WORK . $text =~ s/600/1500/r, 0);
	poll_until(sub { runs($from, 'begins') }, 60, 'the script to begin');
	$rival->call(qw(SET m:new 1));
	my $in_time = !runs($from, 'ends');
	$rival->call('SET', 'z:large', 'x' x 8_000_000) for 1 .. 10;
	cmp_ok(value_of($c->answer), '>=', 1 + $in_time, 'a new key counts, however much log follows it');
	$node->stop;
}

say_why('a follower waits for a leader that works within its limits');
$cluster = Kvd::Cluster->new(nodes => 3, letter => 'f', proxy => 0, steady => 1, election => 3000,
	settings => { script_timeout => '25s' })->start;
$cluster->wait_leader;
my $far = Kvd::Redis->new(($cluster->followers)[0]->port);
is($far->call('EVAL', $WORK . "work(11500) return redis.call('set', 'slow', 1)", 0), 'OK', 'a script of 11.5 s');

my $from = $cluster->wait_leader->log_size;
start($far, 'EVAL_RO', $WORK . 'work(24000)', 0);
poll_until(sub { $cluster->wait_leader->log($from) =~ /a run begins/ }, 60, 'the script to begin');
my $near = Kvd::Redis->new($cluster->wait_leader->port);
my $clients = $near->call(qw(CLIENT LIST)) =~ tr/\n//;
close $far->socket;
ok(eval { poll_until(sub { ($near->call(qw(CLIENT LIST)) =~ tr/\n//) < $clients }, 20) },
	'the leader stops a read when the client of the follower has gone');

done_testing();
