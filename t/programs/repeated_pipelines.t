#!/usr/bin/perl
#
# repeated_pipelines.t - no library repeats a write of a pipeline, at a follower or through a gateway (rule O13).
#
# Why so: the libraries are unchanged, and repeat what they take for safe. Each program in apps/pipelines.* connects to
# PORT, prints "connected", and waits for the file GO. For each SIZE it then sends one pipeline that increments the key
# NAME:SIZE so many times. All libraries meet each fault together.
#
# A stop waits only a second for a silent client, which a busy machine may exceed. So the stops need KVD_SOAK=1 here,
# and t/cluster/last_answers.t tests them otherwise.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Programs;
use Kvd::Redis;
use Kvd::Test;

use constant PATIENCE_S => 300;
my @SIZES = (2, 1000, 30_000);

plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};

sub compiled_go
{
	my $program = test_dir() . '/pipelines';
	my @go = (go_with('gopkg.in/redis.v5')) or return;
	my $r = run_command({ timeout => 600 }, @go, 'build', '-o', $program, "$FindBin::Bin/apps/pipelines.go");
	return $r->{code} == 0 ? $program : die $r->{err};
}

sub with_js { my @app = app('pipelines.js', @_); return @app ? (@app, @_) : () }

# Debian's redis-py repeats nothing by default, so a newer one comes first if it is installed.
local $ENV{PYTHONPATH} = ($ENV{XDG_CACHE_HOME} || "$ENV{HOME}/.cache") . '/kvd-test/redis-py';
my %apps = (python => [ app(qw(pipelines.py redis)) ], ruby => [ app(qw(pipelines.rb redis)) ],
	ioredis => [ with_js('ioredis') ], 'node-redis' => [ with_js('redis') ], go => [ compiled_go() ]);
my @libraries = sort grep { @{ $apps{$_} } } keys %apps;
plan skip_all => 'the libraries are not installed: make test-deps' if !@libraries;
note "libraries: @libraries";

my $cluster = Kvd::Cluster->new(election => 3000, steady => 1)->start;
my ($leader, $follower, $other) = ($cluster->wait_leader, $cluster->followers);
my $gateway = Kvd::Gateway->new('gateway', $cluster)->start->wait_ready;
my %port = (follower => $follower->port, gateway => $gateway->port);

# Runs `before` when all programs are connected, and `during` when they have been told to send.
sub try_fault
{
	my ($fault, $before, $during) = @_;
	my $go = test_dir() . "/$fault.go";
	my (%pid, @names);
	for my $way (sort keys %port) {
		for my $library (@libraries) {
			push @names, my $name = "$fault.$way.$library";
			spew(my $out = test_dir() . "/$name.out", '');
			$pid{$name} =
				start_command({ out => $out, err => $out }, @{ $apps{$library} }, $port{$way}, $name, $go, @SIZES);
		}
	}
	for my $out (map { test_dir() . "/$_.out" } @names) {
		poll_until(sub { slurp($out) =~ /^connected$/m }, PATIENCE_S, sub { slurp($out) });
	}
	$before->();
	spew($go, '');
	$during->(@names);
	is(Kvd::Test::wait_for($pid{$_}, PATIENCE_S), 0, "$_: the program ends") for @names;
	my $c = Kvd::Redis->new($cluster->wait_leader->port);
	for my $name (@names) {
		my @counts = map { $c->call(GET => "$name:$_") // 0 } @SIZES;
		ok(!grep({ $counts[$_] > $SIZES[$_] } keys @SIZES), "$name: no write is repeated (@counts)");
	}
	return;
}

# The first writes stay in doubt in the leader's log. Only that node can win the next election, so they are done.
try_fault(outage => sub { $cluster->proxy->set([ $cluster->proxy->links ], state => 'blocked') }, sub {
	# The outage lasts while a request fails twice. So it outlasts the libraries' first requests, and their next pieces.
	eval { Kvd::Redis->new($follower->port)->call(qw(INCR witness)) } for 1, 2;
	$cluster->proxy->set([ map { $_->[0]->name . '>' . $_->[1]->name } [ $leader, $follower ], [ $follower, $leader ] ],
		state => 'open');
	$cluster->wait_leader(of => [ $leader, $follower ]);
	$cluster->heal;
});

for my $signal ($ENV{KVD_SOAK} ? qw(TERM INT) : ()) {
	try_fault($signal => sub { }, sub {
		my $c = Kvd::Redis->new($other->port);
		my @keys = map {"$_:$SIZES[-1]"} grep {/follower/} @_;
		poll_until(sub { $c->call(EXISTS => @keys) }, PATIENCE_S, 'a long pipeline to begin');
		delete $follower->{watcher}; # a smart stop would wait for this connection
		kill $signal, $follower->pid, $gateway->pid;
		$cluster->stop_node($follower, $signal eq 'INT' ? 'fast' : 'smart');
		$gateway->stop;
		$cluster->start_node($follower);
		$gateway->start->wait_ready;
	});
}

$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
