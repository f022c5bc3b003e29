#!/usr/bin/perl
#
# limit_costs.t - the disk reads that a size limit costs: they overlap, and a distant limit needs few (rule Z7).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Disk;
use Kvd::Limits;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { MB => 1 << 20, KEYS => 20_000 };

Kvd::Disk->or_skip;
$ENV{KVD_TEST_PATHS} = 'strict';
my $node = Kvd::Test->new('main')->init(block_cache_size => '2MB', compression => 'none');
my $disk = $node->{disk} = Kvd::Disk->new;
my $r = Kvd::Redis->new($node->start->port);

sub figure { return $node->client->stats->{"limit.0:$_[0]"} // -1 }
sub overwrite { my ($bytes, @n) = @_; return must($r, [ 'MSET', map { ("u:$_", 'w' x $bytes) } @n ]) }

# The reaper has read the log up to here. KVD LIMITS would ask it for exact sizes.
sub await_reaper
{
	my ($length) = must($r, [qw(APPEND m: x)]);
	return poll_until(sub { figure('m:.used_bytes') == 2 + $length }, 60, 'the reaper');
}

overwrite(200, $_ * 1000 + 1 .. $_ * 1000 + 1000) for 0 .. KEYS / 1000 - 1;
$node->kvctl('checkpoint');
set_limit($r, $_, quota => 10 * MB) for qw(u: m:);
poll_until(sub { figure('u:.keys') == KEYS }, 60, 'the size');
my $cost = $disk->forget->cost(sub { overwrite(100, map { 200 * $_ } 1 .. 100); await_reaper() });
ok($cost->{reads} >= 50 && $cost->{waits} <= $cost->{reads} / 5,
	"the reaper's reads overlap: $cost->{reads} in $cost->{waits} waits");

set_limit($r, 'u:', quota => 1000 * MB);
await_reaper();
my $scans = figure('u:.scans');
my $reaper = Kvd::Shards::hold($node, 'reaper');
overwrite(300, $_ * 1000 + 1 .. $_ * 1000 + 1000) for 0 .. KEYS / 1000 - 1;
pass('far from the limit, writers do not wait for the reaper');
kill 'CONT', $reaper;
my $live = live_size('u:', $node) =~ s/ .*//r;
ok(poll_until(sub { limit_of($r, 'u:')->{size} == $live }, 60, 'the size'), 'the list has the new size');
is(figure('u:.scans'), $scans + 1, '... from one scan, in place of a lookup for each key');

$reaper = Kvd::Shards::hold($node, 'reaper');
overwrite(1, 1 .. KEYS);
kill 'CONT', $reaper;
set_limit($r, 'u:', quota => MB);
is(join('', map { substr $_, 0, 3 } $r->ask(map { [ 'SET', "u:new$_", 'v' x 600_000 ] } 1, 2)), '+OK-OO',
	'a limit that comes near is exact again');
ok($node->client->stats->{'path.far_limit'}, 'the pauses are counted');
set_limit($r, 'u:', quota => 1000 * MB);
overwrite(200, $_ * 1000 + 1 .. $_ * 1000 + 1000) for 0 .. KEYS / 1000 - 1;
$node->kvctl('checkpoint');
is($node->stop, 0, 'the node stops');

$ENV{KVD_TEST_PATHS} = 'no-far-limit';
$r = Kvd::Redis->new($node->start->port);
limit_of($r, 'u:');
must($r, [ 'SET', 'u:large', 'v' x 500_000 ]);
$disk->forget;
must($r, [ 'MGET', ('u:1') x 100, 'u:none', map { 'u:' . 200 * $_ } 1 .. 100 ]);
must($r, [ 'MGET', ('u:1') x 99, 'u:large' ]);
is(figure('u:.hits') . ' ' . figure('u:.misses'), '300 1', 'reads that the pool puts back count once');
like($r->call(qw(INFO stats)), qr/keyspace_hits:300\s+keyspace_misses:1\s/, '... also in INFO');
overwrite(1, 1 .. KEYS);
await_reaper();
is($node->client->stats->{'path.far_limit'}, 0, 'the switch turns the pauses off');

fill_prefix($r, 'c:', 1, 12_000, 900);
$node->kvctl('checkpoint');
$reaper = Kvd::Shards::hold($node, 'reaper');
set_limit($r, 'c:', cache => 20 * MB);
like($node->kvctl(qw(--format table limit))->{out}, qr/^c:.* not measured yet/m, 'the list explains a missing size');
kill 'CONT', $reaper;
limit_of($r, 'c:');
$disk->forget->set(read_us => 3000, depth => 1);
set_limit($r, 'c:', cache => 5 * MB);
cmp_ok(settled_limit($r, 'c:')->{size}, '>', 4.9 * MB, 'on a slow disk, several records evict as much as is needed');
$disk->set(read_us => 0);
is($node->stop, 0, 'the node stops again');

done_testing;
