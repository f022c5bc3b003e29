#!/usr/bin/perl
#
# import_damage.t - kvctl import takes the damaged files that Redis takes with the same settings, and no others.
#
# Why so: each case states the keys that it wants. Redis 8 is the control for that, if it is installed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $kvd = Kvd::Redis->new($node->port);
my $control = Kvd::Redis::redis_program('redis8');
my %DIRECTIVES = (
	'--ignore-checksum' => [qw(--rdbchecksum no)],
	'--refuse-truncated' => [qw(--aof-load-truncated no)],
	'--corrupt-tail' => ['--aof-load-corrupt-tail-max-size']);

sub keys_of { my ($client) = @_; return join ' ', sort @{ $client->call(qw(KEYS *)) } }

# Writes a dump, or a list of append-only files. Returns the path that kvctl needs.
sub write_files
{
	my ($dir, $files) = @_;
	if (!ref $files) {
		spew("$dir/dump.rdb", $files);
		return "$dir/dump.rdb";
	}
	mkdir "$dir/appendonlydir" or die "mkdir: $!\n";
	spew("$dir/appendonlydir/part$_", $files->[$_]) for keys @$files;
	spew("$dir/appendonlydir/appendonly.aof.manifest",
		join '', map { "file part$_ seq " . ($_ + 1) . ' type ' . ($_ ? 'i' : 'b') . "\n" } keys @$files);
	return "$dir/appendonlydir";
}

# $wanted is the keys, or "refused". Returns what kvctl has said.
sub loads
{
	my ($name, $files, $wanted, @options) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $redis = Kvd::Launcher->new($control);
	my $path = write_files($redis->{dir}, $files);
	my $before = $redis->redis_files;
	must($kvd, ['FLUSHALL']);
	my $r = $node->kvctl('import', $path, '--yes', map { s/\A\d+\z/$&B/r } @options);
	is("$r->{code} " . keys_of($kvd), $wanted eq 'refused' ? '2 ' : "0 $wanted", "$name (@options): $wanted")
		or diag $r->{err};
	is_deeply([ $redis->redis_files, $r->{err} =~ /skip-unsupported/ ], [$before],
		'... with unchanged files, and no advice to skip keys');
	return $r->{err} if !$control;
	my @directives = ((map { @{ $DIRECTIVES{$_} // [$_] } } @options), ref $files ? qw(--appendonly yes) : ());
	if ($wanted eq 'refused') {
		$redis->spawn(@directives)->exit_code;
		like($redis->log, qr/Bad file format|Unexpected end|not the last|Short read|Wrong RDB checksum/,
			'... as by Redis');
	} else {
		is(keys_of($redis->start(@directives)->client), $wanted, '... as in Redis');
		$redis->stop('KILL');
	}
	return $r->{err};
}

my $dump = rdb_file('REDIS0010', "\0\1k\1v");
my ($first, $second, $multi) = map { commands($_) } 'SET a 1', 'SET b 1', 'MULTI';
my $zeros = "\0" x 100;

say_why('Redis does not read what follows a dump.');
like(loads('zeros after a dump', $dump . "\0" x 600_000, 'k'), qr/\A[^\n]*600000 bytes follow the end[^\n]*\n\z/,
	'... with one warning');
loads("\"$_\" after a dump", $dump . $_, 'k') for 'junk', '*junk', '#junk';
is($node->kvctl({ stdin => $dump . "\0" x 600_000 }, qw(import - --yes))->{out}, "1\n", 'zeros after a dump in a pipe');
is($node->kvctl({ stdin => $dump x 2 }, qw(import -))->{code}, 2, 'without --yes, a second dump is not passed over');
loads('zeros after the base of an append-only file', [ $dump . $zeros, $first ], 'refused', @$_)
	for [], [qw(--corrupt-tail 200)];
loads('zeros after the only file', [ $dump . $zeros ], 'k', qw(--corrupt-tail 200));

say_why('The checksum.');
my $wrong = substr($dump, 0, -1) . 'x';
loads('a wrong checksum', $wrong, 'refused');
loads('a wrong checksum', $wrong, 'k', '--ignore-checksum');
loads('a wrong checksum of the base', [ $wrong, $first ], 'a k', '--ignore-checksum');
loads('no checksum', substr($dump, 0, -8), 'refused', '--ignore-checksum');

say_why('A file that ends too early.');
for my $end ([ 'a cut command', substr $second, 0, -3 ], [ 'an open MULTI', $multi . $second ]) {
	my $files = [ $dump, $first . $end->[1] ];
	loads($end->[0], $files, 'a k');
	loads($end->[0], $files, 'refused', '--refuse-truncated', @$_) for [], [qw(--corrupt-tail 200)];
}
loads('a whole file', [ $dump, $first ], 'a k', '--refuse-truncated');
loads('a cut timestamp', [ $dump, "$first#TS:17" ], 'a k', '--refuse-truncated');

say_why('A damaged end has to be shorter than the limit.');
loads('100 zeros', [ $dump, $first . $zeros ], 'refused', @$_) for [], map { [ '--corrupt-tail', $_ ] } 0, 100;
like(loads('100 zeros', [ $dump, $first . $zeros ], 'a k', qw(--corrupt-tail 101 --refuse-truncated)),
	qr/\A[^\n]*its last 100 bytes are left out\n\z/, '... with one warning');
loads('more zeros than one read', [ $dump, $first . "\0" x 600_000 ], $_->[0], '--corrupt-tail', $_->[1])
	for [ refused => 600_000 ], [ 'a k', 600_001 ];
loads('zeros in a MULTI', [ $dump, $first . $multi . $second . $zeros ], 'a k', qw(--corrupt-tail 101));
loads('zeros after a timestamp', [ $dump, "$first#TS:17\r\n$zeros" ], 'refused', qw(--corrupt-tail 101));
loads("zeros after $_ bytes of a command", [ $dump, $first . substr($second, 0, $_) . "\0" x 4096 ],
	'a k', qw(--corrupt-tail 65536 --refuse-truncated)) for 2, 4, 6, 9, 14;
loads('a command after the damage', [ $dump, "${first}junk\n$second" ], 'a k', qw(--corrupt-tail 200));
loads('a length that hides a command', [ $dump, $first . $second =~ s/\$1/\$500/r . $second ],
	'a k', qw(--corrupt-tail 200));
loads('zeros before the last file', [ $dump, $first . $zeros, $second ], 'refused', qw(--corrupt-tail 200));

like($node->kvctl(qw(import - --corrupt-tail much))->{err}, qr/--corrupt-tail: /, 'a size that is none');
like($node->kvctl('import', 'redis://127.0.0.1:' . keep_port(), '--ignore-checksum')->{err}, qr/need a file/,
	'the options are not for a server');

say_why('The advice to skip keys names the option of the program that runs kvctl.');
my $module = rdb_file('REDIS0010', "\7\1m\1\0");
like($node->kvctl({ stdin => $module }, qw(import -))->{err}, qr/1 key; --skip-unsupported leaves it out/, 'kvctl');
$ENV{KVCTL_SKIP_OPTION} = '--other yes';
like($node->kvctl({ stdin => $module }, qw(import -))->{err}, qr/1 key; --other yes leaves it out/, 'another program');

$node->stop;
done_testing;
