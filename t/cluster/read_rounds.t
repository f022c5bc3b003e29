#!/usr/bin/perl
#
# read_rounds.t - which reads cost a leader a round, whom it asks, and what stale_reads saves.
#
# Why so: the counters show each way, and a stopped process shows whom a read needs. Pool backends open their links to
# the voters at their first read, so the suite reads until one has confirmed a round itself.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::FollowerReads;
use Kvd::Gateway;
use Kvd::Pool;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

Kvd::Production->or_skip;
$ENV{KVD_TEST_PATHS} = 'strict unlimited';
my %OPTIONS = (election => 60_000, proxy => 0, settings => { pool_backends => 1, stuck_timeout => '600s' });
my $cluster = Kvd::Production->new(%OPTIONS)->start;
my ($leader, @followers) = ($cluster->leader, $cluster->followers);

# How often readers at the leader have asked for a round while the code ran.
sub rounds_in
{
	my ($code) = @_;
	my $before = figure($leader, 'replication.reads_by_round');
	$code->();
	return figure($leader, 'replication.reads_by_round') - $before;
}

sub await_pool_round
{
	my ($client, $what) = @_;
	my $before = figure($leader, 'saving.pool_round');
	return poll_until(sub { $client->call(qw(GET k)); figure($leader, 'saving.pool_round') > $before }, 60, $what);
}

# Returns true if the request gets no answer while these nodes are paused, and the wanted one afterwards.
sub waits_for
{
	my ($nodes, $client, $request, $wanted) = @_;
	my $asked = figure($leader, 'replication.reads_by_round');
	$cluster->stop($_) for @$nodes;
	post($client, $request);
	poll_until(sub { has_answer($client) || figure($leader, 'replication.reads_by_round') > $asked }, 60, 'a round');
	my $has_waited = $leader->client->get('k', deadline => 300)->{status} eq 'TIMEOUT' && !has_answer($client);
	$cluster->cont($_) for @$nodes;
	return $client->answer =~ $wanted && $has_waited;
}

sub set_at_leader
{
	my ($name, $value, $condition) = @_;
	my $r = $leader->kvctl(qw(config set), $name, $value);
	die $r->{err} if $r->{code} != 0;
	return poll_until($condition, 60, "$name = $value to take effect");
}

my $c = member($leader, [qw(SET k v)]);

say_why('A pool backend asks a follower itself.');
ok(await_pool_round($c, 'a round of the pool backend'), 'it confirms a read');
is(rounds_in(sub { $c->call(qw(GET k)) for 1 .. 10 }), 10, 'each read has a round that began after it');
is(rounds_in(sub { $c->ask(([qw(GET k)], [qw(STRLEN k)]) x 5) }), 1, 'a pipeline shares one');
my @workers = map { Kvd::Shards::hold($_, 'consensus') } $leader, @followers;
is($c->call(qw(GET k)), 'v', 'no consensus worker takes part');
kill 'CONT', @workers;
for my $follower (@followers) {
	$cluster->stop($follower);
	ok(await_pool_round($c, 'a round without ' . $follower->name), 'it finds the follower that answers');
	is($leader->client->get('k')->{value}, 'v', '... and so does the consensus worker');
	$cluster->cont($follower);
}
ok(waits_for(\@followers, $c, [qw(GET k)], qr/v/), 'without a majority, a read waits');

say_why('The question of a follower shows its term.');
my $at_follower = Kvd::Redis->new($followers[0]->port);
by_way($followers[0], 'confirmed 1', sub { $at_follower->call(qw(GET k)) });
my $rounds;
by_way($followers[0], 'confirmed 1', sub { $rounds = rounds_in(sub { $at_follower->call(qw(GET k)) }) });
is($rounds, 0, 'among three voters, it needs no round');

say_why('A write serves as the round.');
my $pop = 'local n = redis.call("LPOP", KEYS[1]) return n';
my $peek = 'return redis.error_reply("ERR " .. redis.call("GET", KEYS[1]))';
$c->call(qw(SCRIPT LOAD), $_) for $pop, $peek; # The first EVAL would store its script, which is a write.
is(rounds_in(sub { $c->call(@$_) }), 0, "$_->[0] that writes needs none")
	for [qw(RPUSH jobs a b)], [qw(HINCRBY h n 1)], [ 'EVAL', $pop, 1, 'jobs' ], [qw(LPOP jobs)];
is(rounds_in(sub { $c->ask([qw(INCR n)], [qw(GET k)], [qw(LPOP jobs)], [qw(INCR n)]) }), 0,
	'nor do the reads between the writes of a pipeline');
is(rounds_in(sub { $c->call(@$_) }), 1, "$_->[0] that writes nothing needs one")
	for [ 'EVAL', $pop, 1, 'jobs' ], [qw(LPOP jobs)];
ok(waits_for(\@followers, $c, [ 'EVAL', $peek, 1, 'k' ], qr/\A-ERR v/), 'an error of a script waits for its round');

say_why('Stale reads at the leader, and through a gateway.');
my $gateway = Kvd::Gateway->new('gw', $cluster)->start;
$gateway->wait_ready;
my %client = ('at the leader' => $c, 'through a gateway' => $gateway->redis);
my @places = sort keys %client;
my $rounds_of = sub { my ($client, @requests) = @_; return rounds_in(sub { $client->ask(@requests) }) };
$_->ask(['READONLY'], [qw(GET k)]) for values %client;
is($rounds_of->($client{$_}, [qw(GET k)]), 1, "by default, READONLY saves no round $_") for @places;
set_at_leader(stale_reads => 'readonly', sub { $rounds_of->($c, [qw(GET k)]) == 0 });
for my $place (@places) {
	my $client = $client{$place};
	$client->call(qw(GET k));
	is($rounds_of->($client, [qw(GET k)], [qw(GET k)], [qw(HGETALL h)]), 0, "with stale_reads it does $place");
	is($rounds_of->($client, [qw(GET k)], ['READWRITE'], [qw(GET k)]), 1, '... until READWRITE, also in a pipeline');
}
set_at_leader(stale_reads => 'all', sub { $rounds_of->($c, [qw(GET k)]) == 0 });
$gateway->stop;
$client{'through a gateway'} = $gateway->start->wait_ready->redis;
is(join(' ', map { $rounds_of->($client{'through a gateway'}, [qw(GET k)]) } 1, 2), '1 0',
	'a gateway may come from a later leader, so the first read on its link has a round');
is(rounds_in(sub { $leader->client->get('k') }), 1, 'libkv still gets a linearizable read');
is($rounds_of->($c, [ 'EVAL', $pop, 1, 'jobs' ]), 1, '... and so does a script');
is($rounds_of->($c, [qw(GET k)], ['RANDOMKEY']), 1, '... and a command without keys, also behind a stale read');
is(rounds_in(sub { $at_follower->ask([qw(GET k)], [qw(SET other v)]) }), 1,
	'... and a client of a follower that allows no stale reads');
for my $place (@places) {
	$client{$place}->call(qw(SET own), $place);
	$cluster->stop($_) for @followers;
	is($client{$place}->call(qw(GET own)), $place, "a stale read needs no follower $place");
	$cluster->cont($_) for @followers;
}
ok(set_at_leader(stale_reads_max_lag => '1ms', sub { $rounds_of->($c, [qw(GET k)]) == 1 }),
	'the bound on the lag applies at a leader, too');
$gateway->stop;
$cluster->no_crashes;
$cluster->kill9($_) for $cluster->running;

say_why('Five voters.');
$cluster = Kvd::Production->new(%OPTIONS, nodes => 5, letter => 'f')->start;
($leader, @followers) = ($cluster->leader, $cluster->followers);
$c = member($leader, [qw(SET k v)]);
await_pool_round($c, 'a round among five');
$cluster->stop($_) for @followers[ 0, 1 ];
ok(await_pool_round($c, 'a round with two followers'), 'two followers confirm a read');
ok(waits_for([ $followers[2] ], $c, [qw(GET k)], qr/v/), 'one does not');
$cluster->cont($_) for @followers[ 0, 1 ];
$at_follower = Kvd::Redis->new($followers[3]->port);
by_way($followers[3], 'confirmed 1', sub { $rounds = rounds_in(sub { $at_follower->call(qw(GET k)) }) });
is($rounds, 1, "a follower's question needs a round");
$cluster->no_crashes;

done_testing;
