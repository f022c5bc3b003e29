#!/usr/bin/perl
#
# cache_disk.t - the space that a cache takes does not grow with what is written to it.
#
# Why so: snapshots and history keep evicted keys for a time, so a quick writer could fill the disk within that time.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum0);
use Kvd::Test;
use Kvd::Limits;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

use constant { MB => 1 << 20, CACHE_MB => 8, WRITTEN_MB => 400, MOST_MB => 200 };

my $node = Kvd::Test->new('main')->init(history_max_size => '1MB', memtable_size => '32MB', l0_trigger => 2,
	snapshot_retention => '1h', compression => 'none')->start;
my $r = Kvd::Redis->new($node->port);
set_limit($r, 'c:', cache => CACHE_MB * MB);
fill_prefix($r, 'c:', 1, 2000, 1000);
$node->kvctl('checkpoint');
must($r, ['FLUSHDB']); # history would keep all that follows a large deletion of other keys
must($r, [qw(SET job waiting)]);
my $value = 'v' x (MB / 8);
for my $round (1 .. WRITTEN_MB) {
	must($r, map { [ 'SET', "c:$round.$_", $value ] } 1 .. 8);
}
my $used;
eval {
	poll_until(sub { ($used = sum0(map { -s || 0 } glob $node->dir . '/{tables,values}/*') / MB) < MOST_MB }, 60);
};
cmp_ok($used, '<', MOST_MB, 'tables and value files take at most half of what was written');
cmp_ok(settled_limit($r, 'c:')->{size}, '>', 0.9 * CACHE_MB * MB, 'the cache is full');
is($r->call(qw(GET job)), 'waiting', 'the other key is there');

$node->stop;

say_why('With hashed keys, too, history keeps a flush only for the keys outside of caches.');
my ($home, $second) = map {
	Kvd::Test->new($_)->init(port => keep_port(), history_max_size => '1MB', compression => 'none')->start
} qw(home second);
$home->kvctl(qw(shard add second), '127.0.0.1:' . $second->port);
Kvd::Shards::wait_moves($home);
$r = Kvd::Redis->new($home->port);
set_limit($r, 'c:', cache => CACHE_MB * MB);
limit_of($r, 'c:');

# The keys that pin history begin with a zero byte and "hk".
sub pins { return scalar map { slurp($_) =~ /\0hk\0{4}/g } glob $home->dir . '/wal/*.kvw' }

for my $flush ([qw(redis FLUSHDB)], [qw(redis FLUSHALL)], [qw(del --prefix c:)]) {
	fill_prefix($r, 'c:', 1, 200, 10_000);
	fill_prefix($r, 'job', 1, 20, 10);
	is($home->kvctl(@$flush)->{code} . ' ' . pins(), '0 0', "@$flush pins nothing");
}
fill_prefix($r, $_, 1, 200, 10_000) for qw(c: job);
must($r, ['FLUSHALL']);
ok(pins(), 'a flush of many other keys does');

$home->stop;
$ENV{KVD_TEST_BOUNDS_SHIFT} = 12;
$r = Kvd::Redis->new($home->start->port);
fill_prefix($r, 'c:', 1, 200, 10_000);
fill_prefix($r, 'job', 1, 200, 10);
my $pins = pins();
must($r, ['FLUSHALL']);
cmp_ok(pins(), '>', $pins, 'COUNT_KEYS_MAX: so does a flush of more keys than are counted');

done_testing;
