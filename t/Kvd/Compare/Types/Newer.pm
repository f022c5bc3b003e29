package Kvd::Compare::Types::Newer;

# Commands and options that came after Redis 7.0. Kvd::Compare::Steps describes the form.

use strict;
use warnings;
use Kvd::Compare::Draw;

our @NEEDS = qw(Hash Key Stream Zset);
our @EXACT = qw(MSETEX HGETDEL); # Redis and Valkey word their mistakes differently

sub is_for_peer { return !peer_is('redis7') }

sub string { return one(key('string'), key('string'), any_key()) }
sub value { return int rand 3 }
sub deadline { return @{ one([], [], ['KEEPTTL'], [ 'PXAT', 4_000_000_000_000 + int rand 3 ]) } }

# The digests of "1" and "2".
sub comparison
{
	return ('IFEQ', value()) if !peer_is('redis8');
	return @{ one([ one(qw(IFEQ IFNE ifeq)), value() ],
		[ one(qw(IFDEQ IFDNE)), one(qw(65cd25028f98f158 FB95A7322F5DA314)) ]) };
}

sub get_and_delete
{
	my @fields = some(4, \&element);
	return ('HGETDEL', key('hash'), 'FIELDS', peer_is('redis8') ? mostly(scalar @fields, 0, 9, 'x') : scalar @fields,
		@fields);
}

sub fields { my @fields = some(3, \&element); return ('FIELDS', scalar @fields, @fields) }
sub later { return 4_000_000_000_000 + int rand 3 }

# Valkey words its mistakes differently.
sub field_ttls
{
	return ('HPEXPIRETIME', key('hash'), fields()) if peer_is('valkey9');
	my @pairs = some(3, sub { (element(), value()) });
	return @{ one([ 'HPEXPIREAT', key('hash'), mostly(later(), 1, -1), maybe(one(qw(NX XX GT LT))), fields() ],
		[ one(qw(HPEXPIRETIME HEXPIRETIME HPERSIST)), key('hash'), fields() ],
		peer_is('redis74') ? () : (
			[ 'HGETEX', key('hash'), @{ one([], ['PERSIST'], [ 'PXAT', mostly(later(), 1) ]) }, fields() ],
			[ 'HSETEX', key('hash'), maybe(one(qw(FNX FXX))), deadline(), 'FIELDS', @pairs / 2, @pairs ])) };
}

# Redis sends the event "expire" before "set" here. kvd keeps the order of SET, as Valkey does.
sub set_several
{
	my @pairs = some(3, sub { (key('string'), value()) });
	return ('MSETEX', @pairs / 2, @pairs, maybe(one(qw(NX XX))), peer_is('redis8') ? maybe('KEEPTTL') : deadline());
}

sub policy { return maybe(one(qw(KEEPREF DELREF ACKED ACKED))) }

sub remove_entries
{
	my @ids = Kvd::Compare::Types::Stream::ids();
	my @which = (policy(), 'IDS', mostly(scalar @ids, 0, 1, 9), @ids);
	my @trim = (Kvd::Compare::Types::Stream::trim(), policy());
	return @{ one([ 'XDELEX', key('stream'), @which ], [ 'XTRIM', key('stream'), @trim ],
		[ 'XACKDEL', key('stream'), Kvd::Compare::Types::Stream::group(), @which ]) };
}

sub increment
{
	return ('INCREX', string(), (map { maybe($_, mostly(value() - 1, 0.5, 'x')) } one(qw(BYINT BYFLOAT)), 'LBOUND'),
		maybe('UBOUND', value()), maybe('SATURATE'), @{ one([], ['PERSIST'], [ 'PXAT', later(), maybe('ENX') ]) });
}

my @AFTER_7_4 = (
	(sub { ('SET', string(), value(), comparison(), maybe('GET'), deadline()) }) x 2,
	sub { peer_is('redis8') ? ('DELEX', string(), maybe(comparison())) : ('DELIFEQ', string(), value()) },
	sub { (peer_is('redis8') ? 'DIGEST' : 'PEXPIRETIME', string()) },
	\&set_several,
	(\&get_and_delete) x 2,
);

our @COMMANDS = (
	(sub { ('SET', key('string'), value()) }) x 2,
	(sub { peer_is('redis74') ? field_ttls() : one(@AFTER_7_4)->() }) x @AFTER_7_4,
	(\&field_ttls) x 6,
	(sub { peer_is('redis8') ? one(\&remove_entries, \&increment)->() : field_ttls() }) x 4,
	sub { (one(qw(ZRANK ZREVRANK)), key('zset'), element(), mostly('WITHSCORE', 'x')) },
	sub { ('HSCAN', key('hash'), 0, maybe('MATCH', pattern()), qw(NOVALUES COUNT 100000)) },
	sub { peer_is('valkey9') ? ('ZSCAN', key('zset'), qw(0 COUNT 100000 NOSCORES)) : ('ZCARD', key('zset')) },
	# Redis 7.4 and Valkey give nothing if the last entry has been deleted.
	sub { peer_is('redis8') ? ('XREAD', maybe(qw(COUNT 5)), 'STREAMS', key('stream'), '+') : ('XLEN', key('stream')) },
);

1;
