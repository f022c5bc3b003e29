#!/usr/bin/perl
#
# 094_mistakes.t - src/tools/mistakes counts a mistake as caught only if the mistake fails the case that its row names.
#
# Why so: the tool runs in a tiny tree whose program is a shell script, so nothing is compiled.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use File::Basename qw(dirname);
use File::Path qw(make_path);
use Kvd::Test;

delete @ENV{qw(MAKE MAKEFLAGS MFLAGS)};
my $tree = test_dir() . '/tree';
my %files = (
	'GNUmakefile' => "suite-programs:\n\tsh -n src/program && mkdir -p build/bin && cp src/program build/bin\n",
	'README.md' => "## What it promises\n\n- **It counts.** Always.\n",
	'doc/dev/rules.md' => "| L1 | a rule |\n",
	'src/program' => "echo one\necho two # idle\n",
	'src/replication/raft/bug.h' => "X(OFTEN, \"\") X(RARE, \"\")\n",
	'src/test/sim/sim.h' => '',
	'src/test/sim/bugs.c' => '{ "RARE", "" }',
	't/red.t' => 'print "not ok 1 - first\n"; exit 1',
	't/skipped.t' => 'print "1..0 # SKIP no Redis\n"',
	't/partly.t' => 'print "1..2\nok 1 - first\nok 2 # skip no history at $ENV{KVD_REPOSITORY}\n"',
	't/counts.t' => 'use Test::More tests => 2; $_ = qx(sh "$ENV{KVD_BIN}/program");
		ok(scalar /one/, "first"); ok(scalar /two/, "second")');
for my $name (keys %files) {
	make_path(dirname("$tree/$name"));
	spew("$tree/$name", $files{$name});
}

sub row
{
	my ($name, %fields) = @_;
	%fields = (in => 'src/program', replace => 'one', with => 'six', fails => 't/counts.t: first', %fields);
	return join '', "$name: It counts; L1\n", map {"\t$_ $fields{$_}\n"} sort keys %fields;
}

sub mistakes
{
	my ($table, @arguments) = @_;
	spew("$tree/src/test/mistakes", $table);
	my $r = run_command('sh', '-c', 'cd "$0" && exec "$@"', $tree, "$FindBin::Bin/../src/tools/mistakes", @arguments);
	return ($r->{code} == 0 ? 'passes' : 'fails') . "\n$r->{out}$r->{err}";
}

my $table = row('good') . row('idle', replace => 'idle') . row('other', replace => 'two') . row('broken', with => '(')
	. row('red', fails => 't/red.t: first') . row('skipped', fails => 't/skipped.t: first')
	. row('left-out', fails => 't/partly.t: second') . row('beside-a-skip', fails => 't/partly.t: first');
my $said = mistakes($table, 'build');
like($said, qr/\Afails\n.*ROWS='idle other broken red beside-a-skip'/s, 'the run names each row that is not caught');
like($said, qr/^$_/m, $_)
	for 'good: caught', 'idle: it SURVIVES', 'other: .* not at "first"', 'broken: it does not compile',
	'red: .* also fails without it', 'skipped: NOT TRIED.*no Redis', 'left-out: NOT TRIED.*no history at /.*/tree$',
	'beside-a-skip: it SURVIVES';
like(mistakes($table, qw(build good skipped)), qr/\Apasses\n.*not tried.*ROWS='skipped'.*caught 1 of 1/s,
	'a skipped case is named, and is no failure');
like(mistakes($table, qw(build skipped)), qr/\Afails\n.*nothing was tried/s, '... unless nothing else was tried');
is(slurp("$tree/$_"), $files{'src/program'}, "$_ is untouched") for qw(src/program build/bin/program);
like(mistakes($table, qw(build good)), qr/\Apasses\n.*caught 1 of 1/s, 'a row can be chosen');
like(mistakes($table, qw(build god)), qr/\Afails\n.*no row/, '... but not by a wrong name');
like(mistakes($table, "$tree/build"), qr/\Afails\n.*would share/, 'the copy never builds in the original');

is(mistakes(row('a', replace => 'one  echo'), '--check'), "passes\n", 'the check ignores the kind of white space');
like(mistakes(row('a') . "OFTEN: L1\n\tsimulator kvsim\n", '--list'), qr/^L1: a \(t\/counts.t\), OFTEN \(kvsim\)$/m,
	'the list says what covers a rule');
like(mistakes($_->[0], '--check'), qr/\Afails\n.*\Q$_->[1]/s, "the check says: $_->[1]")
	for [ row('a', replace => 'gone'), '0 times' ], [ row('a', replace => 'echo'), '2 times' ],
	[ row('a', fails => 't/gone.t: x'), 'no file t/gone.t' ], [ row('a', fails => 't/counts.t'), 'write the fields' ],
	[ row('a', typo => 1), 'neither a new row' ], [ row('a') . row('a'), 'another row is called a' ],
	[ "\n", 'no mistake breaks "It counts"' ], [ "\n", 'no mistake breaks "L1"' ],
	[ "GONE: L1\n\tsimulator kvsim\n", 'it is not in' ], [ "RARE: L1\n\tsimulator kvsim\n", 'lets kvsim miss it' ];
done_testing;
