#!/usr/bin/perl
#
# retries.t - no retry fails when a node restarts behind the manual's HAProxy, with TLS and logins.
#
# Why so: HAProxy takes turns between two nodes, so 40 of the 80 clients lose their connection. Without stop_notice,
# only the closed port keeps their retries from the node that stops.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::HAProxy;
use Kvd::Programs;
use Kvd::Test;

Kvd::HAProxy->or_skip;
my @app = app('retries.py', 'ssl') or plan skip_all => 'Python is not installed';
my $cluster = Kvd::Production->new(proxy => 0, steady => 1, election => 3000)->start;

for my $case ([qw(leader fast 2s)], [qw(follower smart 2s)], [qw(follower fast 0)], [qw(leader smart 0)]) {
	my ($role, $mode, $notice) = @$case;
	my ($other, $follower) = $cluster->followers;
	my $node = $role eq 'leader' ? $cluster->wait_leader : $follower;
	my $out = test_dir() . "/$role-$mode";
	$node->append_conf(stop_notice => $notice)->signal('HUP');
	my $balancer = Kvd::HAProxy->start(ports => [ $node->port, $other->port ], balance => 'roundrobin');
	spew($out, '');
	my $clients = start_command({ out => $out, err => $out }, $cluster->under, @app, $balancer->port,
		$cluster->password('app'), 80, "$out.end");
	poll_until(sub { 80 == (() = slurp($out) =~ /^connected/mg) }, 120, sub { slurp($out) });
	delete $node->{watcher}; # a smart stop would wait for this connection
	$cluster->stop_node($node, $mode);
	$cluster->start_node($node);
	spew("$out.end", '');
	Kvd::Test::wait_for($clients, 120);
	is(slurp($out) =~ s/^connected\n//mgr, "retried\n" x 40, "a $mode stop of a $role, with stop_notice = $notice");
	$balancer->stop;
	$cluster->wait_settled;
}
$cluster->no_crashes;
done_testing;
