# The checks of the tree itself: each breach planted in a small tree must be reported, and nothing else.
use strict;
use warnings;
use Test::More;
use File::Basename qw(dirname);
use File::Path qw(make_path);
use File::Temp qw(tempdir);
use Cwd qw(abs_path);

my $tree = abs_path(dirname(__FILE__) . '/..');
my $dir  = tempdir('kvd_tools.XXXXXX', TMPDIR => 1, CLEANUP => 1);

# --- check_layers -----------------------------------------------------------
sub write_file
{
	my ($path, $text) = @_;
	make_path(dirname("$dir/$path"));
	open my $out, '>', "$dir/$path" or die "$path: $!";
	print $out $text;
	close $out or die "$path: $!";
	return;
}

# The lines check_layers prints for the copy.
sub complaints
{
	my $out = qx($tree/src/tools/check_layers $dir 2>&1);
	is($? >> 8, $out eq '' ? 0 : 1, 'exit code tells whether something was found');
	return split /\n/, $out;
}

sub header
{
	my ($guard, $text) = @_;
	return "#ifndef $guard\n#define $guard\n$text\n#endif\n";
}

# A small tree with headers of every kind
for my $name (qw(common/bytes port/fs port/clock backend/backend backend/kv),
	(map {"replication/$_"} qw(raft fetch consensus)),
	map {"storage/$_"} qw(kvstore wal lsm cache sstable entry memtable)) {
	(my $guard = uc "${name}_H") =~ tr{/}{_};
	write_file("src/include/$name.h", header($guard, ''));
}
write_file('src/interfaces/libkv/kv.h', "int kv;\n");
write_file('src/interfaces/libkv/libkv_internal.h', "int kv;\n");
write_file('src/storage/lsm/lsm_internal.h', "int lsm;\n");
write_file('src/common/config_internal.h', "int config;\n");

# Allowed
sub including
{
	my ($file, $code, @names) = @_;
	write_file($file, join('', map {qq(#include "$_"\n)} @names) . "$code\n");
	return;
}
including('src/storage/sstable/good.c', '', 'storage/cache.h', 'storage/entry.h', 'port/fs.h');
including('src/storage/lsm/good.c', '', 'storage/sstable.h', 'lsm_internal.h');
including('src/storage/good.c', '', map {"storage/$_.h"} qw(memtable lsm wal sstable cache));
including('src/backend/good.c', 'void f(void) { conn_recv(1); }', 'storage/kvstore.h', 'storage/wal.h');
including('src/backend/kv/good.c', '', 'backend/backend.h', 'backend/kv.h', 'storage/kvstore.h');
including('src/bin/kvctl/good.c', 'void f(void) { fork(); }', 'kv.h', 'common/bytes.h');
including('src/test/unit/good.c', 'void f(void) { open(); }', 'storage/lsm.h', 'lsm_internal.h');
write_file('src/ipc/good.c', <<'C');
/* open() in a comment, fork() too */
// system("x")
const char *s = "strcpy(a, b) \" gets(c)";
void f(void) { fs->open(1); reopen(2); a.close(3); }
C
is_deeply([complaints()], [], 'what is allowed is not reported');

my @planted;    # [ file, line, part of the message ]

sub plant
{
	my ($file, $text, @at) = @_;
	write_file($file, $text);
	push @planted, map { [ $file, @$_ ] } @at;
	return;
}

sub plant_include
{
	my ($file, $name, $message) = @_;
	plant($file, qq(extern int x;\n#include "$name"\n), [ 2, $message ]);
	return;
}
plant_include('src/common/up.c', 'port/fs.h', 'common may not include "port/fs.h" of port');
plant_include('src/ipc/up.c', 'storage/entry.h', 'ipc may not include "storage/entry.h"');
plant_include('src/storage/wal/side.c', 'storage/memtable.h', 'storage/wal may not include "storage/memtable.h"');
plant_include('src/storage/memtable/side.c', 'storage/cache.h', 'storage/memtable may not include');
plant_include('src/storage/cache/side.c', 'storage/sstable.h', 'storage/cache may not include');
plant_include('src/storage/sstable/up.c', 'storage/lsm.h', 'storage/sstable may not include');
plant_include('src/storage/lsm/up.c', 'storage/kvstore.h', 'storage/lsm may not include');
plant_include('src/backend/deep.c', 'storage/lsm.h', 'backend may not include "storage/lsm.h"');
plant_include('src/backend/raft.c', 'replication/raft.h', 'backend may not include "replication/raft.h"');
plant_include('src/backend/op_up.c', 'backend/kv.h', 'backend may not include "backend/kv.h" of backend/kv');
plant_include('src/replication/raft/impure.c', 'port/clock.h', 'replication/raft may not include');
plant_include('src/replication/peer/side.c', 'replication/fetch.h', 'replication/peer may not include');
plant_include('src/replication/members/up.c', 'replication/consensus.h', 'replication/members may not include');
plant_include('src/interfaces/libkv/up.c', 'storage/kvstore.h', 'src/interfaces/libkv may not include');
plant_include('src/bin/kvctl/deep.c', 'libkv_internal.h', 'src/bin may not include "libkv_internal.h"');
plant_include('contrib/kvbench/up.c', 'backend/backend.h', 'contrib may not include');
plant_include('src/storage/private.c', '../common/config_internal.h', 'by its path below src/include');
plant_include('src/storage/other.c', 'lsm_internal.h', 'not beside this file');
plant_include('src/port/typo.c', 'port/file_system.h', 'is not in src/include');
plant('src/newroom/a.c', "int x;\n", [ 1, 'this folder is no room' ]);
plant('src/ipc/calls.c', "void f(void) {\n\tfd = open(p);\n\tx = 1 + fork ();\n\tsprintf(a, b); strcpy(a, b);\n}\n",
	[ 2, 'open() is a system call' ],
	[ 3, 'fork() is a system call' ],
	[ 4, 'sprintf() is banned' ],
	[ 4, 'strcpy() is banned' ]);
plant('src/backend/calls.c', "void f(void) {\n\tfork();\n}\n", [ 2, 'fork() is a system call' ]);
plant('src/port/calls.c', "void f(void) {\n\tsystem(p);\n}\n", [ 2, 'system() is banned' ]);
plant('src/include/ipc/guard.h', header('GUARD_H', ''), [ 1, 'the include guard must be IPC_GUARD_H' ]);
plant('src/include/ipc/noguard.h', "int x;\n", [ 1, 'the include guard must be IPC_NOGUARD_H' ]);
plant('src/include/ipc/alone.h', header('IPC_ALONE_H', 'uint32_t f(void);'), [ 1, 'does not compile alone' ]);
plant('src/ipc/long.c', "x;\n" x 901, [ 901, 'the file has 901 lines' ]);
plant('src/ipc/full.c', "x;\n" x 900);
plant('src/ipc/wide.c', join("\n\t", '', 'x' x 117, 'x' x 116, "\xc3\xa9" . 'x' x 115, 'X(' . 'x' x 200, ''),
	[ 2, 'the line has 121 columns' ]);
plant('src/tools/wide', 'x' x 121 . "\n", [ 1, 'the line has 121 columns' ]);
plant('src/tools/backend_statics', "# listed\nstate.c listed gone\n", [ 2, 'no such variable' ]);
plant('src/backend/state.c', <<'C', map { [ $_, 'is not in src/tools/backend_statics' ] } 1, 4, 5, 11);
static int listed, other = 1;
static const char *const words[] = { "a", "b" };
static int declared(int a, int b);
const char *name;
static struct {
	int a, b;
} both;
static int
declared(int a, int b)
{
	static char text[N + 1];
}
C

my @got = complaints();
for my $p (@planted) {
	my ($file, $line, $message) = @$p;
	my @match = grep { index($_, "$file:$line: ") == 0 && index($_, $message) >= 0 } @got;
	is(scalar @match, 1, "$file:$line: $message");
	@got = grep { !@match || $_ ne $match[0] } @got;
}
is_deeply(\@got, [], 'nothing else is reported');
like(scalar qx($tree/src/tools/check_layers $dir --changed src/include/ipc/alone.h 2>&1), qr/does not compile alone/,
	'a changed header is compiled');
unlike(scalar qx($tree/src/tools/check_layers $dir --changed 2>&1), qr/does not compile alone/, '... and no other');

# Two rooms that may include each other: the table itself is refused.
open my $script, '<', "$tree/src/tools/check_layers" or die;
my $circle = do { local $/; <$script> };
$circle =~ s/('common' +=> \[)\]/$1 'port' ]/ or die 'check_layers has no row for common';
write_file('circle', $circle);
like(scalar qx($^X $dir/circle $dir 2>&1), qr/\Acheck_layers: %MAY has a circle through /, 'a circle of rooms');

# --- pack_page --------------------------------------------------------------
SKIP: {
	my $pack = ($ENV{KVD_BUILD} || "$tree/build") . '/tools/pack_page';
	skip 'the programs are not built here', 6 if !-x $pack;
	my $packed = sub {
		my ($main, $other) = @_;
		write_file('page/main.js', $main);
		write_file('page/other.js', $other);
		return scalar qx($pack $dir/page/page.html 2>&1);
	};
	write_file('page/page.html',
		qq(<link rel="stylesheet" href="page.css">\n<script type="module" src="main.js"></script>\n));
	write_file('page/page.css', "p { color: red; }\n");
	my $import = "import { f } from './other.js';\n";
	my $made = $packed->("${import}f();\n", "${import}export function f() {\n}\n");
	like($made, qr/<script type=[^>]+>function f\(\) \{\\n"\n\t"\}\\n"\n\t"f\(\);/, 'scripts become one, each once');
	like($packed->("const a = 1;\n", ''), qr/>const a = 1;\\n"/, '... those that are imported');
	like($packed->("${import}const f = 1;\n", "function f() {\n}\n"), qr/another script has a f, too/, 'a name twice');
	like($packed->("'</script>';\n", ''), qr/write "<\/s"/, 'what would end the part');
	like($packed->("import './other.js';\n", ''), qr/an import is written/, 'an import of another form');
	like($packed->("import { a } from './none.js';\n", ''), qr/cannot open .*none\.js/, 'a file that is missing');
}

# --- test_deps --------------------------------------------------------------
my $deps = "$tree/src/tools/test_deps";

# A PATH without prove and without a package manager
mkdir "$dir/bin" or die;
for my $program (qw(sh id perl pkg-config cc)) {
	my ($found) = grep { -x } map { "$_/$program" } split /:/, $ENV{PATH};
	symlink $found, "$dir/bin/$program" if defined $found;
}
my $sh = (grep { -x } map { "$_/sh" } split /:/, $ENV{PATH})[0];
my $out = qx(PATH=$dir/bin $sh $deps 2>&1);
is($? >> 8, 1, 'test_deps fails when prove is missing and cannot be installed');
like($out, qr/\AThe tests need packages that are missing. On Debian:  sudo apt-get install -y [^\n]*perl[^\n]*\n\z/,
	'and says what to run');

# With one: it is asked for what is missing, quietly.
open my $apt, '>', "$dir/bin/apt-get" or die;
print $apt <<"SH";
#!$sh
echo chatter
echo "\$*" >>$dir/asked
case "\$*" in *install*) [ -e $dir/updated ];; *update*) : >$dir/updated;; esac
SH
close $apt or die;
chmod 0755, "$dir/bin/apt-get" or die;
for my $program (qw(env mktemp rm tail)) {
	my ($found) = grep { -x } map { "$_/$program" } split /:/, $ENV{PATH};
	symlink $found, "$dir/bin/$program";
}
open my $sudo, '>', "$dir/bin/sudo" or die;    # where we are not root
print $sudo "#!$sh\nshift\nexec \"\$@\"\n";
close $sudo or die;
chmod 0755, "$dir/bin/sudo" or die;
open my $rc, '>', "$dir/bin/update-rc.d" or die;
print $rc "#!$sh\necho \"\$*\" >>$dir/services\n";
close $rc or die;
chmod 0755, "$dir/bin/update-rc.d" or die;
symlink((grep { -x } map { "$_/true" } split /:/, $ENV{PATH})[0], "$dir/bin/true");
$out = qx(PATH=$dir/bin $sh $deps 2>&1);
is($?, 0, 'test_deps installs');
like($out, qr/\Ainstalling [^\n]*perl[^\n]*\n\z/, 'in one line');
open my $asked, '<', "$dir/asked" or die;
my @asked = <$asked>;
like($asked[0], qr/^-qq install -y --no-install-recommends .*perl/, 'asking for what is missing');
like($asked[1], qr/^-qq update$/, 'after a failure for new lists');
like($asked[2], qr/^-qq install/, 'and once more');
is(scalar @asked, 3, 'no further');
unlike("@asked", qr/redis|etcd|nginx|prometheus/, 'no server is installed unasked');
qx(PATH=$dir/bin $sh $deps peers 2>&1);
like(qx(cat $dir/services), qr/^redis-server disable$/m, 'the service of a package is disabled');
my %installs = (tap => '', check => '', 'check-world' => 'peers npm s3 world');
for my $target (sort keys %installs) {
	my $steps = qx(MAKEFLAGS= make -n -C $tree MAKE=true stages=true $target 2>&1);
	is(join(' ', $steps =~ /test_deps (\w+)/g), $installs{$target}, "what make $target installs beyond the libraries");
}

# Optional packages are installed when nothing else is missing, and the tests run without them.
symlink((grep { -x } map { "$_/prove" } split /:/, $ENV{PATH})[0], "$dir/bin/prove");
like(qx(PATH=$dir/bin $sh $deps peers 2>&1), qr/\Ainstalling [^\n]*curl[^\n]* redis-server/, 'optional packages alone');
unlink "$dir/bin/apt-get";
symlink((grep { -x } map { "$_/false" } split /:/, $ENV{PATH})[0], "$dir/bin/apt-get");
like(qx(PATH=$dir/bin $sh $deps peers 2>&1), qr/Could not install .*curl.* The suites skip/,
	'their failure is reported');
is($?, 0, 'and does not stop the tests');
unlink "$dir/bin/apt-get";
is(qx(PATH=$dir/bin $sh $deps peers 2>&1), '', 'without a package manager they are left out');

# --- run_stages -------------------------------------------------------------
write_file('make', <<"SH");
#!$sh
[ "\$2" = early ] || { echo 'ok 1 # skip zsh is not installed'; exit 0; }
printf '%s\\n' "#   Failed test 'the sum'" '#          got: 3' 't/a.t (Wstat: 256 (exited 1) Tests: 2 Failed: 1)'
printf '%s\\n' '2.1 1.0 t/b.t' '9.0 3.0 t/c.t' >$dir/logs/times
exit 1
SH
chmod 0755, "$dir/make" or die;
$out = qx($tree/src/tools/run_stages $dir/logs $dir/make early late);
is($? >> 8, 1, 'run_stages fails if a stage did');
like($out, qr{^The slowest suites.*\n +9 s, CPU +3 s  t/c\.t\n +2 s, CPU +1 s  t/b\.t\n}m,
	'it names the slowest suites');
my ($summary) = $out =~ /^(early +FAILED.*)/ms;
like($summary, qr/^late +ok .*\n +skipped: zsh is not installed$/m, 'the later stages still run');
like($summary, qr/skipped: .*Failed test 'the sum'\n +# +got: 3\n/s, 'the complaint follows the lines of all stages');
like($summary, qr{\nFAILED early t/a\.t\n\z}, 'the last line names the suite');
unlike(qx($tree/src/tools/run_stages $dir/logs $dir/make late), qr/FAILED|From/, 'success has neither');
$out = qx($tree/src/tools/run_stages $dir/logs $dir/make test-programs --beside early late);
is($? >> 8, 1, 'a stage in the background can fail the run');
like($out, qr{^late +ok .*Failed test 'the sum'.*\nFAILED early t/a\.t\n\z}ms, '... and is reported like the others');

# --- check_released ---------------------------------------------------------
write_file('release/t/fails.t', <<'PERL');
use Test::More;
pass('a key');
fail('... has 17 bytes');
subtest group => sub { fail('inner') };
fail('last');
done_testing;
PERL
write_file('release/t/dies.t', "use Test::More; pass('first'); die;\n");

# Whether it passes, and the differences that are not expected.
sub differences
{
	my ($suite, $reason, @tests) = @_;
	write_file('list', join '', "$reason\n", map {"    t/$suite.t: $_\n"} @tests);
	my $said = qx($tree/src/tools/check_released $dir/release $dir/list t/$suite.t 2>&1);
	return join '|', $? == 0 ? 'passes' : 'fails', $said =~ /(?:DIFFERS \S+|list:\d+:|check_released: the) (.*)/g;
}
is(differences(fails => ''), 'fails|a key ... has 17 bytes|inner|last', 'check_released names each difference');
is(differences(fails => 'addition: x', 'a key ... has * bytes', 'inner'), 'fails|last', '... that is not listed');
is(differences(fails => 'addition: x', 'a key *', 'inner', 'last'), 'passes', '... and passes if all are');
is(differences(fails => 'declared break: x', '*'), 'passes', '... also as a declared break');
is(differences(dies => 'addition: x', '*'), 'fails|the suite dies after first', 'a suite that dies differs');
is(differences(dies => 'addition: x', 'the suite dies after *'), 'passes', '... unless its death is listed');
like(differences(fails => 'new default: x', '*'), qr/\Afails\|write "corrected result:"/, 'another reason is refused');
is(differences(none => ''), 'fails|release has no suite t/none.t', '... and so is an unknown suite');

# --- time_suite -------------------------------------------------------------
system "$tree/src/tools/time_suite", "$dir/times", $^X, '-e', '1 while (times)[0] + (times)[1] < 0.2; exit 3', 't/d.t';
is($? >> 8, 3, "time_suite has the suite's exit code");
like(qx(cat $dir/times), qr{\A[\d.]+\t(?!0\.[01])[\d.]+\tt/d\.t\n\z}, '... and notes its times');

# --- stress -----------------------------------------------------------------
is(qx($tree/src/tools/stress 2 echo x),
	"stress: round 1 of 2\nx\nstress: round 2 of 2\nx\nstress: all 2 rounds have passed\n", 'stress repeats a command');
like(qx($tree/src/tools/stress 5 mkdir $dir/once 2>&1), qr/round 2 of 5 has failed\n\z/,
	'it stops at the first failure');
is($? >> 8, 1, '... and fails');

done_testing();
