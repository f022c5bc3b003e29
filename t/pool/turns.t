#!/usr/bin/perl
#
# turns.t - a client that does not read holds up no others, a push has one waiter of another shard try, and NOLOOP
# knows the writes that a follower has forwarded.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my %settings = (pool_backends => 1, client_timeout => '600s');
my $cluster = Kvd::Cluster->new(nodes => 2, steady => 1,
	settings => { %settings, follower_requests => 'forward' })->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my $direct = Kvd::Redis->new($leader->port);
my $value = 'x' x 300_000;

sub wait_blocked
{
	my ($node, $n) = @_;
	my $c = Kvd::Redis->new($node->port);
	return poll_until(sub { $c->call(qw(INFO clients)) =~ /^blocked_clients:$n\r/m }, 60, "$n waiters");
}

say_why('NOLOOP at a follower');
for ([ 'a large write', [ SET => own => $value ] ],
	[ 'a write before a wait', [qw(SET own 1)], [qw(BLPOP none 0.2)] ],
	[ 'a blocking pop', [qw(RPUSH owned 1)], [qw(BLPOP owned 0)] ])
{
	my ($name, @requests) = @$_;
	my $c = Kvd::Redis->new($follower->port);
	$c->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON BCAST NOLOOP PREFIX own)]);
	post($c, @requests);
	my $got = join '', map { $c->answer } @requests;
	$direct->call(qw(SET owner 1));
	$got .= $c->answer until $got =~ /owner/;
	is_deeply([ $got =~ /invalidate\s+\S+\s+\S+\s+(\w+)/g ], ['owner'], "$name invalidates nothing");
}

say_why('a pipeline with large answers that are not read');
$direct->call(SET => large => $value);
for my $node ($leader, $follower) {
	my ($c, $key) = (narrow_member($node), 'n' . $node->name);
	my @pair = ([qw(GET large)], [ INCR => $key ]);
	post($c, (@pair) x 30, (['MULTI'], @pair, ['EXEC']) x 5);
	poll_until(sub { has_answer($c) }, 60, 'the first answer');
	ok(eval { poll_until(sub { figure($leader, 'pool.borrowed') == 0 }, 60, 'the backend to be given back') },
		'at ' . $node->name . ' it keeps no backend');
	is(join('', map { $c->answer =~ s/\$300000\r\nx+/large/r } 1 .. 80) =~ s/\r\n/ /gr,
		join('', map { ($_ > 30 ? '+OK +QUEUED +QUEUED *2 ' : '') . "large :$_ " } 1 .. 35),
		'... and each request runs once, in order');
}

say_why('a waiter that does not read');
for my $node ($leader, $follower, pool_node('own', %settings, pool_backends => 0)) {
	my ($next, $pusher) = map { Kvd::Redis->new($node->port) } 1, 2;
	my $stalled = narrow_client($node);
	$stalled->ask([qw(HELLO 3)], [qw(SUBSCRIBE news)]);
	post($stalled, [qw(BLPOP jobs 0)]);
	wait_blocked($node, 1);
	post($next, [qw(BLPOP jobs 0)]);
	wait_blocked($node, 2);
	$pusher->call(PUBLISH => news => $value) for 1 .. 8;
	poll_until(sub { has_answer($stalled) }, 60, 'the first message');
	$pusher->call(qw(RPUSH jobs job job));
	ok(eval { poll_until(sub { has_answer($next) }, 60, 'the pop') }, 'at ' . $node->name . ' the next one is served');
	is(scalar(grep {/jobs/} map { $stalled->answer } 0 .. 8), 1, '... and so is the first when it reads');
}
$cluster->no_crashes;

say_why('waiters for a key of another shard');
my $shards = Kvd::Shards->new(2, %settings, redis_clients => 'plain')->start;
my ($key, $owner) = ($shards->key_of('b'), Kvd::Redis->new($shards->node('b')->port));

sub calls { my ($name) = @_; return $owner->call(qw(INFO commandstats)) =~ /kvd\|$name:calls=(\d+)/ ? $1 : 0 }

# A claim expires if its pop is slow. So of many pushes, the one with the fewest tries is judged.
my @waiters = map { Kvd::Redis->new($shards->node('a')->port) } 1 .. 30;
my @tries;
post($_, [ BLPOP => $key, 0 ]) for @waiters;
poll_until(sub { calls('await') >= @waiters }, 60, 'all waiters');
for my $served (1 .. 20) {
	my $before = calls('try');
	$owner->call(RPUSH => $key, 1);
	poll_until(sub { $served == grep { has_answer($_) } @waiters }, 60, 'the pop');
	push @tries, calls('try') - $before;
}
is((sort { $a <=> $b } @tries)[0], 1, "one push makes one try (@tries)");

my @lookers = map { Kvd::Redis->new($shards->node('b')->port) } 1 .. 3;
my ($other, $before) = ($shards->key_of('b'), calls('await'));
post($_, [ qw(KVD AWAIT 25000 BLPOP), $other, 0 ]) for @lookers;
poll_until(sub { calls('await') >= $before + @lookers }, 60, 'the looks');
$owner->call(RPUSH => $other, 1);
is_deeply([ map { $_->answer } @lookers ], [ (":1\r\n") x 3 ], 'all are told of an element that nobody takes');

done_testing;
