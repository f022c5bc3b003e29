#!/usr/bin/perl
#
# redis_shards.t - pub/sub, notifications and tracking for clients of Redis Cluster.
#
# Why so: each shard has a log of its own. PUBLISH has to reach all of them once, a shard channel only its slot's, and a
# client must never keep a value whose changes its node cannot see.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
use Kvd::Shards;

my $shards = Kvd::Shards->new(2, redis_clients => 'cluster', notify_keyspace_events => 'keyspace,string')->start;
my ($first, $second) = $shards->nodes;
wait_for_channels($shards->nodes);

sub on
{
	my ($node, @requests) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call(split / /) for @requests;
	return $c;
}

sub pending { return [ map { Kvd::Redis::as_line($_) } $_[0]->pending ] }

my ($c, $d) = map { on($_) } $first, $second;
my ($here, $there) = map { $shards->key_of($_) } qw(a b);

my @subscribers = map { on($_, 'SUBSCRIBE news') } $first, $second, $second;
is($c->call(qw(PUBLISH news 1)), 1, 'PUBLISH counts the subscribers of its shard');
is($d->call(qw(PUBLISH news 2)), 2, '... on each');
is(($c->ask(['MULTI'], [ 'SET', $here, 0 ], [qw(PUBLISH news 3)], ['EXEC']))[-1], "*2\r\n+OK\r\n:1\r\n", 'in MULTI');
$c->ask([ 'WATCH', $here ], [ 'SET', $here, 1 ], ['MULTI'], [qw(PUBLISH news lost)], ['EXEC']);
$c->ask([qw(PUBLISH news 4)], [ 'SET', $here, 1 ], [qw(PUBLISH news 5)]);
is_deeply(pending($_), [ map {"message news $_"} 1 .. 5 ], 'all shards get each message once') for @subscribers;

like(on($first)->call('SSUBSCRIBE', $there), qr/\AMOVED \d+ 127.0.0.1:@{[ $second->port ]}/, 'SSUBSCRIBE says where');
like(on($first)->call('SSUBSCRIBE', $here, $there), qr/\ACROSSSLOT/, '... and takes one slot at a time');
my $of_slot = on($second, "SSUBSCRIBE $there");
like($c->call('SPUBLISH', $there, 'x'), qr/\AMOVED /, 'SPUBLISH says where, too');
is($d->call('SPUBLISH', $there, 'x'), 1, '... goes to the shard of its slot');
is_deeply(pending($of_slot), ["smessage $there x"], '... and arrives there');

my @notified = map { on($first, $_) } 'PSUBSCRIBE __keyspace@0__:*', "SUBSCRIBE __keyspace\@0__:$here";
$d->call('SET', $there, 2);
$c->ask(['MULTI'], [ 'SET', $here, 2 ], [ 'APPEND', $here, 2 ], ['EXEC']);
is_deeply([ map {s/.*__://r} @{ pending($_) } ], [ "$here set", "$here append" ], 'a shard notifies of its own keys')
	for @notified;

my $tracker = on($first, 'HELLO 3', 'CLIENT TRACKING ON', "GET $here");
$tracker->send_bytes(Kvd::Redis::encoded('GET', $there));
like(join('|', $tracker->lines(2)), qr/\AMOVED .*\|invalidate $there\z/,
	'a key of another shard is invalidated at once');
$c->call('SET', $here, 3);
is_deeply([ $tracker->lines(1) ], ["invalidate $here"], 'one of this shard when it changes');

$tracker->call('GET', $here);
my $moving = on($first, "SSUBSCRIBE $here");
my $r = $first->kvctl(qw(shard move b), Kvd::Shards::slot($here));
is($r->{code}, 0, 'a slot moves') or diag $r->{err};
is_deeply([ $moving->lines(1) ], ["sunsubscribe $here 0"], '... which ends the subscription to its channel');
is_deeply([ $tracker->lines(1) ], ['invalidate null'], '... and invalidates everything');
$c->call(qw(PUBLISH news 6));
is_deeply(pending($_), ['message news 6'], 'other subscriptions go on') for @subscribers;

is($second->stop, 0, 'a shard stops');
like($c->call(qw(PUBLISH news 7)), qr/\AERR outcome unknown: .* perhaps not on shard b/, 'PUBLISH says so');
is_deeply(pending($subscribers[0]), ['message news 7'], '... and reaches the others');
is($first->stop, 0, 'stop');
done_testing;
