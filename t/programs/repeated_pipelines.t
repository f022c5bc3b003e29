#!/usr/bin/perl
#
# repeated_pipelines.t - no library repeats a write of a pipeline, at a follower or through a gateway (rule O13).
#
# Why so: the libraries are unchanged, and repeat what they take for safe. Each program in apps/pipelines.* connects to
# PORT, prints "connected", and waits for the file GO. For each SIZE it then sends one pipeline that increments the key
# NAME:SIZE so many times. If READ_FIRST is set, the pipeline begins with a GET of that key, because some libraries
# decide by the first answer. All libraries meet each fault together. doc/dev/testing.md says where they are looked for.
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
use Kvd::Shards;
use Kvd::Test;

use constant PATIENCE_S => 300;
my @SIZES = (2, 1000, 30_000);
my $APPS = "$FindBin::Bin/apps";
my $CACHE = ($ENV{XDG_CACHE_HOME} || "$ENV{HOME}/.cache") . '/kvd-test';

plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};

sub compiled_go
{
	my ($version, $package) = @_;
	my $program = test_dir() . '/pipelines';
	my @go = go_with($package) or return;
	my $r = run_command({ timeout => 600 }, @go, 'build', '-o', $program, map {"$APPS/pipelines$_.go"} '', "_$version");
	return $r->{code} == 0 ? ("go-redis$version" => [$program]) : die $r->{err};
}

sub compiled_java
{
	return if run_command(qw(env javap redis.clients.jedis.Jedis))->{code} != 0;
	my $r = run_command({ timeout => 600 }, qw(env javac -d), test_dir(), "$APPS/pipelines.java");
	return $r->{code} == 0 ? qw(env java -XX:-UsePerfData -XX:TieredStopAtLevel=1 Pipelines) : die $r->{err};
}

sub with_js { my @app = app('pipelines.js', @_); return @app ? (@app, @_) : () }

# Debian's redis-py repeats nothing by default, so a newer one comes first if it is installed.
local $ENV{PYTHONPATH} = "$CACHE/redis-py";
local $ENV{GOPATH} = join ':', "$CACHE/gocode", $ENV{GOPATH} || ();
local $ENV{PATH} = "$CACHE/golang/bin:$ENV{PATH}";
# A new Go first compiles its standard library, which takes most of a minute.
local $ENV{GOCACHE} = -d "$CACHE/golang" ? "$CACHE/golang/cache" : $ENV{GOCACHE} // '';
local $ENV{RUBYLIB} = join ':', "$CACHE/redis-client", $ENV{RUBYLIB} || ();
local $ENV{CLASSPATH} = join ':', test_dir(), "$CACHE/jedis/*", $ENV{CLASSPATH} || ();
my @go = compiled_go(9, 'github.com/redis/go-redis');
my %apps = (python => [ app(qw(pipelines.py redis)) ], ioredis => [ with_js('ioredis') ],
	'node-redis' => [ with_js('redis') ], jedis => [ compiled_java() ], @go ? @go : compiled_go(5, 'gopkg.in/redis.v5'),
	'redis-client' => [ app(qw(pipelines.rb redis_client)) ]);
$apps{'redis-rb'} = [ app(qw(pipelines.rb redis)) ] if !@{ $apps{'redis-client'} };
my @libraries = sort grep { @{ $apps{$_} } } keys %apps;
plan skip_all => 'the libraries are not installed: make test-deps' if !@libraries;
note "libraries: @libraries";

my $cluster = Kvd::Cluster->new(election => 3000, steady => 1)->start;
my ($leader, $follower, $other) = ($cluster->wait_leader, $cluster->followers);
my $gateway = Kvd::Gateway->new('gateway', $cluster)->start->wait_ready;
my %port = (follower => $follower->port, gateway => $gateway->port);

# Runs `before` when all programs are connected, and `during` when they have been told to send.
# Returns how often each key was incremented, by program and then by size.
sub try_fault
{
	my ($fault, $before, $during) = @_;
	my $go = test_dir() . "/$fault.go";
	my (%pid, @names, %counts);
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
		ok(!grep({ $counts[$_] > $SIZES[$_] } keys @SIZES), "$name: no write is repeated (@counts)")
			or diag slurp(test_dir() . "/$name.out");
		$counts{$name} = \@counts;
	}
	return %counts;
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

# The pipelines read from a shard that is down, and then write to one that works.
my ($links, %shard) = Kvd::Shards::clusters({ settings => { redis_clients => 'plain' } }, a => 2, b => 1);
$cluster = $shard{a};
wait_for_channels(map { $_->nodes } values %shard);
$gateway = Kvd::Gateway->new('sharded', $cluster)->start->wait_ready;
%port = (follower => ($cluster->followers)[0]->port, gateway => $gateway->port);
my ($OWN, $OTHER) = qw({b} {a}); # hash tags of the shards a and b
local $ENV{READ_FIRST} = $OTHER;
my %counts = try_fault("shard$OWN" => sub { $shard{b}->stop_node($_) for $shard{b}->nodes }, sub { });
ok((grep { $_->[0] } values %counts), 'writes behind the failed read are done');

$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
$links->stop;
done_testing;
