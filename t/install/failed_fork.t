#!/usr/bin/perl
#
# failed_fork.t - the programs at a limit on processes.
#
# Why so: containers and systemd limit the number of processes, and fork() then fails. A limit of the system does not
# bind root and counts other suites' processes, so a preloaded library makes the call fail. A program must report the
# failure, must never take -1 for a process, and must work again when the limit is gone.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Preload;
use Kvd::Shards;

plan skip_all => 'LD_PRELOAD is used as on Linux' if $^O ne 'linux';
my $dir = test_dir();
my @limited = (preload('failing_fork'), "FORKS_LEFT=$dir/left");
my $EAGAIN = qr/Resource temporarily unavailable/;

sub allow_forks { spew("$dir/left", 'x' x $_[0]); return }
sub allow_all_forks { unlink "$dir/left"; return }

# Runs a program with a limit of its own, which a running node does not share.
sub with_forks
{
	my ($forks, $program, @arguments) = @_;
	spew("$dir/own", 'x' x $forks);
	return (@limited, "FORKS_LEFT=$dir/own", kvd_bin($program), @arguments);
}

sub wait_log
{
	my ($node, $like) = @_;
	return poll_until(sub { $node->log =~ $like }, 30, sub { "$like in the log:\n" . $node->log });
}

say_why('backends: clients are refused with a reason, and served again afterwards');
my $node = Kvd::Test->new('main')->init(spare_backends => 2)->start(under => \@limited);
my ($refusal, @held) = (undef, $node->client);
allow_forks(0);
while (!defined $refusal && @held < 20) {
	my $c = eval { $node->client(timeout => 20) };
	if ($c) { push @held, $c } else { $refusal = $@ }
}
like($refusal, qr/cannot start another process/, 'a client for which there is no process is told so');
my $late = $node->client(hello => 0, timeout => 20);
poll_until(sub { $held[0]->stats('pool')->{'pool.connections'} }, 30, 'a silent client to be in the pool');
$late->send_bytes(Kvd::Proto::frame(id => 1, type => $Kvd::Proto::CMD{PING}, payload => ''));
like($late->receive->{text}, qr/cannot start another process/, '... also if it has waited in the pool');
ok(wait_log($node, qr/WARNING: +cannot start a backend process for now: cannot fork: $EAGAIN/), 'the log says why');
$node->signal('HUP');
ok(wait_log($node, qr/settings reloaded/), 'a reload signals only processes that exist');
allow_all_forks();
is($node->client->put('k', 'v')->{status}, 'OK', 'without the limit the next client is served');
is($node->client->stats('node.restarts')->{'node.restarts'}, 0, '... and the node has not restarted');

say_why('a backup checks and syncs its files in a second process');
$node->client->checkpoint;
my $r = run_command(with_forks(0, 'kvctl', '-D', $node->dir, 'backup', "$dir/backups"));
cmp_ok($r->{code}, '>', 0, 'kvctl backup fails, and not by a signal');
like($r->{err}, qr/cannot fork: $EAGAIN/, '... with the reason');
is(run_command(kvd_bin('kvctl'), '-D', $node->dir, 'backup', "$dir/backups")->{code}, 0, 'the next backup works');

# The first fork of the command fails, then the second one, and so on, until the command has all that it needs.
sub fail_each_fork
{
	my ($name, $program, @arguments) = @_;
	my ($forks, @bad) = (0);
	for (; $forks < 30; $forks++) {
		my $run = run_command(with_forks($forks, $program, @arguments));
		last if $run->{code} == 0;
		push @bad, "after $forks forks: $run->{code} $run->{err}" if $run->{code} < 0 || $run->{err} !~ $EAGAIN;
	}
	ok($forks > 0 && $forks < 30, "$name fails with too few processes, and works with $forks");
	is_deeply(\@bad, [], '... and each failure has its reason') or diag @bad;
	return;
}
fail_each_fork('kvd --restore', 'kvd', '-D', "$dir/restored", '--restore', "$dir/backups");
fail_each_fork('kvctl restore', 'kvctl', '-D', $node->dir, 'restore', "$dir/backups", qw(--prefix k --as old:));
fail_each_fork('a backup by host name', 'kvctl', '-u', 'kv://localhost:' . $node->port, 'backup', "$dir/named");

SKIP: {
	my ($tty, $name) = open_terminal() or skip 'no pseudo terminal', 2;
	open my $other_side, '+<', $name or die "cannot open $name: $!\n";
	my $size = pack 'S4', 5, 80, 0, 0;
	ioctl $other_side, 0x5414, $size or die "cannot size the terminal: $!\n"; # TIOCSWINSZ
	$node->client->put("row$_", $_) for 1 .. 9;
	local $ENV{PAGER} = 'sed s/^/paged:/';
	my $pid = start_command({ stdin => $name, out => $name }, with_forks(0, 'kvctl', '-p', $node->port, qw(scan row)));
	is(Kvd::Test::wait_for($pid, 30), 0, 'a long result on a terminal');
	my $seen = '';
	until ($seen =~ /9 rows/) {
		sysread $tty, $seen, 4096, length $seen or die "cannot read the terminal: $!\n";
	}
	unlike($seen, qr/paged:/, '... is printed without the pager');
}
allow_forks(0);
@held = ();
is($node->stop, 0, 'the node stops in order while forks fail');

say_why('the processes of the start: replay, compactor, WAL writer, consensus');
for my $forks (0 .. 3) {
	allow_forks($forks);
	$r = $node->start(under => \@limited, fails => 1);
	is($r->{code}, 1, "with $forks forks the start ends with exit code 1");
	like($r->{out}, qr/cannot start the \w+ process: cannot fork: $EAGAIN/, '... and names the process');
}

say_why('kvctl start forks to make a new directory, and to run the server');
for my $data ("$dir/new", $node->dir) {
	$r = run_command(with_forks(0, 'kvctl', 'start', '-D', $data));
	is($r->{code}, 2, 'kvctl start fails');
	like($r->{err}, qr/cannot start a process: $EAGAIN/, '... with the reason');
}
allow_all_forks();
is($node->start->client->get('k')->{value}, 'v', 'the data is still there');
$node->stop;

say_why('a shard serves its keys without the mapper, and starts it as soon as it can');
my $shard = Kvd::Shards->new(1)->node('a')->start(under => \@limited);
poll_until(sub { $shard->children->{mapper} }, 30, 'the mapper');
my $c = $shard->client;
allow_forks(0);
$shard->kill9('mapper');
ok(wait_log($shard, qr/cannot start a mapper process for now/), 'the log names the missing process');
is($c->put('k', 'v')->{status}, 'OK', 'an open connection goes on working');
allow_all_forks();
ok(poll_until(sub { $shard->children->{mapper} }, 30, 'the next mapper'), 'the mapper is back');
is($c->stats('node.restarts')->{'node.restarts'}, 0, '... without a restart of the node');
fail_each_fork('an archive of shards', 'kvctl', '-D', $shard->dir, 'archive', "$dir/shards", '--once');

done_testing();
