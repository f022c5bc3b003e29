#!/usr/bin/perl
#
# bench_peers.t - bench_peers fills each cell of its table, and its ratios follow from the cells. No speed is judged.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/../../../t";
use File::Basename qw(dirname);
use Kvd::Test;
use Kvd::Tls;

for my $program (qw(redis-server redis-benchmark redis-cli)) {
	plan skip_all => "$program is not installed" if !grep { -x "$_/$program" } split /:/, $ENV{PATH};
}
plan skip_all => 'the CPU times come from /proc' if !-e '/proc/self/schedstat';

my $bench = "$FindBin::Bin/../bench_peers";
$ENV{KVD_BIN} = dirname(kvd_bin('kvd'));

like(run_command($bench, qw(--rows nosuch))->{err}, qr/no row "nosuch"/, 'an unknown row is refused');
like(run_command($bench, qw(--pool-backends 17))->{err}, qr/from 0 to 16/, '... and so are too many pool backends');

my $r = run_command({ timeout => 300 }, $bench, qw(--server redis-server --client redis-benchmark --rows set8),
	qw(--runs 1 --seconds 0.1 --scale 0.002 --pool-backends 3 --old), kvd_bin('kvd'));
is($r->{code}, 0, 'a short run') or diag $r->{err};
like($r->{out}, qr/pool_backends = 3 -->/, '... names its pool backends');
my ($line) = $r->{out} =~ /^\| SET, 8 clients \|(.*)/m;
my @cells = map {tr/,//dr} ($line // '') =~ /([\d,.]+) \|/g;
is(scalar @cells, 7, '... fills each cell') or diag $r->{out};
my ($redis, $kvd, $ratio, $redis_cpu, $kvd_cpu, $old, $to_old) = @cells;
cmp_ok(abs($ratio - $kvd / $redis), '<=', 0.01 + 0.02 * $ratio, '... with the ratio to Redis');
cmp_ok(abs($to_old - $kvd / $old), '<=', 0.01 + 0.02 * $to_old, '... and to the other kvd');
cmp_ok($_, '>', 0, '... and a CPU time') for $redis_cpu, $kvd_cpu;

SKIP: {
	my $why = tls_missing();
	skip $why, 4 if $why;
	$r = run_command({ timeout => 300 }, $bench, qw(--server redis-server --client redis-benchmark),
		'--rows', 'follget,gateset,shardset', qw(--runs 1 --seconds 0.05 --scale 0.002));
	is($r->{code}, 0, 'a short run with replicas and with shards') or diag $r->{err};
	like($r->{out}, qr/^\| $_, 50 clients \|(?: [\d,.]+ \|){5}$/m, '... fills each cell')
		for 'at a follower: GET', 'at a gateway: SET', 'three shards: SET';
}

done_testing;
