#!/usr/bin/perl
#
# no_reservation.t - a node counts on no reserved space where the file system reserves none.
#
# Why so: on ZFS, posix_fallocate() succeeds and takes no block, and zeros take none either. Elsewhere that call fails.
# A library imitates both, on a volume that really fills up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Large;
use Kvd::Mix;
use Kvd::Preload;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20 };

Kvd::Volume->or_skip;
plan skip_all => 'kvd was built without Lua' if !has_lua();
plan skip_all => 'sanitizers take memory of their own' if kvd_bin('kvd') =~ /address|thread/;
my @preload = preload('no_reservation');
my ($node, $redis, $volume);

sub metric { return $node->client->stats($_[0])->{ $_[0] } }

for my $fails (0, 1) {
	say_why($fails ? 'posix_fallocate() fails' : 'posix_fallocate() takes no block');
	my @start = (under => [ @preload, 'KVD_TEST_MEMORY=' . 256 * MB, ('KVD_TEST_FALLOCATE_FAILS=1') x $fails ]);
	$node = Kvd::Test->new("node$fails");
	$volume = Kvd::Volume->new($node->dir, 250);
	$node->init(stuck_timeout => '10min', memtable_flush_size => '4MB', snapshot_retention => 0)->start(@start);
	wait_for_channels($node);
	$redis = Kvd::Redis->new($node->port);
	$redis->call(large_write());

	my $held = hold_large_write($node, chain_fits => large_write(SPILLS));
	ok(poll_until(sub { $volume->leave_free(100 * MB); metric('space.free') <= 100 * MB }, 60, 'less free space'),
		'a large write adds nothing to the free space');
	$volume->release;
	$held->{point}->release;
	is(value_of($held->{client}->answer), 2, '... and takes effect');
	like($node->log, qr/keeps its data in memory: .* cannot reserve space/, '... without a temporary file');

	my $mix = Kvd::Mix->new('4kB', 250 * MB, patience => 0);
	$volume->leave_free(60 * MB);
	ok(!$mix->load($redis), 'a full volume refuses writes');
	$node->kill9('postmaster');
	$redis = Kvd::Redis->new($node->start(@start)->port);
	is(state_of($redis), 2, '... and the node starts again');
	is($redis->call('FLUSHALL'), 'OK', '... and deletes');
	$node->stop;
	$volume->unmount;
}

done_testing;
