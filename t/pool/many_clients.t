#!/usr/bin/perl
#
# many_clients.t - 10,000 clients with TLS at a follower need no setting, few processes and little memory.
#
# Why so: a third are idle, a third wait in BRPOP and a third are subscribed, and all of them live through a failover.
# Their handshakes take about a minute of CPU time, so there are so many only with KVD_SOAK. Otherwise they are still
# more than max_backends of each kind.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IPC::Open2;
use List::Util qw(max sum);
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

my $third = $ENV{KVD_SOAK} ? 3334 : 1100;
my $all = 3 * $third;
Kvd::Production->or_skip;
my $python = python_with('ssl') // plan skip_all => 'Python is not installed';
my $files = `sh -c 'ulimit -Hn'`;
plan skip_all => 'the hard limit on open files is too low (ulimit -Hn)' if $files =~ /\A\d/ && $files < $all + 500;

# Beside other suites, the one client program can take minutes for its handshakes.
my $cluster = Kvd::Production->new(proxy => 0, settings => $ENV{KVD_SOAK} ? {} : { login_timeout => '5min' })->start;
my ($leader, $follower, $other) = ($cluster->leader, $cluster->followers);
wait_for_channels($cluster->nodes);

sub processes_of { return map {@$_} values %{ $_[0]->children } }
sub most_processes { return 1 + max map { scalar(() = processes_of($_)) } $cluster->running }

# Of all nodes together, with shared memory and page tables.
sub memory_kb
{
	my @texts = map { eval { slurp("/proc/$_/smaps_rollup") . slurp("/proc/$_/status") } // '' }
		map { processes_of($_) } $cluster->running;
	return sum map {/^(?:Pss|VmPTE):\s+(\d+)/mg} @texts;
}

my $before_kb = memory_kb();
my $pid = open2(my $said, my $go, $cluster->under, $python, "$FindBin::Bin/many_clients.py", $follower->port,
	Kvd::Production::ca_file(), $cluster->password('app'), $all);
is(scalar <$said>, "$all ready\n", 'all connect at once, and log in') or die "no clients\n";
my $operator = Kvd::Redis->new($follower->port);
$operator->call(qw(AUTH boss), $cluster->password('boss'));
poll_until(sub { $operator->call(qw(INFO clients)) =~ /^blocked_clients:$third\r/m }, 120, 'the workers to wait');
cmp_ok(most_processes(), '<', 60, 'each node has few processes');
cmp_ok($cluster->stats($leader)->{'pool.connections'}, '<', 40, 'the leader has a few links for all of them');
SKIP: {
	skip 'the sanitizers need memory of their own', 1 if slurp(kvd_bin('kvd')) =~ /__[at]san_init/;
	my $kb = (memory_kb() - $before_kb) / $all;
	cmp_ok($kb, '<=', 60, sprintf 'a client costs %.1f kB on all nodes together', $kb);
}

$cluster->kill9($leader);
$cluster->wait_leader;
my $producer = Kvd::Redis->new($other->port);
poll_until(sub { $producer->call(qw(PUBSUB NUMSUB news))->[1] == $third }, 120, 'the next leader to count them');
is($producer->call(qw(PUBLISH news hello)), $third, 'after a failover, PUBLISH counts all subscribers');
$producer->call(qw(LPUSH jobs), map { 10_000 + $_ } 1 .. $third);
close $go;
is(scalar <$said>, "$third idle, $third subscriber, $third worker with $third jobs\n", '... and all are served');
cmp_ok(most_processes(), '<', 60, '... by few processes');
is(sum(map { $cluster->stats($_)->{'pool.sleeps'} } $cluster->running), 0, 'no request has slept');
waitpid $pid, 0;
$cluster->stop_node($_) for $cluster->running;
done_testing;
