#!/usr/bin/perl
#
# read_after_event.t - what a follower has told a client, every later linearizable read at the leader sees (rule R5).
#
# Why so: the leader's syncs are slow, so both followers commit and apply a write while its writer still waits for the
# leader's disk. Each case hears of the write at a follower, and asks the leader at once. The writer is a binary client,
# whose backend syncs the log itself. A pool backend would apply the write as soon as the followers do.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Watch;

use constant SYNC_MS => 300;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
poll_until(sub { !Kvd::Watch->once($_->client, key => 'k', deadline => 1)->{error} }, 30, 'history to begin')
	for $cluster->nodes;
my ($writer, $there, $here) = map { Kvd::Redis->new($_->port) } $leader, $leader, $follower;
my ($binary, $binary_writer) = map { $leader->client } 1, 2;
$cluster->slow_disk($leader, SYNC_MS);

# Sends the commands to the leader, runs $meanwhile, and then takes their answers.
sub while_writing
{
	my ($commands, $meanwhile) = @_;
	$writer->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @$commands);
	$meanwhile->();
	$writer->answer for @$commands;
	return;
}

# Sets the key, and calls $ask with the change and the watch as soon as the follower has delivered it.
sub after_event
{
	my ($key, $ask) = @_;
	my $watch = Kvd::Watch->start($follower->client, key => $key);
	$binary_writer->request($CMD{PUT}, put_payload($key, 'new'));
	$ask->($watch->change, $watch);
	$binary_writer->receive;
	return;
}

after_event('get', sub { is($binary->get('get')->{value}, 'new', 'GET after an event') });
my $http = Kvd::Http->new($leader->port);
for my $key (qw(first second)) {
	after_event($key, sub { is($http->ask(GET => "/v1/kv/$key")->{body}, 'new', "HTTP after an event: $key request") });
}
after_event('multi', sub {
	is_deeply(value_of(($there->ask(['MULTI'], [qw(GET multi)], ['EXEC']))[2]), ['new'],
		'a transaction that only reads');
});
after_event('nx', sub { is($there->call(qw(MSETNX nx other nx2 other)), 0, 'a condition that fails') });
after_event('append', sub { is($there->call(qw(APPEND append er)), 5, 'a transaction that writes') });
after_event('resume', sub {
	my (undef, $watch) = @_;
	is(Kvd::Watch->once($binary, key => 'resume', cursor => $watch->{cursor}, deadline => 1)->{error}, undef,
		"a watch resumes at the leader from the follower's cursor");
});
after_event('range', sub { $binary->delete_range(start => 'range', end => 'rangf') });
is($binary->get('range')->{status}, 'NOT_FOUND', 'deleting a range in steps finds the key');
after_event('compact', sub { is($binary->compact($_[0]{revision})->{status}, 'OK',
	"COMPACT at the event's revision") });

say_why('a read keeps the position that it waits for, and a read that arrives meanwhile needs a newer one');
my $second_writer = Kvd::Redis->new($leader->port);
for my $case ([ leader => $there ], [ follower => $here ]) {
	my ($where, $reader) = @$case;
	for my $first ([qw(GET none)], [qw(LPOP none)], [qw(BLPOP none 0.001)]) {
		my $key = "$where:$first->[0]";
		after_event($key, sub {
			my (undef, $watch) = @_;
			$reader->send_bytes(Kvd::Redis::encoded(@$first));
			$second_writer->send_bytes(Kvd::Redis::encoded(SET => $key, 'newer'));
			$watch->change;
			$reader->send_bytes(Kvd::Redis::encoded(GET => $key));
			is(join(' ', $reader->lines(2)), 'null newer', "GET after a parked $first->[0], at the $where");
			$second_writer->answer;
		});
	}
}

my $cache = Kvd::Redis->new($follower->port);
$cache->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)], [qw(GET cached)]);
while_writing([ [qw(SET cached new)] ], sub {
	like($cache->answer, qr/invalidate/, 'a cache is invalidated');
	is($cache->call(qw(GET cached)), 'new', '... and reads the new value');
});

my $subscriber = Kvd::Redis->new($follower->port);
$subscriber->ask([qw(SUBSCRIBE news)]);
while_writing([ ['MULTI'], [qw(SET told new)], [qw(PUBLISH news told)], ['EXEC'] ], sub {
	$subscriber->answer;
	is($there->call(qw(GET told)), 'new', 'a message does not overtake a write');
});

my $reader = Kvd::Redis->new($follower->port);
$reader->send_bytes(Kvd::Redis::encoded(qw(XREAD BLOCK 20000 STREAMS stream 0)));
poll_until(sub { $here->call(qw(INFO clients)) =~ /^blocked_clients:1\b/m }, 30, 'XREAD to wait');
while_writing([ [qw(XADD stream 1-1 field value)] ],
	sub { like($reader->answer, qr/1-1/, 'XREAD BLOCK at a follower gets the entry that wakes it') });

$cluster->slow_disk($leader, 0);
$cluster->no_crashes;
done_testing();
