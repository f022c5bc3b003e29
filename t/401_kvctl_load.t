#!/usr/bin/perl
#
# 401_kvctl_load.t - load and dump: any bytes come back as they were, and a failure says exactly what is stored.
#
# Why so: people use these two for backups and migrations. So the corpus is random bytes of all lengths, both forms are
# read back and compared byte for byte, and after each kind of failure the number that load names is checked.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;

seed();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(port => keep_port(), memtable_size => '32MB')->start;
my $dir = test_dir();

sub random_bytes { my ($max) = @_; return join '', map { chr int rand 256 } 1 .. int rand $max + 1 }

sub tsv { my ($s) = @_; $s =~ s/([\x00-\x1f\x7f\\])/sprintf '\\x%02x', ord $1/ge; return $s }

say_why('random binary records, some large, through TSV');
my %want;
for (1 .. 3000) {
	my $key = random_bytes(40);
	$want{ $key eq '' ? 'x' : $key } = random_bytes(rand() < 0.02 ? 5000 : 60);
}
$want{large} = 'x' x 3_000_000;
$want{"k" x 65536} = '';
spew("$dir/in.tsv", join '', map { tsv($_) . "\t" . tsv($want{$_}) . "\n" } keys %want);
my $r = $node->kvctl('load', "$dir/in.tsv", qw(--encoding bytes));
is($r->{code}, 0, 'load') or diag $r->{err};
is($r->{out}, keys(%want) . "\n", 'load says how many');
is($node->kvctl('count')->{out}, keys(%want) . "\n", 'all are there');

sub unescape
{
	my ($s) = @_;
	my %c = (n => "\n", t => "\t", r => "\r", '\\' => '\\');
	$s =~ s/\\(?:x(..)|(.))/defined $1 ? chr hex $1 : $c{$2}/ge;
	return $s;
}
$r = $node->kvctl('dump');
is($r->{code}, 0, 'dump to standard output');
my $dump = $r->{out};
my (%got, @keys);
for (split /\n/, $dump) {
	my ($k, $v) = map { unescape($_) } split /\t/, $_, -1;
	$got{$k} = $v;
	push @keys, $k;
}
is_deeply(\@keys, [ sort keys %want ], 'dump has every key, in the order of bytes');
is(scalar(grep { $got{$_} ne $want{$_} } keys %want), 0, 'and every value');

say_why('TSV and JSON lead to the same server again');
for my $form ([ 'tsv', 'dump.tsv' ], [ 'json', 'dump.jsonl' ]) {
	my ($name, $file) = @$form;
	is($node->kvctl('dump', "$dir/$file")->{code}, 0, "dump to a file, $name");
	ok(!-e "$dir/$file.tmp", 'nothing unfinished is left');
	is($node->kvctl('del', '--prefix', '')->{code}, 0, 'delete everything');
	is($node->kvctl('count')->{out}, "0\n", 'nothing is left');
	is($node->kvctl('load', "$dir/$file")->{code}, 0, "load it again, $name");
	ok($node->kvctl('dump')->{out} eq $dump, 'the same bytes');
}
ok(slurp("$dir/dump.tsv") eq $dump, 'to a file as to standard output');

say_why('what is no plain file is written to, never replaced; links are followed');
my $small_dump = $node->kvctl('dump', '--prefix', 'k')->{out};
my @part = ('dump', '--prefix', 'k');
SKIP: {
	skip 'devices can only be made by root', 3 if system("mknod -m 640 $dir/null c 1 3 2>$dir/mknod.err") != 0;
	is($node->kvctl(@part, "$dir/null")->{code}, 0, 'a device');
	ok(-c "$dir/null", '... is still one');
	is((stat _)[2] & 0777, 0640, '... of the same mode');
}
POSIX::mkfifo("$dir/pipe", 0600) or die "mkfifo: $!";
my $reader = start_command({ out => "$dir/read" }, 'cat', "$dir/pipe");
is($node->kvctl(@part, "$dir/pipe")->{code}, 0, 'a FIFO');
is(Kvd::Test::wait_for($reader, 60), 0, '... has its reader');
ok(-p "$dir/pipe" && slurp("$dir/read") eq $small_dump, '... and is one');
mkdir "$dir/away" or die $!;
spew("$dir/away/old", 'old');
chmod 0640, "$dir/away/old" or die $!;
symlink 'away/old', "$dir/link" or die $!;
symlink 'link', "$dir/link2" or die $!;
symlink 'away/new', "$dir/link3" or die $!;
for ([ 'link2', 'old', 0640 ], [ 'link3', 'new', 0600 ]) {
	my ($link, $name, $mode) = @$_;
	is($node->kvctl(@part, "$dir/$link")->{code}, 0, "through a link, $name");
	ok(-l "$dir/$link" && slurp("$dir/away/$name") eq $small_dump, '... its target is written');
	is((stat "$dir/away/$name")[2] & 0777, $mode, '... with the right mode');
}
is($node->kvctl(@part, '/dev/stdout')->{out}, $small_dump, '/dev/stdout, a pipe');
my @shell = ('sh', '-c', '{ echo before; "$0" "$@"; echo after; } >' . "$dir/out", kvd_bin('kvctl'), '-p', $node->port);
for my $name ('/dev/stdout', '/dev/fd/1', '/proc/self/fd/1') {
	is(run_command(@shell, @part, $name)->{code}, 0, "$name, a file");
	is(slurp("$dir/out"), "before\n${small_dump}after\n", '... takes its part of it');
}
like($node->kvctl(@part, $dir)->{err}, qr/^kvctl: dump: cannot write to "\Q$dir\E": Is a directory$/, 'a directory');
unlike(slurp("$dir/dump.jsonl"), qr/[^\x0a\x20-\x7e\x80-\xff]/, 'JSON lines hold no control characters');
is($node->kvctl('del', '--prefix', '')->{code}, 0, 'delete everything');

say_why('TTLs travel in JSON');
my $json = qq({"key":"t","value":"x","ttl_ms":3600000}\n{"key":"u","value":"y"}\n);
is($node->kvctl({ stdin => $json }, 'load', '--json')->{code}, 0, 'load');
($r = $node->kvctl('dump', '--json')->{out}) =~ s/"expires_ms":\d{13}\}/"ttl_ms":3600000}/;
is($r, $json, 'dump');

say_why('ranges of a dump');
is($node->kvctl('dump', '--prefix', 'u')->{out}, "u\ty\n", '--prefix');
is($node->kvctl('dump', '--start', 't', '--end', 'u', '--strings-only')->{out}, "t\tx\n", '--start and --end');

say_why('a bad line is named; of a file nothing is stored, and of a pipe what stands before it');
my @bad = (
	[ "no tab here", qr/no TAB between key and value/ ],
	[ "a\tb\tc", qr/more than one TAB/ ],
	[ "\tvalue", qr/key is empty/ ],
	[ "k\t\\q", qr/"\\q" is not an escape/ ], [ 'k' x 65537 . "\tv", qr/key has 65537 bytes; at most 65536/ ],
);
for my $bad (@bad) {
	$node->kvctl('del', '--prefix', '');
	spew("$dir/bad.tsv", join('', map { "k$_\tv\n" } 1 .. 5000) . "$bad->[0]\nafter\tx\n");
	$r = $node->kvctl('load', "$dir/bad.tsv");
	is($r->{code}, 2, 'load stops') or diag $r->{err};
	like($r->{err}, qr/^kvctl: load: \Q$dir\E\/bad\.tsv:5001: /, 'file and line');
	like($r->{err}, $bad->[1], 'what is wrong');
	is($node->kvctl('count')->{out}, "0\n", 'the file has changed nothing');
	$r = run_command('sh', '-c', 'cat "$0" | "$@"', "$dir/bad.tsv", kvd_bin('kvctl'), '-p', $node->port, 'load');
	like($r->{err}, qr/; 5000 records are stored for certain; .*--skip 5000/, 'how many are stored, how to go on');
	is($node->kvctl('count')->{out}, "5000\n", 'so many are stored');
}
$r = $node->kvctl({ stdin => "{\"key\":\"a\",\"value\":\"b\"}\n{\"key\":5}\n" }, 'load', '--json');
like($r->{err}, qr/^kvctl: load: stdin:2: .*; nothing was stored/, 'JSON from standard input too');
is($node->kvctl('load', "$dir/missing")->{code}, 2, 'a file that is not there');

say_why('the server dies during a load: what load counts as stored is stored');
$node->kvctl('del', '--prefix', '');
open my $out, '>', "$dir/big.tsv" or die $!;
print $out "key$_\t" . 'v' x 1000 . "\n" for 100000 .. 399999;
close $out or die $!;
my $log = "$dir/load.err";
my $fifo = "$dir/flow.tsv";
POSIX::mkfifo($fifo, 0600) or die "mkfifo: $!";
# It does not end by itself: however late we look, the kill meets a load.
my $feeder = start_command({ out => $fifo }, 'sh', '-c', 'cat "$1" && exec sleep 1000', 'sh', "$dir/big.tsv");
my $pid = start_command({ err => $log }, kvd_bin('kvctl'), '-p', $node->port, '--timeout', '10s', 'load', $fifo);
poll_until(sub { $node->kvctl('count')->{out} > 1000 }, 60, 'the load to begin');
$node->kill9('postmaster');
kill 'KILL', $feeder;
waitpid $feeder, 0;
poll_until(sub { waitpid($pid, 1) == $pid }, 60, 'the load to end');
my $code = $? >> 8;
like($code, qr/\A[35]\z/, 'load ends with "connection lost" or "outcome unknown"') or diag slurp($log);
my ($stored) = slurp($log) =~ /(\d+) records? (?:is|are) stored for certain/;
ok(defined $stored, 'it says how many are stored') or diag slurp($log);
$node->start;
my $count = $node->kvctl('count')->{out} + 0;
cmp_ok($count, '>=', $stored, "they are ($count of at least $stored)");
my ($skip) = slurp($log) =~ /--skip (\d+)/;
is($skip, $stored, 'it says how to go on');
$r = $node->kvctl('load', '--skip', $skip, "$dir/big.tsv");
is("$r->{code} $r->{out}", '0 ' . (300_000 - $skip) . "\n", 'what is left is loaded') or diag $r->{err};
is($node->kvctl('count')->{out}, "300000\n", '... which makes all');
$r = $node->kvctl('load', '--skip', 300_001, "$dir/big.tsv");
is($r->{code}, 2, 'more records to be left out than there are');

say_why('the server dies during a load and comes back: the load goes on by itself');
$node->kvctl('del', '--prefix', '');
unlink $log;
$pid = start_command({ err => $log }, kvd_bin('kvctl'), '-p', $node->port, '--timeout', '50s', 'load', "$dir/big.tsv");
poll_until(sub { $node->kvctl('count')->{out} > 1000 }, 60, 'the load to begin');
$node->kill9('postmaster');
$node->start;
$code = Kvd::Test::wait_for($pid, 300);
is($code, 0, 'it ends well') or diag slurp($log);
is($node->kvctl('count')->{out}, "300000\n", '... and all is there');

say_why('a dump leaves the old file or the whole new one: two at once, signals, a file that may not grow');
mkdir "$dir/safe" or die $!;
my $file = "$dir/safe/all.tsv";
my $unfinished = sub { return join ' ', glob "$dir/safe/*.tmp" };
my $held_dump = sub {
	my $p = start_command({ err => $log }, kvd_bin('kvctl'), '-p', $node->port, 'dump', $file);
	poll_until($unfinished, 60, 'the dump to begin');
	kill 'STOP', $p;
	return $p;
};
$pid = $held_dump->();
is($node->kvctl('dump', '--prefix', 'key1000', $file)->{out}, "100\n", 'another dump to the same file meanwhile');
my $small = slurp($file);
is($small, join('', map { "key$_\t" . 'v' x 1000 . "\n" } 100000 .. 100099), '... is complete');
isnt($unfinished->(), '', 'the first is still under way');
kill 'CONT', $pid;
is(Kvd::Test::wait_for($pid, 300), 0, 'the first ends') or diag slurp($log);
is(-s $file, -s "$dir/big.tsv", '... and has all of its own');
ok(slurp($file) eq slurp("$dir/big.tsv"), '... byte for byte');
spew($file, $small);
for my $signal (qw(INT TERM HUP)) {
	$pid = $held_dump->();
	kill $signal, $pid;
	kill 'CONT', $pid;
	poll_until(sub { waitpid($pid, 1) == $pid }, 60, 'the dump to end');
	is($? & 127, POSIX->can("SIG$signal")->(), "$signal ends it");
	ok(slurp($file) eq $small, '... the old file is there');
	is($unfinished->(), '', '... and nothing else');
}
for my $trap ('', 'trap "" XFSZ;') {
	$r = run_command('sh', '-c', "$trap ulimit -f 2000; exec \"\$0\" \"\$@\"", kvd_bin('kvctl'), '-p', $node->port,
		'dump', $file);
	isnt($r->{code}, 0, "no room for the file ($trap)");
	like($r->{err}, qr/^kvctl: dump: after \d+ records: cannot write the file: File too large/, '... is said') if $trap;
	ok(slurp($file) eq $small, '... the old file is there');
	is($unfinished->(), '', '... and nothing else');
}

is($node->stop, 0, 'the node stops');

say_why('sorted records are moved down as they are, although each batch of them also writes a session slot');
my $fresh = Kvd::Test->new('fresh')->init(memtable_size => '32MB')->start;
$r = $fresh->kvctl('load', "$dir/big.tsv");
is($r->{code}, 0, 'load') or diag $r->{err};
my $c = $fresh->client(timeout => 120);
is($c->checkpoint->{status}, 'OK', 'checkpoint');
my $stats = sub { return $c->stats('compaction.')->{"compaction.$_[0]"} };
poll_until(sub { $stats->('trivial_moves') > 0 && $stats->('running_total') == 0 }, 60, 'tables to be moved');
cmp_ok($stats->('bytes_out'), '<', 3_000_000, 'no more than a hundredth was written again');
is($fresh->stop, 0, 'the node stops');
done_testing;
