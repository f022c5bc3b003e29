#!/usr/bin/perl
#
# dump.t - DUMP and RESTORE move values of every type between kvd and Redis, in both directions.
#
# Why so: the format is Redis' own, so only a real server can tell whether kvd reads and writes it. It checks each
# payload deeply here. Encodings that no current server writes are made by hand, and so are the damaged ones.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Rdb;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init->start;
my $kvd = Kvd::Redis->new($node->port);

sub copy_all
{
	my ($from, $to) = @_;
	must($to, ['FLUSHALL']);
	for my $key (@{ $from->call(qw(KEYS *)) }) {
		my ($payload, $deadline) = must($from, [ 'DUMP', $key ], [ 'PEXPIRETIME', $key ]);
		must($to, [ 'RESTORE', $key, $deadline < 0 ? 0 : $deadline, $payload, 'ABSTTL' ]);
	}
	return;
}

SKIP: {
	my ($port) = start_source(qw(--sanitize-dump-payload yes)) or skip 'redis-server is not installed', 3;
	my $redis = Kvd::Redis->new($port);
	fill_samples($redis, 2500);
	# Newer servers refuse Redis 7.0's listpack with an element of this size.
	must($redis, [qw(DEL stream:odd)]) if $redis->call(qw(INFO server)) !~ /^redis_version:7\.0\./m;
	my $original = contents($port);
	copy_all($redis, $kvd);
	is_deeply(contents($node->port), $original, 'kvd restores what Redis has dumped');
	copy_all($kvd, $redis);
	is_deeply(contents($port), $original, '... and Redis what kvd has dumped');

	my $one = payload("\0\3one");
	my @requests = ([qw(DUMP nothing)], [ qw(RESTORE a 0), $one ], [ qw(RESTORE a 0), $one ], [qw(RESTORE a x y)],
		(map { [ qw(RESTORE b), @$_ ] } [ -1, $one ], [ 'x', $one ], [ 0, 'short' ], [ 0, "$one!" ], [ 0,
			payload("\0") ],
			[ 0, payload("\x63\0") ], [ 0, payload("\1\0") ], [ 0, payload("\2\2\1a\1a") ], [ 0, payload("\0\0", 70) ]),
		(map { [ qw(RESTORE a 0), $one, split ' ' ] } 'REPLACE IDLETIME 5', 'REPLACE FREQ 255', 'FREQ 256',
			'IDLETIME -1',
			'IDLETIME x', 'FREQ 1 IDLETIME 1', 'IDLETIME', 'OTHER'),
		[ qw(RESTORE a 1), $one, qw(REPLACE ABSTTL) ], [qw(EXISTS a)],
		[ qw(RESTORE list:odd 1), payload("\1\1\1a"), qw(REPLACE ABSTTL) ], [qw(EXISTS list:odd b)],
		[ qw(RESTORE hash:large 0), $one, 'REPLACE' ], [qw(GET hash:large)], [qw(TTL hash:large)],
		[ qw(RESTORE c 5000400), payload("\1\1\1a") ], [qw(TTL c)]);
	is_deeply([ map {s/\A:499\d/:5000/r} $kvd->ask(@requests) ], [ map {s/\A:499\d/:5000/r} $redis->ask(@requests) ],
		'options, deadlines and errors are those of Redis');
}

sub ziplist
{
	my $body = join '', map {"\0$_"} @_;
	return rdb_string(pack('VVv', 11 + length $body, 0, scalar @_) . "$body\xff");
}

my @numbers = ("\xf1", "\xfd", "\xfe\x80", "\xc0\0\x80", "\xf0\0\0\x80", "\xd0\0\0\0\x40",
	"\xe0" . pack('q<', -1 << 40));
my %old = (
	'a list' => [ "\1\2\1a\xc1\x39\x30", [qw(LRANGE old 0 -1)], [qw(a 12345)] ],
	'scores as text' => [ "\3\3\1a\0031.5\1b\xfe\1c\xff", [qw(ZRANGE old 0 -1 WITHSCORES)], [qw(c -inf a 1.5 b inf)] ],
	'a zipmap' => [ "\x09" . rdb_string("\2\1a\1\2x..\1b\0\0\xff"), [qw(HGETALL old)], [ a => 'x', b => '' ] ],
	'a ziplist' => [ "\x0a" . ziplist("\1a", "\x40\x41" . 'b' x 65, @numbers), [qw(LRANGE old 0 -1)],
		[ 'a', 'b' x 65, 0, 12, -128, -32768, -8388608, 1 << 30, -2**40 ] ],
	'a sorted ziplist' => [ "\x0c" . ziplist("\1a", "\xf3", "\1b", "\0032.5"), [qw(ZRANGE old 0 -1 WITHSCORES)],
		[qw(a 2 b 2.5)] ],
	'a ziplist of fields' => [ "\x0d" . ziplist("\1a", "\xf3"), [qw(HGETALL old)], [qw(a 2)] ],
	'a list of ziplists' => [ "\x0e\2" . ziplist("\1a") . ziplist("\1b"), [qw(LRANGE old 0 -1)], [qw(a b)] ],
	'a listpack of members' => [ "\x14" . rdb_string("\x0c\0\0\0\2\0\x81a\2\7\1\xff"), [qw(SMEMBERS old)], [qw(7 a)] ],
	'a stream without counters' => [ "\x0f\0\0\5\6\0", [qw(XADD old 5-* a b)], '5-7' ],
);
for my $name (sort keys %old) {
	my ($value, $request, $wanted) = @{ $old{$name} };
	is_deeply((must($kvd, [ qw(RESTORE old 0), payload($value), 'REPLACE' ], $request))[1], $wanted, "encoding: $name");
	my @taken = grep { !/\A-ERR Bad data format/ }
		$kvd->ask(map { [ qw(RESTORE cut 0), payload(substr $value, 0, $_) ] } 0 .. length($value) - 1);
	is("@taken", '', '... and each part of it is refused');
}

is($kvd->call(qw(RESTORE huge 0), payload("\1\x81" . "\x7f" x 8 . "\1a")), 'ERR Bad data format',
	'a count is not trusted');
my $packed = "\0a" . "\xe0\xff\0" x 70_000;
like($kvd->call(qw(RESTORE huge 0),
	payload("\0\xc3" . pack('CNCN', 0x80, length $packed, 0x80, 1 + 264 * 70_000) . $packed)),
	qr/\AERR string exceeds maximum/, 'a value that is too large when it is unpacked is refused');
is($kvd->call(qw(EXISTS huge cut)), 0, 'nothing of a refused value is stored');

$node->stop;
done_testing;
