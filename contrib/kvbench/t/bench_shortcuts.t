#!/usr/bin/perl
#
# bench_shortcuts.t - each shortcut has a workload, and a row that misses its shortcut fails. No speed is judged.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/../../../t";
use File::Basename qw(dirname);
use File::Path qw(make_path);
use Kvd::Test;

plan skip_all => 'redis-cli is not installed' if !grep { -x "$_/redis-cli" } split /:/, $ENV{PATH};
plan skip_all => 'the CPU times come from /proc' if !-e '/proc/self/schedstat';

my ($root, $bench) = ("$FindBin::Bin/../../..", "$FindBin::Bin/../bench_shortcuts");
my @TRIAL = qw(--rounds 2 --seconds 0.005 join);
$ENV{KVD_BIN} = dirname(kvd_bin('kvd'));

my $r = run_command($bench, '--list');
is($r->{code}, 0, 'each shortcut has a workload') or diag $r->{err};
like(run_command($bench, 'nosuch')->{err}, qr/no shortcut "nosuch"/, 'an unknown name is refused');

my $copy = test_dir() . '/copy';
make_path("$copy/contrib/kvbench", "$copy/src/ipc");
run_command('cp', $bench, glob("$FindBin::Bin/../Bench*.pm"), "$copy/contrib/kvbench");
symlink "$root/t", "$copy/t" or die "cannot link $copy/t: $!\n";
spew("$copy/src/ipc/shortcut.c", slurp("$root/src/ipc/shortcut.c") . '[SHORTCUT_NEW] = { "no-new", "path.new" },');
like(run_command("$copy/contrib/kvbench/bench_shortcuts", '--list')->{err}, qr/no workload for no-new/,
	'a new shortcut needs a workload');

$r = run_command({ timeout => 300 }, $bench, @TRIAL);
is($r->{code}, 0, 'a short run') or diag $r->{err};
like($r->{out}, qr/^\| no-join \|(?: [^|]+ \|){13} [1-9][\d,]* \| unclear \|$/m,
	'... fills each cell, and gives no verdict from two rounds');

# This server has the same words on both sides.
my $bin = test_dir() . '/bin';
make_path($bin);
symlink kvd_bin('kvctl'), "$bin/kvctl" or die "cannot link $bin/kvctl: $!\n";
for ([ 'no-join', qr/path\.join has not risen/, 'never' ], [ '', qr/although the shortcut is off/, 'always' ]) {
	my ($words, $message, $when) = @$_;
	spew("$bin/kvd", "#!/bin/sh\nKVD_TEST_PATHS=$words exec '" . kvd_bin('kvd') . "' \"\$@\"\n");
	chmod 0755, "$bin/kvd";
	local $ENV{KVD_BIN} = $bin;
	$r = run_command({ timeout => 300 }, $bench, @TRIAL);
	is($r->{code}, 1, "a shortcut that is $when taken fails the run");
	like($r->{err}, $message, '... with the reason');
}

done_testing;
