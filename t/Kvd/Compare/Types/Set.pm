package Kvd::Compare::Types::Set;

# The commands on sets. Kvd::Compare::Steps describes the form.

use strict;
use warnings;
use Kvd::Compare::Draw;

our $TYPE = 'set';

sub set { return key($TYPE) }

# The first key mostly has integers only, which are kept in order.
sub members
{
	my ($key, $n) = @_;
	return map { $key eq 'k:set' && rand() < 0.98 ? int(rand $Kvd::Compare::Draw::POOL) - 2 : element() } 1 .. $n;
}

sub fill { my ($key, $n) = @_; return ('SADD', $key, members($key, $n)) }
sub contents { my ($key) = @_; return ('SMEMBERS', $key) }

sub random_members
{
	my $key = set();
	my $count = mostly(int(rand 40) - 12, qw(x 1.0 1000 9223372036854775807 -9223372036854775808));
	return ([ contents($key) ], [ 'SRANDMEMBER', $key, maybe($count), rarely(1) ]);
}

# The servers pop different members, so this pops from a copy and deletes it.
sub pop_members
{
	return ([ 'SUNIONSTORE', 'k:popped', set() ], [ contents('k:popped') ],
		[ 'SPOP', 'k:popped', maybe(mostly(int rand 12, integer())), rarely(1) ], [ 'SCARD', 'k:popped' ],
		[ 'DEL', 'k:popped' ]);
}

sub intersection_size
{
	my @keys = some(3, \&set);
	return ('SINTERCARD', mostly(scalar @keys, 0, -1, 1, 99, 'x'), @keys, maybe(mostly('LIMIT', 'x'), small()),
		rarely('LIMIT', 1));
}

our @COMMANDS = (
	(sub { fill(set(), 1 + int rand 5) }) x 4,
	(sub { ('SREM', set(), some(5, \&element)) }) x 2,
	sub { ('SISMEMBER', set(), element()) },
	sub { ('SMISMEMBER', set(), some(4, \&element)) },
	sub { (one(qw(SCARD SMEMBERS)), set()) },
	(sub { ('SMOVE', set(), set(), element()) }) x 2,
	sub { (one(qw(SINTER SUNION SDIFF)), some(3, \&set)) },
	sub { (one(qw(SINTERSTORE SUNIONSTORE SUNIONSTORE SDIFFSTORE)), set(), some(3, \&set)) },
	sub { ('SSCAN', set(), scan_options()) },
	sub { ('SPOP', set(), one(0, -1, 'x', 100_000)) },
	\&intersection_size, \&random_members, \&pop_members,
);

our @EXACT = qw(SPOP);
our %RULES = (SSCAN => 'scan', SRANDMEMBER => 'drawn', SPOP => \&popped,
	map { ($_ => 'unordered') } qw(SMEMBERS SINTER SUNION SDIFF));

sub popped
{
	my ($case) = @_;
	return Kvd::Compare::Rules::named($case->{words}[1] eq 'k:popped' ? 'drawn' : 'unordered')->($case);
}

1;
