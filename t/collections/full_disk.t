#!/usr/bin/perl
#
# full_disk.t - on a full disk collections can be read, emptied and deleted, but do not grow.
#
# Why so: a queue that has filled the disk must be drained by its workers. Yet a pop writes the key, as a push does. The
# disk counts as full here because disk_reserve asks for more than any disk has.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

sub said { return Kvd::Redis::as_line(($r->ask(map { [ split / / ] } @_))[-1]) }

fill($r, $_, $_, 600) for @TYPES;
said('RPUSH small a b c d', 'RPUSH jobs a b', 'XGROUP CREATE stream group 0', 'MSET k1 v k2 v k3 v k4 v');
$node->kvctl(qw(config set disk_reserve 1000TB));
poll_until(sub { $node->client->stats->{'space.full'} }, 60, 'the disk to be full');

like(said($_), qr/\AOOM /, "$_ is refused") for 'RPUSH list x', 'LSET list 0 x', 'HSET hash e1 x', 'SADD set x',
	'ZADD zset 0 x', 'XADD stream * f v', 'RPUSH new x', 'XGROUP CREATE stream other 0', 'RPOPLPUSH list list',
	'COPY list new';
my $refusal = $node->kvctl(qw(put string x))->{err};
is(scalar(() = $refusal =~ /\bfree (?:some |disk )?space\b/gi), 1, 'kvctl advises once to free space') or diag $refusal;
like(said('MULTI', @$_, 'EXEC'), qr/\AOOM /, "so is @$_") for [ 'RPUSH list x', 'LPOP list 2' ],
	[ 'LPOP list', 'SET list x' ], [ 'LPOP list', 'SET string x' ], [ 'LPOP list', 'PUBLISH channel x' ];
is(contents($r, $_), expected($_, 600), "the $_ is unchanged") for @TYPES;

for (
	[ 'LPOP list', 'e1' ], [ 'BLPOP list 0', 'list e2' ], [ 'LREM list 1 e3', 1 ], [ 'LTRIM list 397 -1', 'OK' ],
	[ 'KVD TRY FIRST' . '0' x 48 . ' BLPOP small 0', 'small a' ], [ 'HDEL hash e1 e2', 2 ], [ 'SREM set e1 e2', 2 ],
	[ 'ZPOPMIN zset', 'e1 1' ], [ 'ZREM zset e2', 1 ], [ 'XDEL stream 1', 1 ], [ 'XTRIM stream MAXLEN 598', 1 ])
{
	is(said($_->[0]), $_->[1], "$_->[0] works");
}
is(said('MULTI', ('LPOP small') x 2, 'EXEC'), 'b c', '... and so do two pops in MULTI');
is(contents($r, $_), expected($_, 600, $_ eq 'list' ? 401 : 3), "the $_ has the rest") for @TYPES;

for (
	[ 'LMOVE jobs taken LEFT RIGHT', 'a' ], [ 'BRPOPLPUSH jobs taken 0', 'b' ], [ 'LREM taken 1 a', 1 ],
	[ 'XREADGROUP GROUP group one COUNT 2 STREAMS stream >', 'stream 3-0 f e3 4-0 f e4' ], [ 'XACK stream group 3', 1 ],
	[ 'XCLAIM stream group two 0 4 JUSTID', '4-0' ], [ 'XGROUP DELCONSUMER stream group two', 1 ],
	[ 'XGROUP DESTROY stream group', 1 ])
{
	is(said($_->[0]), $_->[1], "a worker's $_->[0] works");
}
like(said('MULTI', @$_, 'EXEC'), qr/\AOOM /, "@$_ is refused")
	for [ 'RPOPLPUSH taken jobs', 'RPUSH jobs x' ], [ 'RPUSH jobs x', 'RPOPLPUSH taken jobs' ];
is(scalar(() = $node->kvctl(qw(put k v))->{err} =~ /free (?:disk )?space/g), 1, 'kvctl gives its advice once');

my @pipeline = ('DEL k1', 'SET k4 x', 'INCR n', 'UNLINK k2', 'EXPIRE k3 0', 'PUBLISH channel x', 'MGET k1 k2 k3 k4');
is(join(', ', map { Kvd::Redis::as_line($_) =~ s/\AOOM .*/OOM/sr } $r->ask(map { [ split / / ] } @pipeline)),
	'1, OOM, OOM, 1, 1, OOM, null null null v', 'deletions work in a pipeline with writes that are refused');

my $parts = 0;
$parts += $r->call(qw(KVD VERIFY), $_) for @TYPES;
is(said("DEL @TYPES"), 5, 'DEL works');
poll_until(sub { $node->client->stats->{'collection.parts_swept'} >= $parts }, 60, 'the sweeper');
pass('... and the sweeper deletes the parts');

$node->kvctl(qw(config reset disk_reserve));
poll_until(sub { said('RPUSH small e') eq '2' }, 60, 'pushes to work again');
is($node->stop, 0, 'the node stops');
done_testing;
