#!/usr/bin/perl
#
# newer_dumps.t - the data of servers that are newer than kvd arrives by every way, unless it has a new kind of value.
#
# Why so: such servers are not installed. So the files and payloads of the installed ones get higher versions, and a
# mock serves them. The server that has made a file is the control for its keys.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $kvd = Kvd::Redis->new($node->port);
my $dir = test_dir();
my %NEWEST = (19 => 15, 90 => 81);
my $LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

sub header { my ($version) = @_; return sprintf $version < 80 ? 'REDIS%04d' : 'VALKEY%03d', $version }
sub empty_kvd { return must($kvd, ['FLUSHALL'], [qw(FUNCTION FLUSH)]) }

# What a successful import of this version says.
sub success
{
	my ($version) = @_;
	return $NEWEST{$version} ? qr/\A0 [^\n]*version $version [^\n]* knows is $NEWEST{$version};[^\n]*\n\z/ : qr/\A0 \z/;
}

sub import_file
{
	my ($bytes, @options) = @_;
	empty_kvd();
	spew("$dir/source", $bytes);
	my $r = $node->kvctl('import', "$dir/source", @options);
	return "$r->{code} " . $r->{err} =~ s/.*this snapshot was saved.*\n//r;
}

# Imports from a mock with these answers, by the name of the command.
sub import_server
{
	my (%answers) = @_;
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1, Timeout => scaled_timeout(60))
		or die "listen: $!\n";
	empty_kvd();
	spew("$dir/mock.err", '');
	my $pid = start_command({ out => "$dir/mock.out", err => "$dir/mock.err" }, kvd_bin('kvctl'), '-p', $node->port,
		'import', 'redis://127.0.0.1:' . $listener->sockport, '--yes');
	my $peer = bless { socket => scalar $listener->accept, in => '', at => 0 }, 'Kvd::Redis';
	while (my $request = eval { value_of($peer->answer) }) {
		$peer->send_bytes($answers{ $request->[0] } // "-ERR unknown command\r\n");
	}
	return Kvd::Test::wait_for($pid, 60) . ' ' . slurp("$dir/mock.err") =~ s/.*refuses PSYNC.*\n//r;
}

sub bulk { my ($bytes) = @_; return '$' . length($bytes) . "\r\n$bytes\r\n" }

sub by_psync { my ($file) = @_; return import_server(PSYNC => "+FULLRESYNC id 0\r\n\$" . length($file) . "\r\n$file") }

sub by_scan
{
	my ($payload, @others) = @_;
	return import_server(SCAN => "*2\r\n" . bulk(0) . "*1\r\n" . bulk('k'), PEXPIRETIME => ":-1\r\n",
		DUMP => bulk($payload), @others);
}

sub hashes_at
{
	my $client = Kvd::Redis->new(@_);
	return { map { ($_ => { @{ $client->call(HGETALL => $_) } }) } @{ $client->call(qw(KEYS *)) } };
}

sub launcher_with
{
	my ($file) = @_;
	my $s = Kvd::Launcher->new($LAUNCHER);
	spew("$s->{dir}/dump.rdb", $file);
	return $s;
}

say_why('The files of real servers, with higher versions.');
for my $kind ('redis7', @Kvd::Redis::NEWER) {
	my $redis = Kvd::Launcher->new(Kvd::Redis::redis_program($kind) // next)->start('--save', '');
	fill_samples($redis->client, 300);
	must($redis->client, [qw(HPEXPIREAT hash:large 4000000000000 FIELDS 1), 'field 1']) if $kind ne 'redis7';
	must($redis->client, ['SAVE']);
	my $records = substr slurp("$redis->{dir}/dump.rdb"), 9, -9;
	for my $version ($kind ne 'valkey9' ? (15, 19) : (), $kind ne 'redis8' ? (81, 90) : ()) {
		my $file = rdb_file(header($version), $records);
		like(import_file($file), success($version), "the file of $kind as version $version");
		same_contents($node->port, $redis->{port}, '... has all keys');
		like(by_psync($file), success($version), '... also by PSYNC');
		same_contents($node->port, $redis->{port}, '... with all keys');
		my $s = launcher_with($file)->start;
		same_contents($s->{port}, $redis->{port}, '... and by the launcher');
		$s->stop;
	}
	$redis->stop;
}

say_why('Payloads, from DUMP and in commands.');
for my $version (15, 19, 81, 90) {
	my ($value, $functions) = map { payload($_, $version) } "\0\1v", "\xf5" . rdb_string($LIBRARY);
	my @check = ([qw(GET k)], [qw(FCALL one 0)]);
	like(by_scan($value, FUNCTION => bulk($functions)), success($version), "SCAN and DUMP of version $version");
	is_deeply([ must($kvd, @check) ], [ 'v', 1 ], '... bring the key and the function');
	my @restores = ([ qw(RESTORE k 0), $value ], [ qw(FUNCTION RESTORE), $functions ]);
	like(import_file(commands(@restores)), success($version), 'so does an append-only file');
	is_deeply([ must($kvd, @check) ], [ 'v', 1 ], '... with RESTORE and FUNCTION RESTORE');
	empty_kvd();
	is($kvd->call(@$_), $NEWEST{$version} ? 'ERR DUMP payload version or checksum are wrong' : 'OK',
		"a client's $_->[0] takes only known versions") for @restores;
}

sub without_checksum { return substr(payload(@_), 0, -8) . "\0" x 8 }
is(import_file(commands([ qw(RESTORE k 0), without_checksum("\0\1v", 14) ])) . $kvd->call(qw(GET k)), '0 v',
	'Redis forwards payloads without a checksum');
like(import_file(commands([ qw(RESTORE k 0), payload("\0\1v", 19) =~ s/v/w/r ])), qr/\A2 .*checksum/,
	'... but a wrong one is damage');
for my $type (29, 31) {
	my @restore = (qw(RESTORE k 0), without_checksum(chr($type) . "\1\1\1f\1v", 15));
	like($_, qr/\A2 .*key "k": it is a hash with a template/, "type $type is refused by name")
		for import_file(commands(\@restore)), by_scan($restore[-1]);
	like($kvd->call(@restore), qr/\AERR Bad data format: it is a hash with a template/, '... also for a client');
	like(import_file(commands(\@restore, 'SET other 1'), '--skip-unsupported'), qr/\A0 .*left out/, '... or left out');
}

say_why('Templates. kvctl reads a file twice, and must not take its templates for duplicates.');
my $templates = rdb_file('REDIS0015', "\xf2\0\2\3age\4name", "\xfe\0",
	"\x1e\3ada" . rdb_string("\x10\0\0\0\3\0\0\1\x24\1\x83Ada\4\xff"), "\x20\3bob\0\xc0\x07\3Bob");
my %people = (ada => { age => 36, name => 'Ada' }, bob => { age => 7, name => 'Bob' });
my $s = launcher_with($templates)->start;
is_deeply(hashes_at($s->{port}), \%people, 'they become ordinary hashes');
$s->stop;
is_deeply([ by_psync($templates), hashes_at($node->port) ], [ '0 ', \%people ], '... also by PSYNC');

say_why('What kvd does not know stops the import. The first two values would pass for hashes in a file of Redis.');
for my $case (
	[ 81, "\x17\1k" . rdb_string("\x0f\0\0\0\3\0\x81f\2\x81v\2\0\1\xff"), qr/key "k": it is a path hash/ ],
	[ 82, "\x18\1k" . "\0" x 8 . "\1\0\1f\1v", qr/key "k": its value has the type 24.*delete the key in Valkey/ ],
	[ 19, "\x28\1k\1v", qr/key "k": its value has the type 40.*delete the key in Redis/ ],
	[ 19, "\xf1", qr/kind 241.*newer kvd/ ])
{
	my ($version, $record, $cause) = @$case;
	my $file = rdb_file(header($version), "\0\1a\1v", $record);
	my $said = import_file($file, '--skip-unsupported') . $kvd->call('DBSIZE');
	like($said, qr/\A2 .*$cause.*\n0\z/s, "version $version: $cause");
	unlike(import_file($file), qr/skip-unsupported/, '... without the advice to skip it');
	like(launcher_with($file)->refusal, $cause, '... and stops the launcher');
}
like(import_file(rdb_file('REDIS0019', "\0\1k\1v") =~ s/v/w/r), qr/\A2 .*checksum is wrong/s, 'the checksum counts');
like(import_file("\x04\x22\x4d\x18" . "\0" x 20), qr/\A2 .*rdbcompression yes.*SAVE/, 'a file in LZ4');

$node->stop;
done_testing;
