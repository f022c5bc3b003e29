#!/usr/bin/perl
#
# linearizable.t - many calls on each connection, to all nodes, while nodes are killed, stopped and cut off.
#
# Why so: the loop confirms many reads with one check, has several records under way, and forwards in any order. A
# mistake there is a stale read or a wrong outcome that shows only when the leader changes. So kvlin checks all answers
# together. KVD_STEPS sets the number of faults.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use POSIX ();
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;

use constant { CALLS => 6, KEYS => 4 };

my $seed = seed();
my $faults = $ENV{KVD_STEPS} // ($ENV{KVD_SOAK} ? 100 : 4);

sub now { return sprintf '%.0f', clock_gettime(CLOCK_MONOTONIC) * 1e9 }
sub read_result { my ($pair) = pairs_of($_[0]); return $pair ? "$pair->{value} $pair->{revision}" : '-' }

sub swap_result
{
	my ($reply) = @_;
	return field($reply, 2) ? 'yes ' . revision($reply) : 'no ' . (field($reply, 3, 1, 2, 3) // 0);
}

# The operation as kvlin knows it, its call, and how its result is read. A range of one key is read at a follower.
sub draw_call
{
	my ($key, $value, $revision) = @_;
	my @kinds = ([ "get $key", RANGE, range_request($key), \&read_result ],
		[ "get $key", RANGE, range_request($key, 2 => "${key}z"), \&read_result ],
		[ "put $key $value", PUT, put_request($key, $value), \&revision ],
		[ "casv $key $revision $value", TXN, swap_request($key, $revision, $value), \&swap_result ]);
	return @{ $kinds[ rand(@kinds - !$revision) ] };
}

# Keeps CALLS calls under way on one connection, until that ends or `$goes_on` says so. Each is a process for kvlin.
sub use_connection
{
	my ($c, $number, $note, $goes_on) = @_;
	my (@calls, %revision);
	while (!$c->{closed} && $goes_on->()) {
		for my $slot (grep { !$calls[$_] } 0 .. CALLS - 1) {
			my $key = 'k' . int rand KEYS;
			my ($operation, $path, $request, $result) = draw_call($key, "$number.$slot." . now(), $revision{$key} // 0);
			$note->($number * CALLS + $slot, "invoke $operation");
			$calls[$slot] = { id => $c->start($path, $request, fields => [ 'grpc-timeout' => '3S' ]), key => $key,
				name => $operation =~ s/^(\S+ \S+).*/$1/r, result => $result };
		}
		select undef, undef, undef, 0.002 * $c->receive(0.1); # leaves the processors to the nodes
		for my $slot (grep { $c->{closed} || $c->has_ended($calls[$_]{id}) } 0 .. CALLS - 1) {
			my $call = delete $calls[$slot];
			my $r = $c->finish($call->{id});
			my $result = ($r->{status} // 1) == 0 ? $call->{result}->($r->{messages}[0]) : undef;
			$note->($number * CALLS + $slot, defined $result ? "ok $call->{name} $result" : "unknown $call->{name}");
			$revision{ $call->{key} } = $1 if ($result // '') =~ /(\d+)\z/;
		}
	}
	return;
}

sub start_client
{
	my ($node, $number, $path) = @_;
	my $parent = $$;
	my $pid = fork // die "cannot fork: $!\n";
	return $pid if $pid;
	srand $seed + $number;
	open my $out, '>', $path or POSIX::_exit(1);
	my $goes_on = sub { !-e "$path.stop" && getppid() == $parent };
	while ($goes_on->()) {
		my $c = eval { Kvd::H2->new($node->port) } or select(undef, undef, undef, 0.05), next;
		eval { use_connection($c, $number, sub { syswrite $out, now() . " @_\n" }, $goes_on); 1 } or POSIX::_exit(1);
	}
	POSIX::_exit(0);
}

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500)->start;
$cluster->wait_leader;
wait_for_etcd_api($cluster->nodes);
my @paths = map { test_dir() . "/history.$_" } 0 .. 2;
my @clients = map { start_client(($cluster->nodes)[$_], $_, $paths[$_]) } 0 .. 2;
my $answers = sub { -e $_[0] ? scalar(() = slurp($_[0]) =~ / ok /g) : 0 };
my $all_are_served = sub {
	for my $path (@paths) {
		my $wanted = $answers->($path) + 100;
		poll_until(sub { $answers->($path) >= $wanted }, 120, "answers in $path");
	}
};
my @kinds = ([qw(isolate heal)], [qw(stop cont)], [qw(kill9 start_node)]);
for my $fault (0 .. $faults - 1) {
	$all_are_served->();
	my ($node, $begin, $end) = ($cluster->wait_leader, @{ $kinds[ $fault % @kinds ] });
	$cluster->$begin($node);
	my $next = Kvd::H2->new($cluster->wait_leader(not => [$node])->port);
	$next->call(PUT, put_request('elsewhere', $_)) for 1 .. 50; # the others' clients move on meanwhile
	$cluster->$end($node);
}
$all_are_served->();
spew("$_.stop", '') for @paths;
is(join(' ', map { waitpid $_, 0; $? } @clients), '0 0 0', 'each node has served its client after each fault');
my $r = run_command({ timeout => 300 }, Kvd::Cluster::test_program('kvlin'), '-t', 240, @paths);
is($r->{code}, 0, 'the answers are linearizable') ? note $r->{out} : diag $r->{out} . $r->{err};
$cluster->wait_same;
$cluster->stop_node($_) for $cluster->nodes;

done_testing;
