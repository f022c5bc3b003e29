#!/usr/bin/perl
#
# 217_no_space.t - the leader's disk is nearly full: another node leads, and writes go on.
#
# Why so: a leader that may not write refuses everybody; a follower without space only lags. The disk is made "full" for
# one node by its setting disk_reserve, which asks for more than any disk has. A hand-over that fails is tried again a
# minute later.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Preload;
use Kvd::Proto qw(%CMD put_payload);
use Kvd::Redis;
use Kvd::StopPoint;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { follower_requests => 'forward' })->start;
is($cluster->by_leader(sub { $_[0]->put('before', 1) })->{status}, 'OK', 'the leader takes writes');
my $full = $cluster->wait_leader;
is($full->kvctl('config', 'set', 'disk_reserve', '1000TB')->{code}, 0, 'then has no space');
my $leader = $cluster->wait_leader(not => [$full], seconds => 150);
isnt($leader->name, $full->name, $leader->name . ' leads now');
is($cluster->by_leader(sub { $_[0]->put('after', 2) }, seconds => 150)->{status}, 'OK', '... and takes writes');
is($full->kvctl('config', 'reset', 'disk_reserve')->{code}, 0, 'there is space again');
$cluster->wait_same;
pass('all hold the same');

# A Redis request travels on a link, and a binary one on a relay.
subtest 'forwarded writes wait for a leader that is slow while it hands over' => sub {
	my $slow = $cluster->wait_leader;
	my ($node) = $cluster->followers;
	my ($redis, $binary) = (Kvd::Redis->new($node->port), $node->client);
	$redis->call(qw(INCR count));
	$binary->put('k', 1);
	my $operator = $slow->client; # A new connection may have to pass the pool backend, which will be held.
	$operator->stats;
	my @points = map { Kvd::StopPoint->new(insert => $_) } map {@$_} values %{ $slow->children };
	$redis->send_bytes(Kvd::Redis::encoded(qw(INCR count)));
	my $id = $binary->request($CMD{PUT}, put_payload('k', 2));
	poll_until(sub { 2 <= grep { $_->is_held } @points }, 60, 'both writes to reach the leader');
	is($operator->config(set => 'disk_reserve=1000TB')->{status}, 'OK', 'the leader has no space');
	$cluster->wait_leader(not => [$slow]);
	sleep 2;    # A leader that has failed is given up after half a second.
	$_->release for @points;
	is($redis->answer, ":2\r\n", 'INCR is done once');
	is($binary->answer($id, $CMD{PUT})->{status}, 'OK', 'PUT is done');
	$slow->kvctl(qw(config reset disk_reserve));
};

subtest 'the members change while a node has no free byte' => sub {
	plan skip_all => 'the full disk needs Linux' if $^O ne 'linux';
	my ($node, $leaves) = $cluster->followers;
	my ($flag, $file) = (test_dir() . '/full', $node->dir . '/kvd.members');
	$cluster->stop_node($node);
	$cluster->start_node($node, under => [ preload('full_disk'), "KVD_TEST_FULL_DISK=$flag" ]);
	$cluster->wait_settled;
	my $before = -s $file;
	spew($flag, '');
	change_members(sub { $cluster->kvctl(@_) }, qr/no member/, 'remove', $leaves->name);
	ok(poll_until(sub { $node->log =~ /will be written when there is space/ }, 60, 'the warning'), 'it continues');
	unlink $flag;
	ok(poll_until(sub { -s $file < $before }, 60, 'the file'), '... and saves them later');
};
done_testing;
