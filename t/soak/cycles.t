#!/usr/bin/perl
#
# cycles.t - the checker of histories.t accepts serial transactions, and names each known anomaly.
#
# Why so: a checker that accepts everything makes histories.t worthless, and one that refuses too much makes it flaky.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Histories::Cycles;

# A transaction is "START END OUTCOME OPERATIONS".
sub verdict
{
	my @fields = qw(start end outcome ops);
	return join "\n", check_appends(map { my %txn; @txn{@fields} = split ' '; \%txn } @_);
}

my @GOOD = (
	[ 'one after the other', '1 2 ok append:x:a', '3 4 ok read:x:a;append:x:b;read:x:a,b', '5 6 ok read:x:a,b' ],
	[ 'a read during a write', '1 4 ok append:x:a', '2 3 ok read:x:', '5 6 ok read:x:a' ],
	[ 'a write in doubt that comes late', '1 2 unknown append:x:a', '3 4 ok read:x:', '5 6 ok read:x:a' ],
	[ 'a write in doubt that never comes', '1 2 unknown append:x:a', '3 4 ok append:x:b', '5 6 ok read:x:b' ],
);
my @BAD = (
	[ 'a stale read', qr/cycle/, '1 2 ok append:x:a', '3 4 ok read:x:', '5 6 ok read:x:a' ],
	[ 'a lost write', qr/cycle/, '1 2 ok append:x:a', '3 4 ok append:x:b', '5 6 ok read:x:b' ],
	[ 'a read of the future', qr/cycle/, '1 2 ok read:x:a', '3 4 ok append:x:a' ],
	[ 'write skew', qr/cycle/, '1 4 ok read:x:;append:y:a', '2 3 ok read:y:;append:x:b' ],
	[ 'half of a transaction', qr/cycle/, '1 4 ok append:x:a;append:y:b', '2 3 ok read:x:a;read:y:' ],
	[ 'half of a write in doubt', qr/cycle/, '1 2 unknown append:x:a;append:y:b', '3 4 ok read:x:a;read:y:',
		'5 6 ok read:y:b' ],
	[ 'writes in two orders', qr/cycle/, '1 4 ok append:x:a;append:y:b', '2 3 ok append:x:c;append:y:d',
		'5 6 ok read:x:a,c;read:y:d,b' ],
	[ 'two orders of one list', qr/disagree/, '1 9 ok append:x:a', '1 9 ok append:x:b', '2 3 ok read:x:a',
		'2 3 ok read:x:b' ],
	[ 'a refused write', qr/was refused/, '1 2 refused append:x:a', '3 4 ok read:x:a' ],
	[ 'a write that is done twice', qr/twice/, '1 2 ok append:x:a', '3 4 ok read:x:a,a' ],
	[ 'an invented element', qr/nobody/, '1 2 ok read:x:a' ],
	[ 'a missing own write', qr/its own/, '1 2 ok append:x:a;read:x:' ],
);
is(verdict(@$_[ 1 .. $#$_ ]), '', "accepted: $_->[0]") for @GOOD;
like(verdict(@$_[ 2 .. $#$_ ]), $_->[1], "refused: $_->[0]") for @BAD;
done_testing;
