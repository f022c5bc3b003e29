package Kvd::Compare::Changes;

=head1 NAME

Kvd::Compare::Changes - what Redis 8 and Valkey 9 do otherwise than Redis 7.4, whose answers kvd gives

=head1 DESCRIPTION

C<adapt(REQUESTS)> returns the requests of a step as a newer server may get them. C<as_of_old(WORDS, ANSWER)> removes
from an answer of either server what has changed since 7.4. Neither changes anything if the peer is Redis 7.0.

=cut

use strict;
use warnings;
use Kvd::Compare::Draw;
use Kvd::Redis;

# Patterns for requests that are not sent, because they have another effect there.
my @NOT_SENT = (
	qr/\A[HSZ]?SCAN\b.*\| 0(?:\||\z)/s,                      # a cursor may begin with a space
	qr/\AZ\w+\|.*\|\(? 1(?:\||\z)/s,                         # Valkey refuses a space before a bound
	qr/\ALSET\|.*\|-?92233720368547758\d\d\|/s,              # they cut an index down to 32 bits
	qr/\A(?:MSET\|k:w|HSET\|k:h\d).*\|(?:4\0x| 3|)(?:\||\z)/s, # their SORT refuses these weights,
	qr/\ASORT(?:_RO)?\|(?!k:numbers\b)(?!.*\|ALPHA)/si,      # ... and an empty element as a number
	qr/\APEXPIREAT\|[^|]*\|1(?:\||\z)/,                      # Valkey's event for a past deadline is "expired"
	qr/\AXGROUP\|.*\|ENTRIESREAD\|/s,                        # Redis limits it to the entries added
);

# Their errors, and those of 7.4 in their place.
my @ERRORS = (
	[ qr/member .* does not exist/s, 'could not decode requested zset member' ],
	[ qr/(?<=one of )BYRADIUS, BYBOX and BYPOLYGON/, 'BYRADIUS and BYBOX' ],
	[ qr/an ID, '\+', or '\$' must/, q(an ID or '$' must) ],
);

# Fields of XINFO that are new, or that they compute otherwise.
my $NEW_FIELDS = qr/\A(?:idmp-.*|pids-.*|iids-.*|nacked-count|lag|entries-read)\z/;

sub adapt
{
	my (@requests) = @_;
	return @requests if peer_is('redis7');
	for my $text (map { join '|', @$_ } @requests) {
		return ['PING'] if grep { $text =~ $_ } @NOT_SENT;
	}
	return @requests;
}

sub without_new_fields
{
	my ($answer) = @_;
	my ($type) = $answer =~ /\A([*%])\d/ or return $answer;
	my (@all, @kept) = elements($answer =~ s/\A%(\d+)/'*' . 2 * $1/er);
	while (defined(my $element = shift @all)) {
		$element =~ /\A\$\d+\r\n(.*)\r\n\z/s && $1 =~ $NEW_FIELDS ? shift @all : push @kept, $element;
	}
	return $type . ($type eq '%' ? @kept / 2 : @kept) . "\r\n" . join '', map { without_new_fields($_) } @kept;
}

# They write a coordinate with the fewest digits that give the same number. For a score, all servers from 7.2 on use a
# method that sometimes gives more digits than kvd, and ZSCAN gives 17 for a large set.
sub with_all_digits
{
	my ($answer, $format) = @_;
	my $number = qr/-?(?:\d+\.\d+(?:e[-+]?\d+)?|\de[-+]?\d+|\d{17,})/;
	$answer =~ s/^,($number)\r$/sprintf ",$format\r", $1/gme;
	$answer =~ s/^\$\d+\r\n($number)\r$/my $n = sprintf $format, $1; '$' . length($n) . "\r\n$n\r"/gme;
	return $answer;
}

sub as_of_old
{
	my ($words, $answer) = @_;
	return $answer if peer_is('redis7') || !defined $answer;
	# kvd words the mistakes in HEXPIRE and its relatives as Redis 8 does.
	return "-ERR\r\n" if !peer_is('redis8') && $words->[0] =~ /\AHP?(?:EXPIRE|PERSIST)/ && $answer =~ /\A-ERR/;
	if ($answer =~ /\A-/) {
		$answer =~ s/$_->[0]/$_->[1]/ for @ERRORS;
		return $answer;
	}
	return without_new_fields($answer) if $words->[0] eq 'XINFO' && !peer_is('redis74');
	return with_all_digits($answer, '%.17f') if $words->[0] =~ /\AGEO/;
	return $words->[0] =~ /\AB?Z/ ? with_all_digits($answer, '%.17g') : $answer;
}

1;
