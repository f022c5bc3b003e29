#!/usr/bin/perl
#
# neighbours.t - calls beside a client that hangs, a leader that changes, and a majority that is lost.
#
# Why so: a follower keeps replies for its clients, and repeats calls for them. Both must look as they do at the leader.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Http;
use Kvd::Test;

use constant { REVOKE => '/etcdserverpb.Lease/LeaseRevoke', UNLOCK => '/v3lockpb.Lock/Unlock' };

$ENV{KVD_TEST_REPLY_BYTES} = 450_000;
my $cluster = Kvd::Cluster->new(nodes => 2, steady => 1, election => 2000, proxy => 0);
$_->{settings}{etcd_port} = keep_port() for $cluster->nodes;
$cluster->start;
wait_for_etcd_api($cluster->nodes);
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my %node = (leader => $leader, follower => $follower);
my $writer = Kvd::H2->new($leader->port);

sub waiters { return pairs_of($writer->must(RANGE, range_request('job/', 2 => 'job0'))) }

say_why('a revocation directly after a renewal');
for my $where (sort keys %node) {
	my $c = Kvd::H2->new($node{$where}->port);
	my $stream = $c->start(KEEP_ALIVE, undef, open => 1);
	my @ttls = map {
		my $id = field($c->must(GRANT, pb(1 => \600)), 2);
		$c->send_message($stream, pb(1 => \$id))->must(REVOKE, pb(1 => \$id));
		field($c->message($stream), 3) // 0;
	} 1 .. 5;
	is("@ttls", '600 600 600 600 600', "$where: the renewal comes first");
}

say_why('a lock without a lease, while the leader changes');
for my $where (sort keys %node) {
	my $held = field($writer->must(LOCK, pb(1 => 'job', 2 => \field($writer->must(GRANT, pb(1 => \600)), 2))), 2);
	my $c = Kvd::H2->new(($where eq 'leader' ? $cluster->leader : ($cluster->followers)[0])->port);
	my $lock = $c->start(LOCK, pb(1 => 'job'));
	$c->flush;
	my ($own) = poll_until(sub { (grep { $_->{key} ne $held } waiters())[0] }, 60, 'the waiter');
	my $next = ($cluster->followers)[0];
	$cluster->kvctl(qw(cluster transfer), $next->name)->{code} == 0 or die "no transfer\n";
	$cluster->wait_settled;
	$writer->must(UNLOCK, pb(1 => $held));
	is(field($c->finish($lock)->{messages}[0], 2), $own->{key}, "$where: the waiter gets the lock with its first key");
	is(scalar waiters(), 1, '... and has no other');
	$writer->must(UNLOCK, pb(1 => $own->{key}));
}

say_why('a client that takes no replies');
%node = (leader => $cluster->wait_leader, follower => $cluster->followers);
$writer->put('large', 'x' x 100_000);
for my $where (sort keys %node) {
	my $c = Kvd::H2->new($node{$where}->port, window => 0);
	my @ids = map { $c->start(RANGE, range_request('large'), unread => 1) } 1 .. 8;
	is($c->finish($ids[-1])->{status}, 8, "$where: replies beyond the limit are refused");
}
$cluster->kvctl(qw(config set client_timeout 1s))->{code} == 0 or die "cannot set client_timeout\n";
my $stalled = Kvd::H2->new($cluster->leader->port, window => 0);
my $watcher = Kvd::H2->new($cluster->leader->port);
my $watch = $watcher->watch(watch_request('k'));
$stalled->start(RANGE, range_request('large'), unread => 1);
ok($stalled->closed, 'the connection is closed after client_timeout');
$writer->put('k', 'v');
is((events_of($watcher->message($watch)))[0]{value}, 'v', '... but not that of a watcher who had nothing to take');

say_why('the last node of a cluster');
my ($last) = $cluster->followers;
$cluster->wait_settled;
$cluster->kill9($cluster->leader);
my $port = $last->{settings}{etcd_port};
sub page { return Kvd::Http->new($port)->ask(GET => $_[0])->{code} }
poll_until(sub { page('/health') == 503 }, 60, 'the node to miss its leader');
is(join(' ', map { page($_) } qw(/health?serializable=true /readyz/serializable_read /readyz/linearizable_read)),
	'200 200 503', 'it is alive, and not ready');
my $r = Kvd::Etcd->new($port)->call('kv/txn', { compare => [ { key => 'k', target => 'VERSION', version => 1 } ],
	success => [ { request_range => { key => 'k', serializable => \1 } } ] });
is($r->{responses}[0]{response_range}{kvs}[0]{value}, 'v', 'it answers a Txn of serializable Ranges');
my $mixed = Kvd::H2->new($port)->call(TXN,
	pb(2 => pb(1 => range_request('k', 7 => \1)), 3 => pb(1 => range_request('k'))),
	fields => [ 'grpc-timeout' => '200m' ]);
is($mixed->{status}, 4, '... but none with another Range');
done_testing;
