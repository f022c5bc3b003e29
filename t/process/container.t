#!/usr/bin/perl
#
# container.t - kvd as process 1 of a container.
#
# Why so: an entry point is process 1 of its name space. Signals that it has no handler for are dropped, orphans become
# its children, process numbers mean nothing outside, and whoever stops the container waits 10 s and kills then.
# Kubernetes adds variables that look like settings. Here `unshare` makes such a name space, with 64 MB of /dev/shm.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Test;

my $mounts = 'mount -t tmpfs -o size=64m none /dev/shm';
my @container = (qw(unshare -rmp --kill-child --mount-proc sh -c), "$mounts && exec \"\$@\"", 'sh');
plan(skip_all => 'no name space of processes with a /dev/shm of its own (unshare -rmp)')
	if system("unshare -rmp --kill-child --mount-proc sh -c '$mounts' >/dev/null 2>&1") != 0;

# A service called kvd.
@ENV{qw(KVD_PORT KVD_SERVICE_HOST KVD_SERVICE_PORT KVD_PORT_7400_TCP KVD_PORT_7400_TCP_PORT)} =
	qw(tcp://10.0.0.11:7400 10.0.0.11 7400 tcp://10.0.0.11:7400 7400);

my ($kvd, $kvctl) = map { kvd_bin($_) } qw(kvd kvctl);
my $node = Kvd::Test->new('main')->init;
my $dir = $node->dir;
my $log = test_dir() . '/container.log';
my $outside; # process number of `unshare`

sub start_container
{
	my (@command) = @_;
	$outside = start_command({ out => $log, err => $log }, @container, @command);
	poll_until(sub {
		my $code = Kvd::Test::wait_for($outside, 0);
		die "it ended with $code: " . slurp($log) if defined $code;
		return $node->state eq 'ready';
	}, 60, sub { 'the server in the container; ' . slurp($log) });
	$node->{port} = ($node->pid_file)[1];
	return;
}

# Children of a process, as the outside sees them, zombies too: pid => title.
sub children_of
{
	my ($parent) = @_;
	my %title;
	for my $file (glob '/proc/[0-9]*/stat') {
		open my $in, '<', $file or next;
		my ($pid, $title, $of) = (<$in> // '') =~ /\A(\d+) \((.*)\) \S (\d+)/s or next;
		$title{$pid} = $title if $of == $parent;
	}
	return %title;
}

sub server { my ($pid) = keys %{ { children_of($outside) } }; return $pid }

# 1. It starts, and serves kvctl of the same container. An orphan that was there before ends, and leaves no zombie.
my $fifo = test_dir() . '/fifo';
POSIX::mkfifo($fifo, 0600) or die "mkfifo: $!";
start_container('sh', '-c', 'cat <"$0" >/dev/null & exec "$@"', $fifo, $kvd, '-D', $dir);
is(($node->pid_file)[0], 1, 'kvd is process 1');
is($node->kvctl('put', 'hello', 'world')->{code}, 0, 'it takes a write');
my $has_orphan = sub { my %all = children_of(server()); return grep { $_ eq 'sh' } values %all };
ok($has_orphan->(), 'it has a child that it does not know');
spew($fifo, 'go');
poll_until(sub { !$has_orphan->() }, 60, 'the orphan to be gone');
pass('... which leaves no zombie');

# 2. Settings change without a restart of the node.
for my $command ([qw(set idle_timeout 5min)], [qw(reset idle_timeout)], ['reload']) {
	my $r = $node->kvctl('config', @$command);
	is($r->{code}, 0, "kvctl config @$command") or diag $r->{err};
}
is($node->client->stats('node.restarts')->{'node.restarts'}, 0, '... no process died of it');

# 3. A second container with the same volume does not start; nor does anything outside.
my $r = run_command(@container, $kvd, '-D', $dir);
is($r->{code}, 1, 'a second container on the same directory is refused');
like($r->{err}, qr/another server is running in data directory "\Q$dir\E": in another container/, '... and says why');
is(run_command(@container, $kvd, '-D', $dir, '--check')->{code}, 4, '... so is --check');

# 4. `docker stop`: TERM, with clients that keep their connections.
my $idle = $node->client;
$idle->ping('x');
kill 'TERM', server();
is(Kvd::Test::wait_for($outside, 60), 0, 'TERM ends it though a client is connected');
is(eval { $idle->receive->{status} } // 'closed', 'SHUTTING_DOWN', '... which is told');
unlike(slurp($log), qr/received immediate|was ended by signal/, '... and nobody was killed');

# 5. Programs that have no handlers end, too, when the container is stopped.
$outside = start_command({ out => $log, err => $log }, @container, $kvctl, '-p', $node->port, 'load', $fifo);
my $program;
poll_until(sub { $program = server(); $program && readlink("/proc/$program/exe") eq $kvctl }, 60, 'kvctl to run');
poll_until(sub { slurp("/proc/$program/status") =~ /^SigCgt:\s*\w+(\w{4})$/m && hex($1) & 1 << 14 }, 60,
	'its handler of TERM');
kill 'TERM', $program;
is(Kvd::Test::wait_for($outside, 60), 128 + 15, 'kvctl as process 1 ends when told to');

# 6. Process 1 does not die of signals that it raises: after a crash it has to leave by itself.
start_container($kvd, '-D', $dir);
kill 'SEGV', server();
like(Kvd::Test::wait_for($outside, 60), qr/\A(?:139|134|-6)\z/, 'a crash ends the container'); # 134, -6: sanitizers
like(slurp($log), qr/\[1\] postmaster PANIC:  crashed: SIG/, '... with a report');

# 7. The next container finds everything.
unlink "$dir/postmaster.pid" or die "it has left no postmaster.pid: $!\n";
start_container($kvd, '-D', $dir);
is($node->kvctl('get', 'hello')->{out}, 'world', 'what was stored is there');
kill 'INT', server();
is(Kvd::Test::wait_for($outside, 60), 0, 'INT (STOPSIGNAL SIGINT) ends it');

# 8. A first start with default settings, as the README shows it: a new directory, all of the memory.
delete @ENV{ grep { /\AKVD_(?!BIN|BUILD|PORT|SERVICE)/ } keys %ENV };
$node = Kvd::Test->new('defaults');
$dir = $node->dir;
start_container($kvd, '-D', $dir, '-p', 0);
is($node->kvctl('put', 'hello', 'world')->{code}, 0, 'defaults: put');
is($node->kvctl('get', 'hello')->{out}, 'world', '... get');
like($node->kvctl('cluster')->{out}, qr/node1\b.*leader/, '... cluster');
kill 'TERM', server();
is(Kvd::Test::wait_for($outside, 60), 0, '... and stop');

# 9. So does its cluster.
{
	local ($ENV{TMPDIR}, $ENV{KVD_BIN}) = (test_dir(), $kvd =~ s{/kvd\z}{}r);
	my $said = test_dir() . '/cluster.log';
	$outside = start_command({ out => $said, err => $said }, @container, "$FindBin::Bin/../../src/tools/cluster", '-c',
		'election_timeout=300ms');
	poll_until(sub { -e $said && slurp($said) =~ /nodes are ready.*Ctrl-C stops/s }, 60,
		sub { 'the cluster; ' . (-e $said ? slurp($said) : '') });
	my ($port) = slurp($said) =~ /-p (\d+) get hello/;
	is(run_command($kvctl, '-p', $port, '--timeout', '60s', 'get', 'hello')->{out}, 'world', 'make cluster: it serves');
	kill 'INT', server();
	is(Kvd::Test::wait_for($outside, 60), 0, '... and Ctrl-C ends it');
}

done_testing;
