package Kvd::Compare::Types::Sort;

# SORT and SORT_RO. Kvd::Compare::Steps describes the form.
#
# Redis leaves two orders open: that of a set that is not sorted, and that of elements whose weights are equal with
# ALPHA. So such requests have no LIMIT and no STORE, and their answers may come in any order.

use strict;
use warnings;
use Kvd::Compare::Draw;

our @NEEDS = qw(Hash Set);

sub source { return mostly(key(one(grep {/\A(?:set|list|zset)\z/} @Kvd::Compare::Draw::TYPES)), any_key()) }
sub numbers { return one('k:numbers', 'k:numbers', source()) }
sub weight { return mostly(int(rand 20) - 5, qw(1.5 1e2 -inf x nan), '', ' 3', '3 ', "4\0x") }
sub direction { return maybe(one(qw(DESC DESC ASC desc))) }
sub limit { return maybe('LIMIT', small(), small()) }
sub by { return ('BY', one(qw(k:w* k:h*->f k:h*->g k:w*-> k:*))) }
sub gets { return maybe(some(2, sub { ('GET', one('#', qw(k:w* k:h*->f k:h*-> k:w*->f k:h* k:w1 k:*))) })) }
sub store { return rand() < 0.3 && grep({ $_ eq 'list' } @Kvd::Compare::Draw::TYPES) ? ('STORE', key('list')) : () }
sub command { return one(qw(SORT SORT SORT_RO)) }

# Redis' SORT takes an ERANGE that an earlier command has left in errno for its own. Reading a cursor clears that.
sub with_errno_cleared
{
	my ($draw) = @_;
	return sub { ([qw(SSCAN k:never 0)], @{ Kvd::Compare::Steps::requests_of($draw->()) }) };
}

our @COMMANDS = (
	sub { ('SADD', 'k:numbers', some(6, sub { mostly(int rand 12, qw(1.0 -2.5 1e1)) })) },
	sub { ('MSET', some(4, sub { ('k:w' . int rand 12, weight()) })) },
	sub { ('HSET', 'k:h' . int rand 12, 'f', weight()) },
	map { with_errno_cleared($_) }
	sub { (command(), numbers(), direction(), limit(), gets(), store(), rarely(one(qw(LIMIT BY GET STORE foo)))) },
	sub { (command(), source(), 'ALPHA', direction(), limit(), gets(), store()) },
	(sub { (command(), one(numbers(), source()), by(), direction(), limit(), gets(), store()) }) x 2,
	sub { (command(), source(), by(), 'ALPHA', direction(), gets()) },
	sub { (command(), source(), qw(BY nosort), gets()) },
	\&unsorted_in_order,
);

# Lists and sorted sets have an order of their own, and a set is sorted before it is stored.
sub unsorted_in_order
{
	my @store = store();
	return ('SORT', 'k:numbers', qw(BY nosort), direction(), limit(), @store) if @store;
	my $type = one(grep({/\A(?:list|zset)\z/} @Kvd::Compare::Draw::TYPES)) // return ('SORT', 'k:missing');
	return ([ 'DEL', 'k:ordered' ], $type eq 'list' ? [ 'RPUSH', 'k:ordered', some(9, \&element) ] :
		[ 'ZADD', 'k:ordered', some(9, sub { (int rand 5, element()) }) ],
		[ 'SORT', 'k:ordered', qw(BY nosort), direction(), limit(), gets() ]);
}

sub order_is_open
{
	my ($case) = @_;
	my $text = "@{ $case->{words} }";
	return 0 if $text !~ / BY (?:nosort|\S+ ALPHA)/ || $text =~ /k:ordered/;
	return Kvd::Compare::Rules::named('unordered')->($case);
}

our %RULES = (SORT => \&order_is_open, SORT_RO => \&order_is_open);

1;
