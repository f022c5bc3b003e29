package Kvd::Compare::Draw;

=head1 NAME

Kvd::Compare::Draw - random arguments for the generators of L<Kvd::Compare>

=head1 DESCRIPTION

C<one(LIST)> is one of the list, C<maybe(LIST)> all of it or nothing, C<rarely(LIST)> the same one time in twenty.
C<some(N, CODE)> calls CODE one to N times. C<mostly(GOOD, BAD ...)> is GOOD, but sometimes one of the others.

C<key(TYPE)> is usually one of three keys that are named after the type, and sometimes a key of another type or a
missing one. C<any_key> is one of all keys. C<element> is a field, member or value from a small pool: words, numbers,
the empty string, odd bytes, and names too long for a short name. C<large> is too long for an inline collection.

C<integer> includes the limits and text that is no integer, C<fraction> the same for floats. C<small> is an index or a
count from -12 to 27, and rarely an C<integer>. C<pattern> is for MATCH, and C<scan_options> follows the key of HSCAN
and its like: it asks for all elements in one page, or is wrong.

=cut

use strict;
use warnings;
use Exporter 'import';

our @EXPORT = qw(one maybe rarely some mostly key any_key keys_of element large integer fraction small pattern
	scan_options peer_is);

our @TYPES;     # of which there are keys; Kvd::Compare sets it
our $POOL = 12; # how many numbers and words the elements come from; Kvd::Compare varies it
our $PEER = 'redis7'; # the kind of server that kvd is compared with, as start_redis() names it

sub peer_is { my (@kinds) = @_; return scalar grep { $_ eq $PEER } @kinds }

sub one { return $_[ rand @_ ] }
sub maybe { my (@words) = @_; return rand() < 0.5 ? @words : () }
sub rarely { my (@words) = @_; return rand() < 0.05 ? @words : () }
sub some { my ($n, $make) = @_; return map { $make->() } 1 .. 1 + int rand $n }
sub mostly { my ($good, @bad) = @_; return rand() < 0.92 ? $good : one(@bad) }

# The zero byte is escaped in the keys of parts, and the first key is a prefix of the others.
sub keys_of { my ($type) = @_; return ("k:$type", "k:$type\0", "k:${type}2") }
sub any_key { return one(keys_of(one(@TYPES))) }
sub key { my ($type) = @_; return mostly(one(keys_of($type)), any_key(), any_key(), 'k:missing') }

sub large { return one('L', 'M') x one(999, 1000, 1001, 3000) }

sub element
{
	my $kind = rand;
	return int rand $POOL if $kind < 0.4;
	return 'e' . int rand $POOL if $kind < 0.85;
	return one('', "a\0b", "\xff", 'a b', "\r\n", -1, '007', '1.5', '9223372036854775807') if $kind < 0.93;
	return 'x' x one(31, 32, 63, 64, 65, 100) . one('', 'a', 'b') if $kind < 0.995;
	return large();
}

sub integer
{
	return one(0, 1, 2, 7, -1, -3, 100, qw(9223372036854775807 -9223372036854775808 9223372036854775808 +1 01 1.0 x),
		'', ' 1');
}
sub fraction { return one(integer(), qw(0.1 0.25 -1.5 1e3 3.0 .5 -0 inf -inf +inf nan 1e400 1x)) }
sub small { return mostly(int(rand 40) - 12, integer()) }
# Never several stars alone: in Redis they do not match an empty member (doc/reference/redis.md).
sub pattern { return join('', map { one(qw(* * ? e 1 x [0-4] [^e] \\e), '') } 1 .. 1 + rand 3) =~ s/\A\*+\z/*/r }

sub scan_options
{
	return (mostly(0, 'x', '0x', ' 0', '18446744073709551616'), maybe(one(qw(MATCH match)), pattern()),
		'COUNT', mostly(100_000, 0, -1, 'x'), rarely(one(qw(COUNT MATCH foo))), rarely(qw(TYPE string)));
}

1;
