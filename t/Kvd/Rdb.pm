package Kvd::Rdb;

# What the suites of DUMP, import and load share: payloads made by hand, data of every type, and a comparison of all
# that two servers hold.

use strict;
use warnings;
use Exporter 'import';
use Test::More ();
use Kvd::Test;
use Kvd::Redis;

our @EXPORT = qw(payload commands rdb_string rdb_file fill_samples contents same_contents start_source must);

my @CRC = map {
	my $crc = $_;
	$crc = $crc >> 1 ^ ($crc & 1 ? 0x95ac9329 << 32 | 0xac4bc9b5 : 0) for 1 .. 8;
	$crc;
} 0 .. 255;

sub with_checksum
{
	my ($bytes) = @_;
	my $crc = 0;
	$crc = $CRC[ ($crc ^ $_) & 255 ] ^ $crc >> 8 for unpack 'C*', $bytes;
	return $bytes . pack 'Q<', $crc;
}

sub payload { my ($value, $version) = @_; return with_checksum($value . pack 'v', $version // 10) }
sub rdb_file { my ($header, @records) = @_; return with_checksum(join '', $header, @records, "\xff") }
sub rdb_string { return (length $_[0] < 64 ? pack('C', length $_[0]) : pack 'CN', 0x80, length $_[0]) . $_[0] }

# The bytes of an append-only file. Each command is a list of words, or a text.
sub commands
{
	return join '', map { '*' . @$_ . "\r\n" . join '', map { '$' . length($_) . "\r\n$_\r\n" } @$_ }
		map { ref $_ ? $_ : [split] } @_;
}

# The answers to requests of which none may fail.
sub must
{
	my ($client, @requests) = @_;
	my @answers = $client->ask(@requests);
	$answers[$_] =~ /\A-(.*)/ and die "$requests[$_][0] $requests[$_][1]: $1\n" for 0 .. $#answers;
	return map { value_of($_) } @answers;
}

# Keys in each of Redis' encodings. The large ones have so many elements.
sub fill_samples
{
	my ($client, $n) = @_;
	my @odd = ('', "\0\xff\r\n", 'text', 0, 127, 128, -1, -4096, 4096, 32768, -8388608, 8388608, 2147483648,
		'9223372036854775807', '-9223372036854775808', '007', 'ä' x 40, 'ab' x 3000, 'x' x 16378);
	must(
		$client,
		(map { [ 'SET', "string:$_", $odd[$_] ] } 0 .. $#odd),
		[ 'SET', "key \0\xff", 'binary key' ],
		[qw(SET expiring value PXAT 4000000000123)],
		[qw(PFADD visitors a b c)],
		[ 'RPUSH', 'list:odd', @odd ],
		[ 'RPUSH', 'list:large', map {"element $_"} 1 .. $n ],
		[ 'SADD', 'set:odd', @odd ],
		[qw(SADD set:16 1 -2 3)], [qw(SADD set:32 1 -70000)], [qw(SADD set:64 1 -5000000000)], [qw(SADD set:small a b)],
		[ 'SADD', 'set:large', 1 .. $n ],
		[qw(HSET hash:small name Ada age 36)], [qw(PEXPIREAT hash:small 4000000000456)],
		[ 'HSET', 'hash:odd', map { ($_, $_) } @odd ],
		[ 'HSET', 'hash:large', map { ("field $_", 'v' x ($_ % 90)) } 1 .. $n ],
			[qw(PEXPIREAT hash:large 4000000000789)],
		[qw(ZADD zset:small 1 a -1.5 b inf c -inf d 0.1 e 1e300 f 5e-324 g)],
		[ 'ZADD', 'zset:odd', map { (1 / 3, $_) } @odd ],
		[ 'ZADD', 'zset:large', map { ($_ % 50 / 7, "member $_") } 1 .. $n ],
		[qw(XADD stream:empty MAXLEN 0 5-5 a b)],
		[ qw(XADD stream:odd 18446744073709551615-18446744073709551615), map { ($_, $_) } @odd ],
		(map { [ 'XADD', 'stream:large', "$_-" . $_ % 3,
			$_ % 10 ? (n => $_) : (other => 1, fields => 2) ] } 1 .. $n / 10),
		[qw(XGROUP CREATE stream:large idle $)], [qw(XGROUP CREATE stream:large workers 0)],
		[qw(XGROUP CREATECONSUMER stream:large workers lazy)],
		(map { [ qw(XREADGROUP GROUP workers), $_, qw(COUNT 3 STREAMS stream:large >) ] } qw(bob ada bob)),
		[qw(XCLAIM stream:large workers ada 0 1-1)], [qw(XACK stream:large workers 3-0)],
		[qw(XDEL stream:large 2-2 10-1)],
	);
	return;
}

sub pairs { my (%pairs) = @{ $_[0] }; return \%pairs }

# A replica takes its own time for a delivery that lies in its future, and two clocks differ by a millisecond or more.
# So only the times from before this suite are kept. Each pending entry ends with its time and its count.
sub blur_recent_deliveries
{
	my (@pending) = @_;
	$_->[-2] = 'recent' for grep { $_->[-2] >= $^T * 1000 } @pending;
	return;
}

# Only what Redis 7.0 has. times: also the times that replicas do not learn, or not exactly.
sub stream_of
{
	my ($info, $times) = @_;
	my %stream = @$info;
	my @groups = map {
		my %group = @$_;
		my @consumers =
			map { my %c = @$_; [ @c{ 'name', 'pending', $times ? 'seen-time' : () } ] } @{ $group{consumers} };
		blur_recent_deliveries(@{ $group{pending} }, map { @{ $_->[1] } } @consumers) if !$times;
		[ @group{ qw(name last-delivered-id pending), $times ? 'entries-read' : () }, \@consumers ];
	} @{ $stream{groups} };
	return [ @stream{qw(length last-generated-id max-deleted-entry-id entries-added entries)}, \@groups ];
}

my %READ = (
	string => [ ['GET'], sub { $_[0] } ],
	list => [ [qw(LRANGE 0 -1)], sub { $_[0] } ],
	set => [ ['SMEMBERS'], sub { [ sort @{ $_[0] } ] } ],
	hash => [ ['HGETALL'], \&pairs ],
	zset => [ [qw(ZRANGE 0 -1 WITHSCORES)],
		sub { my $i; [ map { $i++ % 2 ? unpack 'H*', pack 'd', $_ : $_ } @{ $_[0] } ] } ],
	stream => [ [qw(XINFO STREAM FULL COUNT 0)], \&stream_of ],
);

sub request_to_read
{
	my ($key, $type) = @_;
	my @words = @{ $READ{$type}[0] };
	splice @words, $type eq 'stream' ? 2 : 1, 0, $key;
	return \@words;
}

# { "DATABASE KEY" => [ type, deadline, value ] } of the servers at these ports. Options: databases, times, deadlines.
sub contents
{
	my ($ports, %o) = @_;
	my %all;
	for my $client (map { Kvd::Redis->new($_) } ref $ports ? @$ports : $ports) {
		for my $database (@{ $o{databases} // [0] }) {
			my @keys = @{ (must($client, [ 'SELECT', $database ], [qw(KEYS *)]))[1] } or next;
			my @types = must($client, map { [ 'TYPE', $_ ] } @keys);
			my @deadlines = must($client, map { [ 'PEXPIRETIME', $_ ] } @keys);
			my @values = must($client, map { request_to_read($keys[$_], $types[$_]) } 0 .. $#keys);
			@deadlines = map { $_ > 0 } @deadlines if !($o{deadlines} // 1);
			$all{ "$database " . shown($keys[$_]) }
				= [ $types[$_], $deadlines[$_], $READ{ $types[$_] }[1]->($values[$_], $o{times} // 1) ] for 0 .. $#keys;
		}
	}
	return \%all;
}

sub same_contents
{
	my ($got, $wanted, $name, %o) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $expected = contents($wanted, %o);
	die "$name: there is nothing to compare\n" if !%$expected;
	return Test::More::is_deeply(contents($got, %o), $expected, $name);
}

# A redis-server with these arguments; KVD_TEST_REDIS may name another program. Returns its port and its folder, or
# nothing if there is none.
sub start_source
{
	my (@arguments) = @_;
	my ($program) = grep { defined && -x } $ENV{KVD_TEST_REDIS}, map {"$_/redis-server"} split /:/, $ENV{PATH};
	return if !$program || run_command($program, '--version')->{out} !~ /v=(?:[7-9]|\d\d)\./;
	my $port = keep_port();
	my $dir = test_dir() . "/redis.$port";
	mkdir $dir or die "cannot make $dir: $!\n";
	start_command({ out => "$dir/log", err => "$dir/log" }, $program, '--port', $port, qw(--bind 127.0.0.1 --dir), $dir,
		'--save', '', qw(--repl-diskless-sync-delay 0), @arguments);
	poll_until(sub { eval { Kvd::Redis->new($port) } }, 60, 'redis-server');
	return ($port, $dir);
}

1;
