#!/usr/bin/perl
#
# 304_stopped_backend.t - a backend that stands still inside a read is ended, and only its client notices.
#
# Why so: a reader keeps memory from being reused by a pin in its own slot. A process that is stopped there (SIGSTOP, a
# debugger) would hold up every writer once the memtables are full. A stop point holds a count inside its pin.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::StopPoint;
use Kvd::Test;
use Kvd::Proto qw(:all);

my $node = Kvd::Test->new('main')->init->start;
my $watcher = $node->client;
$watcher->put('counted', 'x');
is($watcher->config(set => 'stuck_timeout=2s')->{status}, 'OK', 'a short stuck_timeout');
my $c = $node->client;
my $pid = $node->backend_of($c);
my $point = Kvd::StopPoint->new(count => $pid);
$c->request($CMD{COUNT}, count_payload());
$point->wait_held;
kill 'STOP', $pid;
ok(poll_until(sub { $node->log =~ /backend process $pid has been holding a pin/ }, 60, 'the server to notice'),
	'a backend stopped inside its pin was ended');
ok(!defined $c->receive, '... and its connection with it');
is($watcher->config(set => 'stuck_timeout=10s')->{status}, 'OK', 'a long one');
$watcher->put('after', 'it');
is($watcher->get('after')->{value}, 'it', 'others are served as before');
is($watcher->stats('node.restarts')->{'node.restarts'}, 0, '... without a restart of the node');
$node->stop;
done_testing;
