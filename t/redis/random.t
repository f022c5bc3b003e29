#!/usr/bin/perl
#
# random.t - random commands over a few keys: kvd and redis-server get the same bytes and answer the same.
#
# Why so: a written list has the cases that somebody thought of. What one command leaves for the next, a deadline, an
# empty string, zeros behind an end, shows only when all kinds of commands meet on the same keys.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Neighbours;
use Kvd::Paths;
use Kvd::Redis;

use constant { BATCH => 100, BATCHES => $ENV{KVD_REDIS_BATCHES} || 7, NEAR_MS => 60_000 };

my %port = map { ($_ => scalar start_redis($_)) } 'redis7', @Kvd::Redis::FROM_7_4;
my ($peer) = grep { $port{$_} } 'redis7', @Kvd::Redis::FROM_7_4; # the server that kvd is compared with now
plan skip_all => 'neither Redis 7 or 8 nor Valkey 9 is installed' if !$peer;
seed();

sub one { return $_[ rand @_ ] }
sub some { my ($n, $make) = @_; return map { $make->() } 1 .. 1 + int rand $n }
sub maybe { my (@words) = @_; return rand() < 0.5 ? @words : () }

my @keys = qw(a b c d {a}x);
sub key { return one(@keys) }
sub bytes { return join '', map { one('a', 'b', "\0", "\xff", '0', ' ') } 1 .. rand 12 }
my @largest = qw(9223372036854775807 -9223372036854775808);
sub integer { return one(0, 1, 2, 7, -1, -3, 10, 64, 100, @largest, '+1', '01', 'x', '') }
sub small { return int(rand 40) - 12 }
sub fraction { return one(integer(), 0.1, 0.2, -1.5, '1e3', '3.0', '.5', 'inf') }
sub value { return rand() < 0.4 ? integer() : bytes() }
# Times are so far away that nothing expires while this runs, or they are over. Those from now on are so far apart that
# it does not matter which server was asked first.
sub odd { return one(0, -1, '+1', '01', 'x', '', @largest) }
sub seconds { return (rand() < 0.7 ? 5000 + int rand 1e9 : odd()) }
sub millis { return (rand() < 0.7 ? 5_000_000 + int rand 1e12 : odd()) }
sub at_ms { return one(4_000_000_000_000, 4_000_000_000_500, 4_000_000_001_499, 1, odd()) }
sub at_s { return one(4_000_000_000, 4_000_000_001, 1, odd()) }
sub until_when { return one([ 'EX', seconds() ], [ 'PX', millis() ], [ 'EXAT', at_s() ], [ 'PXAT', at_ms() ]) }
sub when { return maybe(one(qw(NX XX GT LT nx lt)), maybe(one(qw(NX XX GT LT foo)))) }
sub pattern { return join '', map { one(qw(* ? a b [a-c] [^a] [ab] \\a { } x [ ] ^ -), '') } 1 .. 1 + rand 4 }

# Valkey has other errors for a wrong range.
sub unit
{
	return maybe(small(), small(), maybe(one(qw(BIT BYTE)))) if $peer eq 'valkey9';
	return maybe(small(), maybe(one(small(), small(), 'x'), maybe(one(qw(BIT BYTE bit foo)))));
}

sub field_step
{
	my ($type, $at) = (one(qw(u1 u8 u7 i8 i5 i64 u63 i1 i16 u64 x)), one(int(rand 70), '#' . int rand 5, -1));
	return one([ 'GET', $type, $at ], [ 'GET', $type, $at ],
		[ 'SET', $type, $at, one(0, 1, -1, 127, 200, -200, integer()) ],
		[ 'INCRBY', $type, $at, one(1, -1, 100, -100, integer()) ], [ 'OVERFLOW', one(qw(WRAP SAT FAIL fail x)) ]);
}

my @commands = (
	sub { ('SET', key(), value(), maybe(one(qw(NX XX GET KEEPTTL nx foo))), maybe(@{ until_when() })) },
	sub { ('SET', key(), value(), maybe('KEEPTTL'), maybe('GET')) },
	sub { ('SET', key(), value()) },
	sub { ('GET', key()) },
	sub { (one(qw(GETDEL STRLEN TYPE INCR DECR PERSIST TTL PTTL EXPIRETIME PEXPIRETIME)), key()) },
	sub { (one(qw(GETSET SETNX APPEND APPEND)), key(), value()) },
	sub { ('GETEX', key(), maybe(one(qw(PERSIST KEEPTTL EX)))) },
	# Valkey looks at a wrong time also if the key is absent.
	sub { ('GETEX', key(), $peer eq 'valkey9' ? ('PXAT', one(1, 4_000_000_000_000)) : @{ until_when() }) },
	sub { ('SETEX', key(), seconds(), value()) },
	sub { ('PSETEX', key(), millis(), value()) },
	sub { ('MGET', some(4, \&key)) },
	sub { (one(qw(MSET MSETNX)), some(3, sub { (key(), value()) }), rand() < 0.1 ? 'a' : ()) },
	sub { (one(qw(INCRBY DECRBY)), key(), integer()) },
	sub { ('INCRBYFLOAT', key(), fraction()) },
	sub { ('SETRANGE', key(), one(0, 1, 5, 20, -1, 'x'), bytes()) },
	sub { (one(qw(GETRANGE SUBSTR)), key(), small(), small()) },
	sub { ('LCS', key(), key(), maybe('IDX', maybe('MINMATCHLEN', small())), maybe(one(qw(LEN WITHMATCHLEN)))) },
	sub { ('SETBIT', key(), int rand 100, one(0, 1, 1, 2)) },
	sub { ('GETBIT', key(), int rand 100) },
	sub { ('BITCOUNT', key(), unit()) },
	sub { ('BITPOS', key(), one(0, 1), unit()) },
	sub { ('BITOP', one(qw(AND OR XOR NOT or)), key(), some(3, \&key)) },
	sub { ('BITFIELD', key(), some(4, sub { @{ field_step() } })) },
	sub { ('BITFIELD_RO', key(), 'GET', 'u8', int rand 90) },
	sub { (one(qw(DEL UNLINK EXISTS TOUCH)), some(4, \&key)) },
	sub { (one(qw(RENAME RENAMENX)), key(), key()) },
	sub { ('COPY', key(), key(), maybe('REPLACE'), maybe('DB', one(0, 1, 2, 99))) },
	sub { ('MOVE', key(), one(0, 1)) },
	sub { ('EXPIRE', key(), seconds(), when()) },
	sub { ('PEXPIRE', key(), millis(), when()) },
	sub { ('EXPIREAT', key(), at_s(), when()) },
	sub { ('PEXPIREAT', key(), at_ms(), when()) },
	sub { ('KEYS', pattern()) },
	sub { ('SCAN', 0, 'COUNT', 1000, maybe('MATCH', pattern())) },
	sub { (one(qw(DBSIZE RANDOMKEY))) },
	sub { rand() < 0.2 ? ('FLUSHDB') : rand() < 0.2 ? ('SWAPDB', one(0, 1, 2), one(0, 1)) : ('DBSIZE') },
	sub { ('SELECT', one(0, 0, 0, 1)) },
);

sub set_options { return (maybe('GET'), @{ one([], ['KEEPTTL'], until_when()) }) }
sub pairs { my @pairs = some(3, sub { (key(), value()) }); return (@pairs / 2, @pairs) }
sub known { return one(0, 1, 2) }
# The digests of "1" and "2".
sub digest { return one(qw(65cd25028f98f158 FB95A7322F5DA314)) }
sub comparison { return @{ one([ one(qw(IFEQ IFNE)), known() ], [ one(qw(IFDEQ IFDNE)), digest() ]) } }

my @since_7 = (
	(sub { ('SET', key(), known()) }) x 3,
	(sub { ('SET', key(), known(), 'IFEQ', known(), set_options()) }) x 2,
	sub { ('MSETEX', pairs(), maybe(one(qw(NX XX))), @{ one([], ['KEEPTTL'], until_when()) }) },
);
my %own_commands = (
	redis7 => [],
	redis74 => [],
	redis8 => [ @since_7, (sub { ('SET', key(), known(), comparison(), set_options()) }) x 2,
		sub { ('DELEX', key(), maybe(one('IFEQ', 'IFDEQ', 'x'), maybe('1'))) }, sub { ('DELEX', key(), comparison()) },
		sub { ('DIGEST', key()) } ],
	valkey9 => [ @since_7, sub { ('DELIFEQ', key(), known()) } ],
);

sub draw_command { return [ one(@commands, @{ $own_commands{$peer} })->() ] }

# Some commands together in a transaction.
sub together
{
	my @queue = grep { $_->[0] ne 'SWAPDB' } map { draw_command() } 1 .. 1 + int rand 12;
	return (['MULTI'], @queue, [ rand() < 0.9 ? 'EXEC' : 'DISCARD' ]);
}

# Commands that a shortcut takes together: GETs, plain writes, or writes with conditions.
sub run_of_one_kind
{
	my $make = one(sub { [ 'GET', key() ] }, sub { [ 'SET', key(), value() ] },
		sub { one([ 'INCR', key() ], [ 'SETNX', key(), value() ], [ 'PEXPIREAT', key(), at_ms() ]) });
	return ($make->(), some(3, $make));
}

# A list of the commands that travel together.
sub draw_group { return [ rand() < 0.02 ? together() : rand() < 0.1 ? run_of_one_kind() : draw_command() ] }

sub sorted { my ($list) = @_; return join "\0", sort @$list }

# The same answer, but for what no two servers say alike: moments, and the order of keys.
sub same
{
	my ($name, $redis, $kvd, @queue) = @_;
	return 1 if $redis eq $kvd;
	if ($name eq 'EXEC') {
		my ($r, $k) = ([ elements($redis) ], [ elements($kvd) ]);
		return @$r && @$r == @$k && @$r == @queue && !grep { !same($queue[$_], $r->[$_], $k->[$_]) } 0 .. $#queue;
	}
	my ($r, $k) = (value_of($redis), value_of($kvd));
	return defined $r && defined $k if $name eq 'RANDOMKEY';
	return 0 if substr($redis, 0, 1) ne substr $kvd, 0, 1;
	return $k <= $r if $name eq 'DBSIZE'; # Redis counts what is over until it meets it
	return abs($r - $k) <= ($name =~ /\AP/ ? NEAR_MS : NEAR_MS / 1000) if $name =~ /TTL|EXPIRETIME/ && $r > 0 && $k > 0;
	return sorted($r) eq sorted($k) if $name eq 'KEYS' && ref $r && ref $k;
	return $r->[0] eq $k->[0] && sorted($r->[1]) eq sorted($k->[1]) if $name eq 'SCAN' && ref $r && ref $k;
	return 0;
}

sub text { return join ' ', map { /\A[!-~]+\z/ ? $_ : '"' . shown($_) . '"' } @_ }

# Some shortcuts are only for the end of a pipeline, and others for long ones.
sub in_bursts
{
	my ($client, $neighbours, @groups) = @_;
	my @answers;
	my $ask = sub { $client->ask(map {@$_} splice @groups, 0, rand() < 0.05 ? 20 : one(1, 1, 1, 2, 3)) };
	push @answers, $neighbours ? $neighbours->beside($ask) : $ask->() while @groups;
	return @answers;
}

# Returns the last commands before the first answer that differs, or nothing.
sub compare
{
	my ($version, $batches, $neighbours, @nodes) = @_;
	my ($redis, $reference, $kvd) = map { Kvd::Redis->new($_) } $port{$peer}, map { $_->port } @nodes;
	$_->ask([ 'HELLO', $version ], ['FLUSHALL']) for $redis, $reference, $kvd;
	my @past;
	for (1 .. $batches) {
		my @groups = map { draw_group() } 1 .. BATCH;
		my @batch = map {@$_} @groups;
		my @wanted = $redis->ask(@batch);
		my @got = ([ $reference->ask(@batch) ], [ in_bursts($kvd, $neighbours, @groups) ]);
		my @queue;
		for my $i (0 .. $#batch) {
			@queue = () if $batch[$i][0] eq 'MULTI';
			push @queue, $batch[$i][0] if $wanted[$i] eq "+QUEUED\r\n";
			push @past, text(@{ $batch[$i] }) . '   ' . shown($wanted[$i]);
			next if !grep { !same($batch[$i][0], $wanted[$i], $_->[$i], @queue) } @got;
			return join "\n", (@past > 25 ? @past[ -25 .. -1 ] : @past),
				map { $nodes[$_]->name . ': ' . shown($got[$_][$i]) } 0, 1;
		}
	}
	return;
}

my @paths = ($Kvd::Paths::REFERENCE, @Kvd::Paths::SHORT);
my @nodes = map { Kvd::Paths::start($_, Kvd::Test->new($_->{id})->init(answering_as($peer))) } @paths;
my @neighbours = map { $paths[$_]{pools} && Kvd::Neighbours->at($nodes[$_]) } 0 .. $#paths;
for my $i (1 .. $#paths) {
	my $batches = Kvd::Paths::share($paths[$i], 6 * BATCHES);
	for my $version (2, 3) {
		my $wrong = compare($version, $batches, $neighbours[$i], @nodes[ 0, $i ]);
		ok(!$wrong, "$peer, RESP$version, a $paths[$i]{name}: the same answers to " . BATCH * $batches . ' commands')
			or diag($wrong);
	}
}
set_redis_version('7.4', @nodes);
for my $newer (@Kvd::Redis::FROM_7_4) {
SKIP: {
		skip "$newer is not installed", $#paths if !$port{$newer};
		$peer = $newer;
		for my $i (1 .. $#paths) {
			my $wrong = compare(2 + $i % 2, BATCHES, $neighbours[$i], @nodes[ 0, $i ]);
			ok(!$wrong, "$peer, a $paths[$i]{name}: the same answers") or diag($wrong);
		}
	}
}
# Only commands on collections join, and only a link is refused.
Kvd::Paths::was_taken($paths[$_], Kvd::Paths::counters($nodes[$_]->client), qw(join delegate predict forced.refuse))
	for 0 .. $#paths;

$_->stop for @nodes;
done_testing;
