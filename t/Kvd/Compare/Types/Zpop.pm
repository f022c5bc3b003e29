package Kvd::Compare::Types::Zpop;

# Random pops from one of several sorted sets, for Kvd::Compare. One that blocks follows a ZADD, or is in MULTI.

use strict;
use warnings;
use Kvd::Compare::Draw;

our @NEEDS = qw(Zset);
our @EXACT = qw(BZPOPMIN BZPOPMAX BZMPOP);

sub zset { return key('zset') }
sub timeout { return mostly(one(qw(0 1 0.01)), qw(-1 x)) }
sub pop_first { return (one(qw(BZPOPMIN BZPOPMAX)), maybe(zset()), @_, timeout()) }

sub counted
{
	my @keys = some(3, \&zset);
	return (mostly(scalar @keys, 0, 'x', 9), @keys, mostly(one(qw(MIN MAX max)), 'LEFT'), maybe('COUNT', small()));
}

our @COMMANDS = (
	sub { ('ZMPOP', counted()) },
	sub { (['MULTI'], one([ 'BZMPOP', timeout(), counted() ], [ pop_first(zset()) ]), ['EXEC']) },
	sub { my $k = zset(); ([ 'ZADD', $k, 1.5, element() ], [ pop_first($k) ]) },
);

1;
