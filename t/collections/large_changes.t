#!/usr/bin/perl
#
# large_changes.t - a large change of a larger collection logs what it changes, for each type.
#
# Why so: a record has only 200 parts here. The same change is made in two collections of different sizes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

use constant { CHANGED => 400, SIZES => [ 2000, 10_000 ] };

local $ENV{KVD_TEST_TYPE_LIMITS} = '8,200,500,8,256,200';
my $node = Kvd::Test->new->init->start;
wait_for_channels($node);
Kvd::StopPoint->new(sweep => 'any'); # its deletions would count as log, too
my $c = Kvd::Redis->new($node->port);
my @some = map { 4 * $_ } 1 .. CHANGED;

# For each type: what adds some elements; the change; a read; and its answer for a collection of this size.
my $shorter = sub { $_[0] - CHANGED };
my %TYPES = (
	hash => [ sub { [ HSET => 'k', map { ($_, 'v') } @_ ] }, [ [ HDEL => 'k', @some ] ], ['HLEN'], $shorter ],
	set => [ sub { [ SADD => 'k', @_ ] }, [ [ SREM => 'k', @some ] ], ['SCARD'], $shorter ],
	zset => [ sub { [ ZADD => 'k', map { ($_, $_) } @_ ] }, [ [ ZREMRANGEBYRANK => 'k', 1, CHANGED ] ], ['ZCARD'],
		$shorter ],
	list => [ sub { [ RPUSH => 'k', @_ ] }, [ map { [ LSET => 'k', $_, 'new' ] } @some ], [ LINDEX => $some[-1] ],
		sub {'new'} ],
	stream => [ sub { map { [ XADD => 'k', "$_-0", f => 'v' ] } @_ }, [ [ XDEL => 'k', map {"$_-0"} @some ] ], ['XLEN'],
		$shorter ],
	string => [ sub { [ APPEND => 'k', 'v' x (1000 * @_) ] }, [ map { [ SETRANGE => 'k', 1000 * $_, 'n' ] } @some ],
		[ GETRANGE => (1000 * $some[-1]) x 2 ], sub {'n'} ],
);

sub metric { my ($name) = @_; return $node->client->stats($name)->{$name} }
sub on_key { my ($key, @requests) = @_; return map { [ $_->[0], $key, @$_[ 2 .. $#$_ ] ] } @requests }

for my $type (sort keys %TYPES) {
	my ($add, $change, $read, $wanted) = @{ $TYPES{$type} };
	my @logged;
	for my $size (@{ +SIZES }) {
		my $key = sprintf '%s%05d', $type, $size;
		$c->ask(on_key($key, $add->(500 * $_ + 1 .. 500 * $_ + 500))) for 0 .. $size / 500 - 1;
		my ($bytes, $chains) = map { metric($_) } qw(log.bytes log.large_writes);
		$c->ask(['MULTI'], on_key($key, @$change), ['EXEC']);
		push @logged, metric('log.bytes') - $bytes;
		is(metric('log.large_writes'), $chains + 1, "$type of $size: the change is a chain");
		is($c->call($read->[0], $key, @$read[ 1 .. $#$read ]), $wanted->($size), '... and takes effect');
	}
	cmp_ok($logged[1], '<', 1.5 * $logged[0], "$type: five times the size logs about the same");
}

my $chains = metric('log.large_writes');
is($c->call(qw(ZREMRANGEBYRANK zset10000 0 -101)), 9500, 'nearly all members go');
is(metric('log.large_writes'), $chains, '... by a copy of the few that stay');

$node->stop;
done_testing;
