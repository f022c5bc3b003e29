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

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
is($cluster->by_leader(sub { $_[0]->put('before', 1) })->{status}, 'OK', 'the leader takes writes');
my $full = $cluster->wait_leader;
is($full->kvctl('config', 'set', 'disk_reserve', '1000TB')->{code}, 0, 'then has no space');
my $leader = $cluster->wait_leader(not => [$full], seconds => 150);
isnt($leader->name, $full->name, $leader->name . ' leads now');
is($cluster->by_leader(sub { $_[0]->put('after', 2) }, seconds => 150)->{status}, 'OK', '... and takes writes');
is($full->kvctl('config', 'reset', 'disk_reserve')->{code}, 0, 'there is space again');
$cluster->wait_same;
pass('all hold the same');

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
