#!/usr/bin/perl
#
# kvctl.t - kvctl watch: what it prints, the command that it runs, and its cursor file.
#
# Why so: scripts rely on the rows, on the exit codes, and on each event being handled at least once. Most watches here
# read the past with --from and end with --count, so nothing depends on timing.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Proto qw(op);
use Kvd::Terminal;
use Kvd::Test;
use Kvd::Watcher;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $c = $node->client;

my @v = map { $_->{version} } $c->put('a:1', 'one'), $c->put('b', 'other'), $c->put('a:1', "t\two"),
	$c->batch([ map { op(kind => 'put', key => "a:$_", value => $_) } 2, 3 ]), $c->delete('a:1');
$v[5] = $node->kvctl('del', '--range', 'a:2', 'a:9')->{out} + 0;

sub watch { return $node->kvctl('watch', '--from', $v[0], @_) }
sub rows { return join '', map { join("\t", @$_) . "\n" } @_ }
sub wait_text { my ($file, $text) = @_; return poll_until(sub { -e $file && slurp($file) =~ $text }, 60, "$text") }

# --- rows ----------------------------------------------------------------------------------------------

my @all = ([ $v[0], 'put', 'a:1', 'one' ], [ $v[2], 'put', 'a:1', 't\two' ], [ $v[3], 'put', 'a:2', 2 ],
	[ $v[3] + 1, 'put', 'a:3', 3 ], [ $v[4], 'delete', 'a:1', '' ], [ $v[5], 'range', 'a:2', 'a:9' ]);
is_deeply(watch('--prefix', 'a:', '--count', 6), { code => 0, out => rows(@all), err => '' }, 'a prefix');
is(watch('--prefix', 'a:', '--count', 3)->{out}, rows(@all[ 0 .. 3 ]), '--count does not cut a batch');
is(watch('--range', 'a:3', '', '--count', 3)->{out},
	rows([ $v[1], 'put', 'b', 'other' ], $all[3], [ $v[5], 'range', 'a:3', 'a:9' ]), 'a range without an end');
is(watch('a:1', '--prev', '--count', 3)->{out},
	rows([ @{ $all[0] }, '' ], [ @{ $all[1] }, 'one' ], [ @{ $all[4] }, 't\two' ]), 'a key, with previous values');
is(watch('--range', 'a:2', 'a:4', '--expand', '--keys', '--count', 4)->{out} =~ s/^\d+\t//mgr,
	rows(map { my $event = $_; map { [ $event, "a:$_", '' ] } 2, 3 } qw(put delete)), '--expand and --keys');
is($node->kvctl('watch', '--prefix', 'a:', '--from', $v[3], '--initial', '--count', 2)->{out}, rows(@all[ 1 .. 3 ]),
	'--initial begins with the keys as of the cursor');
is(watch('a:3', '--count', 2, '--format', 'json')->{out},
	sprintf(qq({"version":%s,"event":"put","key":"a:3","value":"3"}\n)
		. qq({"version":%s,"event":"delete","key":"a:3","value":null}\n), $v[3] + 1, $v[5]), 'JSON');
is(watch('b', '--count', 1, '--format', 'csv')->{out} =~ s/\r//gr, "version,event,key,value\n$v[1],put,b,other\n",
	'CSV');
like(watch('b', '--count', 1, '--format', 'table')->{out},
	qr/\Aversion +\| event .*\n[-+]+\n$v[1] +\| put +\| b +\| other\n\z/, 'a table');
is($node->kvctl('--complete', 'watch', '--cur')->{out}, "--cursor-file\n", 'completion');
my $long = 'k' x 65536;
$c->put($long, 'v');
like($node->kvctl({ stdin => "watch $long --from $v[0] --count 1\n" })->{out}, qr/\tput\tk+\tv\n\z/, 'the longest key');
my $brief = $c->put('brief', 'v', ttl => 50)->{version};
like($node->kvctl('watch', 'brief', '--from', $brief, '--count', 2)->{out}, qr/\texpire\tbrief\t\n\z/, 'an expiry');

for my $case ([ [], qr/name a key/ ], [ [ 'k', 'cat' ], qr/write -- before a command/ ], [ [''], qr/key is empty/ ],
	[ [ '--range', 'a' ], qr/START and END/ ], [ [ '--range', 'b', 'a' ], qr/no key can be/ ],
	[ [ '--prefix', 'a', '--range' ], qr/either/ ], [ [ 'k', '--from', 'noon' ], qr/"noon" is not a cursor/ ],
	[ [ 'k', '--from', '' ], qr/--from is empty/ ], [ [ 'k', '--cursor-file', "$dir/no/such" ], qr/cannot create/ ]) {
	my $r = $node->kvctl('watch', @{ $case->[0] });
	like("$r->{code} $r->{err}", qr/\A2 .*$case->[1]/, "wrong usage: @{ $case->[0] }" =~ s/\Q$dir//r);
}
is($node->kvctl('watch', 'k', '--from', 1 << 60)->{code}, 4, 'a cursor from the future is refused');

# --- a command for each event --------------------------------------------------------------------------

my @show = ('--', 'sh', '-c', 'echo "$KVD_VERSION $KVD_EVENT $KVD_KEY $KVD_END <$(cat)>"');
is(watch('--prefix', 'a:', '--count', 6, '-q', @show)->{out} =~ s/.*3>\n//sr,
	"$v[4] delete a:1  <>\n$v[5] range a:2 a:9 <>\n", 'the environment of a command');
is(watch('b', '--count', 1, @show)->{out}, "$v[1]\tput\tb\tother\n$v[1] put b  <other>\n", 'it runs after the row');
$c->put("c\n\0", 'x' x 1_000_000);
like(watch('--prefix', 'c', '--count', 1, '-q', '--', 'sh', '-c', 'printf "%s " "$KVD_KEY"; wc -c')->{out},
	qr/\Ac\\n\\x00 +1000000\n\z/, 'the key is escaped, and a large value arrives whole');
is(watch('--prefix', 'c', '--count', 1, '-q', '--', 'true')->{code}, 0, 'a command need not read it');
like(watch('b', '--', "$dir/absent")->{err}, qr/cannot run .*absent|exit code 127/, 'a command that does not exist');

my @resumed = ('--prefix', 'a:', '-q', '--cursor-file', "$dir/cursor");
my $r = watch(@resumed, '--', 'sh', '-c', 'echo $KVD_KEY; [ $KVD_KEY != a:3 ]');
is("$r->{code} $r->{out}", "2 a:1\na:1\na:2\na:3\n", 'a command that fails ends the watch');
like($r->{err}, qr/sh failed with exit code 1 at the event of version/, '... with a message');
is(watch(@resumed, '--initial', '--count', 3, '--', 'sh', '-c', 'echo $KVD_KEY')->{out}, "a:2\na:3\na:1\n",
	'the next start repeats that change, whatever --from and --initial say');

# --- restarts and signals ------------------------------------------------------------------------------

my $watcher = Kvd::Watcher->start('w', 'kv://127.0.0.1:' . $node->port . '/?timeout=50s', '--prefix', 'r');
my $pid = start_command({ out => "$dir/local", err => "$dir/local" }, kvd_bin('kvctl'), '-D', $node->dir, 'watch', 'r2',
	'--format', 'csv');
wait_text("$dir/local", qr/^version/);
$c->put('r1', 'before');
$node->restart;
$c = $node->client;
$c->put('r2', 'after');
$watcher->check('after a restart of the server');
$watcher->stop;
$c->put('r1', 'meanwhile');
$c->delete('r2');
$watcher->resume;
$watcher->check('after its own restart');
is(join(' ', map {"$_->[1]:$_->[2]"} $watcher->events), 'put:r1 put:r2 put:r1 delete:r2', '... it has each event once');
$watcher->stop;
ok(wait_text("$dir/local", qr/put,r2,after\s+\d+,delete,r2/), 'with -D it logs in with the new admin.key');
kill 'INT', $pid;
is(Kvd::Test::wait_for($pid, 60), -2, 'SIGINT ends it');

SKIP: {
	skip 'no pseudo terminal', 1 if !has_terminal();
	# The command sends the signal, so that it comes while the watch runs.
	$r = on_terminal({ ahead => "watch b --from $v[0] -- sh -c 'kill -INT \$PPID'\nget r1\n\\q\n" },
		kvd_bin('kvctl'), '-p', $node->port, '--timeout', '50s');
	like("$r->{code} $r->{screen}", qr/\A0 .*\| other\n.*^meanwhile$/ms, 'in the shell, Ctrl-C ends only the watch');
}

# --- refusals ------------------------------------------------------------------------------------------

spew("$dir/password", "secret-enough\n");
is($node->kvctl('user', 'add', 'ann', 'a:=r', '--password-file', "$dir/password")->{code}, 0, 'a user');
{
	local @ENV{qw(KVD_USER KVD_PASSWORD_FILE)} = ('ann', "$dir/password");
	is(watch('b')->{code}, 4, 'a key that the user may not read is refused');
	$r = watch('--prefix', '', '--count', 6);
	is($r->{out}, rows(@all), 'of a range, the user gets the allowed part');
	like(watch(qw(--range a z --count 6))->{err}, qr/you may not read all.*--yes/, '... but only with --yes');
}

is($node->kvctl('history', '--compact', $c->put('last', 'v')->{version})->{code}, 0, 'the history is discarded');
$r = watch('b');
like("$r->{code} $r->{err}", qr/\A4 .*--initial/, 'a cursor that is too old');
like(watch(@resumed)->{err}, qr/remove the cursor file/, '... also in a file');

is($node->stop, 0, 'stop');
done_testing;
