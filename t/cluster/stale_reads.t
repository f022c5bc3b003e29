#!/usr/bin/perl
#
# stale_reads.t - a follower answers without its leader only where the operator has allowed it.
#
# Why so: a follower whose replay process is stopped has old values for certain. Without a majority, log time stands
# still, so only the node's clock can hide a key that has expired.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::FollowerReads;
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

Kvd::Production->or_skip;
$ENV{KVD_TEST_PATHS} = 'strict';
my $cluster = Kvd::Production->new(settings => { stuck_timeout => '600s' })->start;
my ($leader, $follower, $other) = ($cluster->leader, $cluster->followers);
my ($writer, $plain, $readonly) = map { Kvd::Redis->new($_->port) } $leader, $follower, $follower;
my $large = 'v' x 300_000;

sub set_until
{
	my ($name, $value, $client, $wanted) = @_;
	my $r = $follower->kvctl(qw(config set), $name, $value);
	die $r->{err} if $r->{code} != 0;
	return poll_until(sub { $client->call(qw(GET k)) eq $wanted }, 60, "$wanted with $name = $value");
}

is($readonly->call('READONLY'), 'OK', 'READONLY needs no shards');
$writer->ask([qw(SET k old)], [ 'SET', 'large', $large ]);
$cluster->wait_settled;
my $replay = Kvd::Shards::hold($follower, 'replay');
$writer->call(qw(SET k new));
is($readonly->call(qw(GET k)), 'new', 'by default, READONLY gives no stale read');
ok(set_until(stale_reads => 'readonly', $readonly, 'old'), 'with stale_reads = readonly it does');
is($plain->call(qw(GET k)), 'new', '... and other connections stay linearizable');
is(join(' ', map { value_of($_) } $readonly->ask(map { ([$_], ([qw(GET k)]) x 3) } qw(READONLY READWRITE READONLY))),
	'OK old old old OK new new new OK old old old', 'READWRITE ends it, also within a pipeline');
ok(set_until(stale_reads => 'all', $plain, 'old'), 'stale_reads = all applies to each connection');
is(Kvd::Http->new($follower->port)->ask(GET => '/v1/kv/k?forward')->{body}, 'new', '... but not to HTTP');
ok(set_until(stale_reads_max_lag => '50ms', $plain, 'new'), 'beyond the bound on lag, the leader is asked');
set_until(stale_reads_max_lag => 0, $plain, 'old');
for my $write ([ [qw(INCR own)] ], [ ['MULTI'], [qw(INCR own)], ['EXEC'] ]) {
	my $c = Kvd::Redis->new($follower->port);
	$c->ask($_) for @$write;
	is($c->call(qw(GET own)), $writer->call(qw(GET own)), "a connection sees its own $write->[0][0]");
}
kill 'CONT', $replay;

say_why('Without a majority.');
$plain->ask([qw(SET own last)], [qw(SET short v PX 1500)], [qw(HSET h a 1 b 2)], [qw(HPEXPIRE h 1500 FIELDS 1 a)]);
$cluster->wait_settled;
$cluster->kill9($_) for $leader, $other;
is(by_way($follower, 'stale 1', sub { $plain->call(qw(GET own)) }), 'last', 'a connection that has written reads');
my $c = Kvd::Redis->new($follower->port);
is($c->call(qw(GET large)), $large, 'a new one logs in, and reads a large value');
ok(poll_until(sub { !defined $c->call(qw(GET short)) && $c->call(qw(HLEN h)) == 1 }, 60, 'the expiry'),
	'expired keys and fields are hidden');
is(join(' ', $c->call(qw(TTL short)), @{ $c->call(qw(HGETALL h)) }), '-2 b 2', '... from other commands, too');
is(join(' ', $c->call('DBSIZE'), @{ $c->call(qw(KEYS *)) }, @{ $c->call(qw(SCAN 0))->[1] }),
	'4 h k large own h k large own', 'the keys can be listed');
done_testing;
