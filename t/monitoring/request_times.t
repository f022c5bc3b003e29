#!/usr/bin/perl
#
# request_times.t - how long requests take, by command: latency.COMMAND_* of STATS.
#
# Why so: a busy process times a few of its requests, and each of them stands for others. So what is counted must agree
# with the number of requests, for clients in step, for pipelines, and for answers that another process sends.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Proto qw(:all);

my $node = Kvd::Test->new('main')->init->start;
my $c = $node->client;

# 1. Few requests: each is timed.
is($c->put('k', 'v')->{status}, 'OK', 'one write');
is($c->get('k')->{value}, 'v', 'a read') for 1 .. 3;
my %s = %{ $c->stats };
is_deeply([ @s{qw(latency.put_count latency.get_count)} ], [ 1, 3 ], 'all of them are counted');
ok(!exists $s{'latency.incr_count'}, 'a command that never came has no figures');
cmp_ok($s{'latency.put_ns_max'}, '>=', $s{'latency.commit_ns_max'}, 'a write takes as long as its commit, and longer');
cmp_ok($s{'latency.get_ns_p50'}, '<=', $s{'latency.get_ns_p99'}, 'quantiles rise');

# 2. What arrives together counts one by one.
$c->send_bytes(join '', map { frame(id => $_, type => $CMD{GET}, payload => get_payload('k')) } 1 .. 50);
$c->receive for 1 .. 50;
is($c->stats->{'latency.get_count'}, 53, 'a pipeline of 50');

# A pooled request counts once, also if it parks or borrows a backend.
my $http = Kvd::Http->new($node->port);
Kvd::Redis->new($node->port)->call(qw(INCR n));
$http->ask(POST => '/v1/kv/n?incr=1');
$http->ask(GET => '/v1/scan');
is("@{ $c->stats }{qw(command.incr latency.incr_count command.scan latency.scan_count)}", '2 2 1 1', 'in the pool');

# 3. Many, also those whose answers the WAL writer sends: as many as there were, as far as a sample can tell.
for my $load ([ 'put', qw(-c 32 -n 10000 fillseq) ], [ 'get', qw(-c 8 -n 50000 -r 10000 readrandom) ]) {
	my ($command, @options) = @$load;
	my $r = run_command(kvd_bin('kvbench'), '-p', $node->port, @options);
	is($r->{code}, 0, "kvbench @options") or diag $r->{err};
	%s = %{ $c->stats };
	my $share = $s{"latency.${command}_count"} / $s{"command.$command"};
	ok($share > 0.7 && $share < 1.3, "$command: the sample stands for all") or diag $share;
}
ok($s{"process.$_.cpu_ms"} > 0, "$_: its CPU time is counted") for qw(backend walwriter);
is($node->stop, 0, 'stop');

done_testing;
