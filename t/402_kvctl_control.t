#!/usr/bin/perl
#
# 402_kvctl_control.t - start, stop, restart, reload, status.
#
# Why so: operators and init scripts act on the exit codes, so each must be true at the moment the command returns:
# after start the server answers, after stop its process is gone and a new one can start at once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;
use Fcntl qw(F_SETLK F_WRLCK SEEK_SET);

my $base = test_dir();
my $dir = "$base/server";
my @small = map { "$_ = $Kvd::Test::SMALL{$_}\n" } sort keys %Kvd::Test::SMALL;
my %pids; # servers of this test that may be running

# The commands that control the process ask no server, and refuse --timeout.
sub patience { return $_[0] =~ /\A(?:start|stop|restart|reload|status)\z/ ? () : qw(--timeout 50s) }

sub ctl
{
	my ($where, @args) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $where, patience($args[0]), @args);
	$pids{$1} = 1 if $r->{out} =~ /process (\d+)/;
	return $r;
}

# These servers are nobody's children.
END { kill 'KILL', keys %pids if %pids }

my $r;
for my $command (qw(status stop reload restart)) {
	$r = ctl($dir, $command, $command eq 'restart' ? qw(-p 0) : ());
	like("$r->{code} $r->{err}", qr/\A2 .*"\Q$dir\E" is no data directory/, "$command refuses a mistyped directory");
}
ok(!-e $dir, '... and makes none');
is(run_command(kvd_bin('kvctl'), 'start')->{code}, 2, 'start needs -D');

is(run_command(kvd_bin('kvd'), '-D', $dir, '--init-only')->{code}, 0, 'make a directory with small buffers');
open my $conf, '>>', "$dir/kvd.conf" or die $!;
print $conf @small;
close $conf or die $!;
$r = ctl($dir, 'status');
like("$r->{code} $r->{err}", qr/\A3 .*no server is running in "\Q$dir\E"/, 'status without a server');
is(ctl($dir, $_)->{code}, 3, "$_ without a server") for qw(stop reload);

$r = ctl($dir, 'start');
is($r->{code}, 0, 'start') or diag $r->{err};
my ($pid) = $r->{out} =~ /server is ready: process (\d+)/;
ok(kill(0, $pid), 'its process runs');
is((stat "$dir/kvd.log")[2] & 07777, 0600, 'its log is private');
is(ctl($dir, 'put', 'a', '1')->{code}, 0, 'it answers');
is(ctl($dir, 'status')->{code}, 0, 'status: running');
like(ctl($dir, 'status', '--format', 'json')->{out}, qr/^\{"state":"ready","pid":$pid,"listen":"127\.0\.0\.1",/,
	'status as JSON');
$r = ctl($dir, 'start');
is($r->{code}, 4, 'a second start is refused');
like($r->{err}, qr/running in .* already: process $pid/, 'and names the first');
is(ctl($dir, 'reload')->{code}, 0, 'reload');

for my $mode (qw(smart fast immediate)) {
	$r = ctl($dir, 'restart', '-m', $mode);
	is($r->{code}, 0, "restart, $mode") or diag $r->{err};
	my ($new) = $r->{out} =~ /server is ready: process (\d+)/;
	isnt($new, $pid, 'another process');
	$pid = $new;
	is(ctl($dir, 'get', 'a')->{out}, '1', 'with the same data');
}
is(ctl($dir, 'stop', '-m', 'softly')->{code}, 2, 'an unknown mode');
$r = ctl($dir, 'stop');
is($r->{code}, 0, 'stop');
# Its parent is init by now, which may take a moment to collect it: a zombie counts as gone.
ok(poll_until(sub { !Kvd::Test::processes()->{$pid} }, 60, 'the process to go'), 'the process is gone');
is(ctl($dir, 'status')->{code}, 3, 'status: not running');
is(ctl($dir, 'get', 'a')->{code}, 3, 'a command finds no server');

say_why('a server that dies at its start: its last words are shown');
open $conf, '>>', "$dir/kvd.conf" or die $!;
print $conf "frobnicate = 1\n";
close $conf or die $!;
$r = ctl($dir, 'start');
is($r->{code}, 4, 'start of a bad configuration');
like($r->{err}, qr/the server ended with exit code 1/, 'how it ended');
like($r->{err}, qr/^last lines of .*kvd\.log:\n.*frobnicate/ms, 'what it said');
spew("$dir/kvd.conf", join '', @small);

say_why('a pid file that a kill left behind is not believed');
is(ctl($dir, 'start')->{code}, 0, 'start');
my ($killed) = slurp("$dir/postmaster.pid") =~ /\A(\d+)/;
kill 'KILL', $killed;
poll_until(sub { ctl($dir, 'status')->{code} == 3 }, 60, 'status to see it');
ok(-e "$dir/postmaster.pid", 'the pid file is still there');
is(ctl($dir, 'stop')->{code}, 3, 'stop signals nobody');
is(ctl($dir, 'start', '-c', 'log_level=debug', '-c', 'l0_trigger=3')->{code}, 0, 'start again, with settings');
is(ctl($dir, 'config', 'get', 'log_level')->{out}, "debug\n", 'which is in force');
is(ctl($dir, 'config', 'get', 'l0_trigger')->{out}, "3\n", 'the second too');
is(ctl($dir, 'get', 'a')->{out}, '1', 'data is there');
is(ctl($dir, 'stop')->{code}, 0, 'stop');

say_why('after a kill -9 the next start need not be waited for, though the dead server\'s lock and children linger');
for my $round (1 .. 3) {
	is(ctl($dir, 'start')->{code}, 0, 'start') if $round == 1;
	my ($victim) = slurp("$dir/postmaster.pid") =~ /\A(\d+)/;
	kill 'KILL', $victim;
	$r = ctl($dir, 'start');
	is($r->{code}, 0, "kill and start at once, round $round") or diag $r->{err};
	isnt((slurp("$dir/postmaster.pid") =~ /\A(\d+)/)[0], $victim, 'another process');
}
is(ctl($dir, 'stop')->{code}, 0, 'stop');

say_why('settings count when the directory is made too: the size of log files is fixed then');
my $sized = "$base/sized";
my @c = map { ('-c', "$_=$Kvd::Test::SMALL{$_}") } grep { $_ ne 'wal_segment_size' } sort keys %Kvd::Test::SMALL;
$r = ctl($sized, 'start', @c, '-c', 'wal_segment_size=3MB');
is($r->{code}, 4, 'a size that can not be');
like($r->{err}, qr/-c: 3MB is not a valid value for "wal_segment_size": it must be a power of two/, 'is told');
ok(!-e $sized, 'and nothing was made');
is(ctl($sized, 'start', @c, '-c', 'wal_segment_size=2MB')->{code}, 0, 'start in a new directory');
is((-s (glob "$sized/wal/*.kvw")[0]), 2 << 20, 'its log files have the size asked for');
unlike(slurp("$sized/kvd.log"), qr/wal_segment_size|replayed the log/, 'nothing to remark');
is(ctl($sized, 'restart', @c, '-c', 'wal_segment_size=4MB')->{code}, 0, 'restart with another size');
is(scalar(() = slurp("$sized/kvd.log") =~ /WARNING.*wal_segment_size = 4MB \(command line\).*made with 2MB/g), 1,
	'one warning names both');
like(slurp("$sized/kvd.log"), qr/replayed the log up to/, 'a log that holds something is replayed');
is(ctl($sized, 'restart', @c)->{code}, 0, 'restart with none');
is(scalar(() = slurp("$sized/kvd.log") =~ /wal_segment_size/g), 1, 'no warning about a default');
is(ctl($sized, 'stop')->{code}, 0, 'stop');

say_why('a restart is the same server again: clients find it at the same port, and settings of its start count on');
my $kept = keep_port();
my @no_port = @c[ grep { $c[ $_ | 1 ] !~ /^port=/ } 0 .. $#c ];
is(ctl($dir, 'start', '-p', $kept, '-c', 'l0_trigger=3')->{code}, 0, 'start at a port, with a setting') or die;
$r = ctl($dir, qw(restart -c idle_timeout=300));
like("$r->{code} $r->{err}", qr/\A2 .*needs a unit.*not stopped/, 'restart refuses a setting before the stop');
is(ctl($dir, 'ping')->{code}, 0, '... which still answers');
like(ctl($dir, 'restart')->{out}, qr/127\.0\.0\.1:$kept,/, 'restart: the same port');
is(ctl($dir, 'config', 'get', 'l0_trigger')->{out}, "3\n", '... and setting');
like(ctl($dir, 'restart', '-c', 'l0_trigger=5')->{out}, qr/127\.0\.0\.1:$kept,/, 'with another setting: the same port');
is(ctl($dir, 'config', 'get', 'l0_trigger')->{out}, "5\n", '... and the new setting');
for (
	[ 'hold', 'hold', 'the environment holds the feature level' ], [ undef, 'hold', '... and a restart keeps that' ],
	[ 'auto', 'auto', '... unless its own environment says otherwise' ], [ undef, 'auto', '... which lasts' ])
{
	my ($variable, $wanted, $name) = @$_;
	local %ENV = (%ENV, defined $variable ? (KVD_FEATURE_LEVEL => $variable) : ());
	is(ctl($dir, 'restart')->{code} . ' ' . ctl($dir, qw(config get feature_level))->{out}, "0 $wanted\n", $name);
}
{
	local $ENV{KVD_PORT} = $kept;
	$r = ctl("$base/exported", 'start', @no_port);
	is($r->{code}, 4, 'another server at a port that only the environment names');
	like($r->{err}, qr/port $kept: .*; port comes from the environment variable KVD_PORT/, '... is told why');
}
is(ctl($dir, 'stop')->{code}, 0, 'stop');
ok(!-e "$dir/postmaster.opts", 'nothing of it is left');

say_why('a new cluster answers when the start of its last node returns; the others say what they wait for');
my @peer = (keep_port(), keep_port());
my @port = (keep_port(), keep_port());
my @member = ('-c', "cluster_members=a\@127.0.0.1:$peer[0],b\@127.0.0.1:$peer[1]");
my $start = sub {
	my ($i) = @_;
	my $name = (qw(a b))[$i];
	return ctl("$base/$name", 'start', '-p', $port[$i], @no_port, @member, '-c', "node_name=$name", '-c',
		"peer_port=$peer[$i]")->{out};
};
like($start->(0), qr/node waits until it belongs to a cluster \(waiting for b\@127/, 'the first node waits');
# On a busy machine they need longer to find each other than kvctl waits for that.
like($start->(1), qr/^server is ready: .*\/b$|\(waiting for a\@/m, 'the second one is ready, or says why not');
poll_until(sub { ctl("$base/b", 'cluster', '--format', 'tsv')->{out} =~ /\tleader\t/ }, 60, 'a leader');
pass('there is a leader');
is(ctl("$base/$_", 'stop')->{code}, 0, 'stop') for qw(a b);
like($start->(0), qr/no leader yet, which takes 2 of its 2 nodes: 1 can/, 'a node without the others says so');
is(ctl("$base/a", 'stop')->{code}, 0, 'stop');

say_why('a server that has its lock and no port yet: waited for, then code 3, never wrong usage');
mkdir "$base/slow" or die $!;
open my $lock, '+>', "$base/slow/kvd.lock" or die $!;
my $flock = pack 's s x4 q q i x4', F_WRLCK, SEEK_SET, 0, 0, 0; # Linux, 64 bits
SKIP: {
	skip 'no lock', 5 if $^O ne 'linux' || !fcntl $lock, F_SETLK, $flock;
	$r = run_command(kvd_bin('kvctl'), '-D', "$base/slow", '--timeout', '100ms', 'get', 'a');
	is($r->{code}, 3, 'exit code');
	like($r->{err}, qr/has no port yet; it is starting: try again in a moment/, 'what to do');
	like(ctl("$base/slow", 'status')->{out}, qr/^starting\t$$\t/, 'status');
	# A signal would end this very test.
	spew("$base/slow/postmaster.pid", join '', map { "$_\n" } $$, 1, 0, "$base/slow", 'waiting', '127.0.0.1');
	$r = ctl("$base/slow", 'reload');
	is($r->{code}, 4, 'reload, while it waits for a cluster: refused');
	like($r->{err}, qr/is waiting and cannot read its settings now; it reads them when it starts/, 'and not signalled');
}
close $lock;

say_why('the server is in another container: it lives, but has no number here and can not be signalled');
my @container = ('unshare', '--pid', '--fork', '--mount-proc');
SKIP: {
	skip 'no namespace of processes may be made here', 16 if run_command(@container, 'true')->{code} != 0;
	my $boxed = sub { run_command(@container, kvd_bin('kvctl'), '-D', $dir, patience($_[0]), @_) };
	is(ctl($dir, 'start')->{code}, 0, 'start');
	$r = $boxed->('status');
	is($r->{code}, 0, 'status: it runs');
	like($r->{out}, qr/^ready\t\t127/, 'without a number');
	like($r->{err}, qr/in another container/, 'says why');
	for my $command (qw(stop reload start restart)) {
		$r = $boxed->($command);
		is($r->{code}, 4, "$command: refused");
		like($r->{err}, qr/another container/, 'says why');
	}
	is($boxed->('get', 'a')->{out}, '1', 'a command finds its port');
	is(ctl($dir, 'stop')->{code}, 0, 'stop from where it was started');

	say_why('the other way round: a server in a container, seen from outside');
	my $inner = start_command({}, @container, kvd_bin('kvd'), '-D', $dir);
	poll_until(sub { ctl($dir, 'status')->{out} =~ /^ready\t(\d+)\t/ }, 60, 'the server in a container');
	is(ctl($dir, 'get', 'a')->{out}, '1', 'a command finds its port');
	is(ctl($dir, 'stop')->{code}, 0, 'and it can be stopped');
	waitpid $inner, 0;
}

say_why('a missing directory is made, one with other files is refused');
mkdir "$base/other" or die $!;
spew("$base/other/file", 'x');
$r = ctl("$base/other", 'start');
is($r->{code}, 4, 'a foreign directory');
like($r->{err}, qr/is not empty/, 'says why');
is_deeply([ map { s/.*\///r } glob "$base/other/*" ], ['file'], 'and leaves nothing in it');

done_testing;
