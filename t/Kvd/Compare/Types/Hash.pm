package Kvd::Compare::Types::Hash;

# The commands on hashes. Kvd::Compare::Steps describes the form.

use strict;
use warnings;
use Kvd::Compare::Draw;
use Kvd::Compare::Rules;

our $TYPE = 'hash';

sub hash { return key($TYPE) }
sub value { return rand() < 0.5 ? element() : mostly(one(int rand 100, fraction()), large()) }
sub pair { return (element(), value()) }

sub fill { my ($key, $n) = @_; return ('HSET', $key, map { pair() } 1 .. $n) }
sub contents { my ($key) = @_; return ('HGETALL', $key) }

# Redis would send as many elements as a negative count asks for, so the count is small or refused.
sub random_fields
{
	my $key = hash();
	my $count = mostly(int(rand 40) - 12, qw(x 1.0 1000 9223372036854775807 -9223372036854775808));
	return ([ contents($key) ],
		[ 'HRANDFIELD', $key, rand() < 0.2 ? () : ($count, maybe(mostly('WITHVALUES', 'x')), rarely('y')) ]);
}

our @COMMANDS = (
	(sub { (one(qw(HSET HSET HMSET)), hash(), some(4, \&pair)) }) x 4,
	(sub { ('HDEL', hash(), some(5, \&element)) }) x 3,
	(sub { (one(qw(HGET HGET HEXISTS HSTRLEN)), hash(), element()) }) x 2,
	sub { ('HSETNX', hash(), pair()) },
	sub { ('HMGET', hash(), some(5, \&element)) },
	sub { (one(qw(HLEN HGETALL HKEYS HVALS)), hash()) },
	sub { ('HINCRBY', hash(), element(), integer()) },
	sub { ('HINCRBYFLOAT', hash(), element(), fraction()) },
	sub { ('HSCAN', hash(), scan_options()) },
	\&random_fields,
);

sub same_page
{
	my ($case) = @_;
	return Kvd::Compare::Rules::named((grep { $_ eq 'NOVALUES' } @{ $case->{words} }) ? 'scan' : 'scan_pairs')->($case);
}

our %RULES = (HGETALL => 'pairs', HKEYS => 'unordered', HVALS => 'unordered', HSCAN => \&same_page,
	HRANDFIELD => 'drawn_pairs');

1;
