package Kvd::Compare::Types::List;

# Random commands on lists, for Kvd::Compare. A command that blocks follows a push, or is in MULTI.

use strict;
use warnings;
use Kvd::Compare::Draw;

our $TYPE = 'list';
our @EXACT = qw(BLPOP BRPOP BLMOVE BRPOPLPUSH BLMPOP);

sub list { return key('list') }
sub lists { return some(3, \&list) }
sub side { return mostly(one(qw(LEFT RIGHT left)), qw(UP MIN)) }
sub timeout { return mostly(one(qw(0 1 0.01)), qw(-1 x -0.0001 1e400 1e17 inf), '') }
sub push_some { return (one(qw(LPUSH RPUSH)), list(), some(one(1, 3, 12), \&element)) }

sub counted
{
	my @keys = lists();
	return (mostly(scalar @keys, 0, -1, 'x', 9), @keys, side(), maybe('COUNT', mostly(1 + int rand 12, small())),
		rarely(qw(COUNT 1)));
}

sub blocking
{
	return @{ one(
		[ one(qw(BLPOP BRPOP)), lists(), timeout() ],
		[ 'BLMOVE', list(), list(), side(), side(), timeout() ],
		[ 'BRPOPLPUSH', list(), list(), timeout() ],
		[ 'BLMPOP', timeout(), counted() ]) };
}

sub lpos_option { return (one(qw(RANK COUNT MAXLEN)), mostly(one(1, 2, 0, -1, -2, 3, 20), 'x', '9223372036854775807')) }

sub fill { my ($key, $n) = @_; return (one(qw(LPUSH RPUSH)), $key, map { element() } 1 .. $n) }
sub contents { my ($key) = @_; return ('LRANGE', $key, 0, -1) }

our @COMMANDS = (
	(\&push_some) x 5,
	sub { (one(qw(LPUSHX RPUSHX)), list(), some(2, \&element)) },
	(sub { (one(qw(LPOP RPOP)), list(), maybe(small())) }) x 2,
	sub { ('LLEN', list()) },
	sub { ('LINDEX', list(), small()) },
	sub { ('LRANGE', list(), small(), small()) },
	sub { ('LTRIM', list(), one(0, 0, 1, small()), one(-1, -2, small())) },
	sub { ('LSET', list(), small(), element()) },
	(sub { ('LINSERT', list(), mostly(one(qw(BEFORE AFTER after)), 'x'), element(), element()) }) x 3,
	(sub { ('LREM', list(), mostly(one(0, 1, -1, 2, -3), 'x', '9223372036854775807'), element()) }) x 2,
	(sub { ('LPOS', list(), element(), maybe(some(3, \&lpos_option))) }) x 2,
	sub { ('LMOVE', list(), list(), side(), side()) },
	sub { ('RPOPLPUSH', list(), list()) },
	sub { ('LMPOP', counted()) },
	sub { (['MULTI'], [ blocking() ], ['EXEC']) },
	sub { my $k = list(); ([ 'RPUSH', $k, element() ], [ one(qw(BLPOP BRPOP)), maybe(list()), $k, timeout() ]) },
	sub { my $k = list(); ([ 'RPUSH', $k, element() ], [ 'BLMOVE', $k, list(), side(), side(), timeout() ]) },
);

1;
