#!/usr/bin/perl
#
# scan_types.t - SCAN with TYPE does not read the heads of collections that lie in value files.
#
# Why so: each head has a block of its own, which is small enough for the block cache. So after a restart, the misses of
# the cache count the heads that are read.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { EACH => 100 };

my @members = map { sprintf '%035d', $_ } 1 .. 60;
my %FILL = (hash => [ 'HSET', map { ($_, 'v') } @members ], list => [ 'RPUSH', map {"m$_"} @members ],
	set => [ 'SADD', map {"m$_"} @members ], zset => [ 'ZADD', map { (1, $_) } @members ],
	string => [ 'SET', 'v' x 3000 ]);

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);
sub keys_of { my ($type) = @_; return sort map {"$_:$type"} 1 .. EACH }

sub check_types
{
	my ($when) = @_;
	$r = Kvd::Redis->new($node->restart->port);
	my $before = $node->client->stats->{'cache.misses'};
	is_deeply([ sort @{ $r->call(qw(SCAN 0 COUNT 1000 TYPE), $_)->[1] } ], [ keys_of($_) ], "$when, SCAN finds each $_")
		for sort keys %FILL;
	cmp_ok($node->client->stats->{'cache.misses'} - $before, '<', EACH, '... without reading the heads');
	return;
}

for my $type (keys %FILL) {
	my ($command, @arguments) = @{ $FILL{$type} };
	$r->ask(map { [ $command, $_, @arguments ] } keys_of($type));
}
$node->client->checkpoint;
cmp_ok($node->client->stats->{'values.bytes'}, '>', 2000 * EACH * keys %FILL, 'the heads are in value files');
check_types('after a flush');

$r->ask(map { [ 'EXPIRE', $_, 100_000 ] } map { keys_of($_) } keys %FILL);
is(@{ $r->call(qw(SCAN 0 COUNT 1000 TYPE set))->[1] }, EACH, 'a new TTL in the memtable keeps the type');
$node->client->checkpoint(compact => 1);
check_types('after a compaction');
is($r->call(qw(SCARD 1:set)), scalar @members, 'a head is still read whole');

$node->stop;
is(run_command(kvd_bin('kvd'), '--check', '-D', $node->dir)->{code}, 0, 'kvd --check knows such tables');
done_testing;
