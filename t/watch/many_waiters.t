#!/usr/bin/perl
#
# many_waiters.t - many workers and subscribers wait in the pool of a follower, through a failover and an outage.
#
# Why so: they share processes, links and syncs, and still each has its own place, cursor and count. The nodes have two
# pool backends, and abort if a pooled request sleeps. KVD_TEST_WAITERS sets the number of each kind.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Pool qw(figure post);
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
$ENV{KVD_TEST_PATHS} = 'strict';
my $many = $ENV{KVD_TEST_WAITERS} // 100;

my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, election => 2500, proxy => 0,
	settings => { pool_backends => 2, max_backends => 30, redis_outage => 'error' })->start;
my $leader = $cluster->wait_leader;
my ($follower, $third) = $cluster->followers;
wait_for_channels($cluster->nodes);
my $c = Kvd::Redis->new($follower->port);

sub sending { my $client = Kvd::Redis->new($follower->port); post($client, [@_]); return $client }
sub lines_of { return [ map { $_->lines(1) } @_ ] }
sub jobs_of { return [ sort { $a <=> $b } map { (split)[1] } @{ lines_of(@_) } ] }

sub wait_blocked
{
	my ($n) = @_;
	return poll_until(sub { $c->call(qw(INFO clients)) =~ /^blocked_clients:$n\r/m }, 60, "$n blocked clients");
}

sub count_becomes
{
	my ($wanted, $name) = @_;
	my $is_right = sub { my $answer = $c->call(qw(PUBSUB NUMSUB news)); ref $answer && $answer->[1] == $wanted };
	return ok(eval { poll_until($is_right, 60, $name) }, $name);
}

my @polls = map { Kvd::Http->new($follower->port)->send_request(GET => $_) }
	('/v1/kv/polled?forward&wait=10min', '/v1/watch?key=polled&wait=10min') x 40;
poll_until(sub { figure($follower, 'wait.waiters') == @polls }, 60, 'more waiting requests than backends');
$c->call(qw(SET polled changed));
is(scalar(grep { $_->answer->{body} =~ /changed/ } @polls), @polls, 'long polls and watches wait in the pool');

my @subscribers = map { sending(qw(SUBSCRIBE news), "own$_") } 1 .. $many;
$_->lines(2) for @subscribers;
is($c->call(qw(PUBLISH news 1)), $many, 'each confirmed subscriber is counted');
is_deeply(lines_of(@subscribers), [ ('message news 1') x $many ], '... and gets the message');

my @workers = map { sending(qw(BRPOP jobs 0)) } 1 .. $many;
wait_blocked($many);
my $last = sending(qw(BRPOP jobs 0));
wait_blocked($many + 1);
poll_until(sub { figure($follower, 'wait.interests') == 3 * $many + 1 || !$c->call(qw(SET other 1)) }, 60, 'interests');
my $wakeups = figure($follower, 'wait.wakeups');
$c->call(qw(PUBLISH own1 hello));
is_deeply(lines_of($subscribers[0]), ['message own1 hello'], 'a message for one subscriber');
is(figure($follower, 'wait.wakeups') - $wakeups, 1, '... wakes no other client');

say_why('the leader is paused while the workers try, so no pop is committed before the last one is sent');
$c->call(qw(CLIENT PAUSE 600000 WRITE));
Kvd::Redis->new($leader->port)->call(qw(LPUSH jobs), 1 .. $many);
my $at_leader = Kvd::Redis->new($leader->port);
$at_leader->call(qw(CLIENT PAUSE 600000 WRITE));
$c->call(qw(CLIENT UNPAUSE));
ok(eval { poll_until(sub { figure($follower, 'wait.waiters') == $many + 2 }, 60, 'tries') }, 'workers try together');
$c->call('PING') for 1 .. 10;
is(figure($follower, 'wait.waiters'), $many + 2, '... but the one with the last job stays in line, and wakes no other');
$at_leader->ask([qw(CLIENT UNPAUSE)], [qw(LPUSH jobs 0)]); # tries continue in any order after a pause
is_deeply(jobs_of(@workers, $last), [ 0 .. $many ], '... and each job is taken once');
post($last, [qw(BRPOP jobs 0)]);
wait_blocked(1);

my @caches = map { Kvd::Redis->new($follower->port) } 1, 2;
# The prefixes leave out the queue, whose last change the follower may report even now.
$_->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON BCAST NOLOOP PREFIX first PREFIX second)]) for @caches;
$caches[0]->call(qw(SET first 1));
is_deeply(lines_of($caches[1]), ['invalidate first'], "NOLOOP hides no write of a neighbour");
$caches[1]->call(qw(SET second 1));
is_deeply(lines_of($caches[0]), ['invalidate second'], '... but the own one');
@caches = ();

say_why('a failover');
post($_, [qw(BRPOP jobs 0)]) for @workers;
wait_blocked($many + 1);
$cluster->kill9($leader);
$cluster->wait_leader(not => [$leader]);
count_becomes($many, 'the next leader counts the subscribers');
$c->ask([qw(PUBLISH news 2)], [qw(LPUSH jobs 0)]);
is_deeply(lines_of(@subscribers), [ ('message news 2') x $many ], '... which are still served');
is_deeply(lines_of($last), ['jobs 0'], 'the oldest worker has kept its place');
@subscribers = ();
count_becomes(0, 'subscribers that have left are not counted');

say_why('no majority');
my $witness = sending(qw(SUBSCRIBE news));
$witness->answer;
$cluster->kill9($third);
like($witness->answer, qr/\A-MASTERDOWN/, 'a subscriber is told');
is(sending(split)->answer, "*-1\r\n", "$_ ends by its timeout")
	for 'BRPOP jobs 0.01', 'BLMPOP 0.01 1 jobs LEFT', 'XREAD BLOCK 10 STREAMS s $';
push @workers, sending(qw(BRPOP jobs 0));
wait_blocked($many + 1);
$cluster->start_node($third);
$cluster->wait_leader;
$c->call(qw(LPUSH jobs), 0 .. $many);
is_deeply(jobs_of(@workers), [ 0 .. $many ], 'all workers have waited on');

$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
