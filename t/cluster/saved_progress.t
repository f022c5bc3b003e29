#!/usr/bin/perl
#
# saved_progress.t - a start or an election scans neither size limits nor collections (rules Z8 and K8).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(max sum0);
use Kvd::Test;
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Disk;
use Kvd::Limits;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant MB => 1 << 20;

Kvd::Disk->or_skip;
my $node = Kvd::Test->new('main')->init(compression => 'none', block_cache_size => '2MB');
my $disk = $node->{disk} = Kvd::Disk->new;
my $r = Kvd::Redis->new($node->start->port);

sub metric { return $node->client->stats->{ $_[0] } // -1 }
sub await_metric { my ($name, $least) = @_; return poll_until(sub { metric($name) >= $least }, 120, $name) }

# The reaper saves at the end of a step, so this waits for two. The write then waits for the saved sizes.
sub await_saved { limit_of($r, 'q:') for 1, 2; return must($r, [qw(SET other v)]) }

sub restart
{
	$node->client->checkpoint(compact => 1);
	$node->stop;
	return $disk->forget->cost(sub {
		$r = Kvd::Redis->new($node->start->port);
		await_metric($_, 1) for qw(limit.0:q:.used_bytes limit.0:c:.used_bytes collection.sweeps);
	});
}

set_limit($r, 'q:', quota => 10 * MB);
set_limit($r, 'c:', cache => 8 * MB);
fill_prefix($r, $_, 1, 8300, 1000) for qw(q: c:);
must($r, map { [ 'RPUSH', "list$_", ('v' x 2000) x 10 ] } 1 .. 1100);
await_saved();
for my $list (1, 2) {
	must($r, [ 'DEL', "list$list" ]);
	await_metric('collection.parts_swept', 10 * $list);
}
poll_until(sub { metric('collection.sweep_age_ms') == 0 }, 120, 'the sweeper');
my $read = restart()->{bytes};
my $tables = sum0(map { -s } glob $node->dir . '/tables/*');
cmp_ok($read, '<', $tables / 50, "a start reads $read of $tables bytes");
is(metric('limit.0:q:.scans') + metric('limit.0:c:.scans'), 0, '... and scans no limit');
my $swept = metric('collection.parts_swept');
must($r, [qw(SET list4 v)]);
ok(await_metric('collection.parts_swept', $swept + 10), 'a list that this sweeper has never seen is swept');

for my $prefix (qw(q: c:)) {
	my $cost = $disk->forget->cost(sub {
		for my $n (1 .. 5) {
			my $size = metric("limit.0:$prefix.used_bytes");
			must($r, [ 'SET', "${prefix}few$n", 'v' x 100 ]);
			poll_until(sub { my $now = metric("limit.0:$prefix.used_bytes"); $now > 0 && $now != $size },
				60, 'the size');
		}
	});
	cmp_ok($cost->{bytes}, '<', $tables / 50, "a few writes near the limit of $prefix read $cost->{bytes} bytes");
}

say_why('The disk is so slow that the scans outlast the writes.');
sub writes_during_scan
{
	my ($prefix, $name, $first) = @_;
	$disk->forget->set(read_us => 50_000);
	my $before = $disk->counters->{bytes};
	$first->() if $first;
	fill_prefix($r, "$prefix$name", 1, 8, 100_000);
	cmp_ok($disk->counters->{bytes} - $before, '<', 8 * MB, "after a $name, $prefix takes 800 kB during its scan");
	$disk->set(read_us => 0);
	return;
}
writes_during_scan($_, 'start') for qw(q: c:);
limit_of($r, 'q:');
writes_during_scan('q:', 'change', sub { set_limit($r, 'q:inner', quota => MB) });
for my $prefix (qw(q: c:)) {
	my $row = settled_limit($r, $prefix);
	is("$row->{size} $row->{keys}", live_size($prefix, $node), "then the size of $prefix is exact");
	cmp_ok($row->{size}, '>', 7.5 * MB, '... and not too much is evicted');
}
set_limit($r, 'q:', quota => limit_of($r, 'q:')->{size});
await_saved();
restart();
$disk->forget->set(read_us => 100_000);
like($r->call(qw(SET q:large), 'v' x 900_000), qr/\AOOM .* is an estimate/, 'a full quota refuses during a long scan');
$disk->set(read_us => 0);
limit_of($r, 'q:');
like($r->call(qw(SET q:large), 'v' x 900_000), qr/\AOOM .* limit set\z/, '... and by its exact size afterwards');

set_limit($r, 'h:', cache => 8 * MB);
must($r, [ 'HSET', "h:$_", map { ($_, 'v' x 1000) } 1 .. 100 ]) for 1 .. 90;
settled_limit($r, 'h:');
await_saved();
restart();
await_metric('limit.0:h:.used_bytes', 1);
my $room = max(0, 8 * MB - metric('limit.0:h:.used_bytes'));
$disk->forget->set(read_us => 100_000);
cmp_ok($disk->cost(sub { must($r, [ qw(SET h:new), 'v' x ($room + 280_000) ]) })->{bytes}, '<', 6 * MB,
	'a cache that cannot evict yet takes more as its scan advances');
$disk->set(read_us => 0);

set_limit($r, 'o:', quota => 10 * MB);
set_limit($r, 'o:in:', quota => 1000 * MB);
fill_prefix($r, 'o:in:', 1, 8300, 1000);
limit_of($r, 'o:in:');
await_saved();
restart();
$disk->forget->set(read_us => 100_000);
fill_prefix($r, 'o:in:new', 1, 9, 100_000);
must($r, [qw(KVD UNLIMIT 0 o:in:)]);
like($r->call(qw(SET o:large), 'v' x 2_000_000), qr/\AOOM/, 'a quota inherits what a paused limit within has taken');
$disk->set(read_us => 0);

set_limit($r, 'o:in:', quota => 1000 * MB);
must($r, [qw(DEL o:large)]);
await_saved();
restart();
limit_of($r, 'o:');
my $scans = metric('limit.0:o:in:.scans');
$disk->forget->set(read_us => 100_000);
set_limit($r, 'o:in:', cache => 1000 * MB);
await_metric('limit.0:o:in:.scans', $scans + 1);
must($r, [qw(KVD UNLIMIT 0 o:in:)]);
isnt($r->call(qw(SET o:large), 'v' x 2_000_000), 'OK', '... and does not take a half-done scan for a size');
$disk->set(read_us => 0);

restart();
my $reaper = Kvd::Shards::hold($node, 'reaper');
is($r->call(qw(SET q:more v)), 'OK', 'a quota that is full by its saved size does not wait for the scan');
must($r, [qw(DEL list3)]);
$node->kill9('postmaster');
kill 'KILL', $reaper;
$node->start;
ok(await_metric('collection.parts_swept', 10), 'a list that was deleted just before a crash is swept');
$node->stop;

my $clocks = Kvd::Clocks->new;
$node = Kvd::Test->new('expired')->init;
$r = Kvd::Redis->new($node->start(under => [ $clocks->under ])->port);
set_limit($r, 'q:', quota => 5 * MB);
fill_prefix($r, 'q:', 1, 50, 100_000, EX => 3600);
await_saved();
$node->stop;
$clocks->jump(7200);
$r = Kvd::Redis->new($node->start(under => [ $clocks->under ])->port);
is($r->call(qw(SET q:new), 'v' x 900_000), 'OK', 'a short scan finds that the keys of a saved size have expired');
$node->stop;

say_why('An election does not renew the allowance of a full quota.');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1)->start;
$r = Kvd::Redis->new(($cluster->followers)[0]->port);
poll_until(sub { ($r->ask([qw(KVD LIMIT 0 q: QUOTA 65536)]))[0] =~ /\A\+/ }, 60, 'the feature level');
must($r, [qw(HSET q:h a 1)], [ qw(SET q:fill), 'v' x 65_000 ]);
limit_of($r, 'q:');
my $grow = sub { substr(($r->ask([ qw(HINCRBY q:h), $_[0] x 1500, 1 ]))[0], 0, 2) };
like(join('', map { $grow->($_) } 'b' .. 'f'), qr/\A(:1)+(-O)+\z/, 'counters use up the allowance');
await_saved();
$cluster->stop_node($cluster->leader);
$cluster->wait_leader;
limit_of($r, 'q:');
is($grow->('g'), '-O', 'the next leader refuses them, too');

done_testing;
