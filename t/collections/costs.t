#!/usr/bin/perl
#
# costs.t - the sweeper, wake-ups and walks cost what has changed, not what there is. Space comes back on a quiet node.
#
# Why so: each of these was right but dear, so only counters show it. The block cache counts the reads of tables.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

my ($node, $c, $r);

sub start
{
	my ($name, @settings) = @_;
	$node->stop if $node;
	$node = Kvd::Test->new($name)->init(@settings)->start;
	($c, $r) = ($node->client, Kvd::Redis->new($node->port));
	return;
}

# How much the sum of these figures rises while the code runs.
sub rise
{
	my ($code, @names) = @_;
	my $before = $c->stats;
	$code->();
	my ($after, $sum) = ($c->stats, 0);
	$sum += $after->{$_} - $before->{$_} for @names;
	return $sum;
}

subtest 'the sweeper looks at what has changed' => sub {
	start('sweeper');
	$r->ask(map { [ 'HSET', "h$_", f => 'x' x 1200 ] } 1 .. 1000);
	$c->checkpoint;
	wait_swept($node) for 1 .. 2;
	my $blocks = sub {
		my @command = @_;
		return rise(sub { $r->call(@command); wait_swept($node) }, 'cache.misses');
	};
	cmp_ok($blocks->(qw(INCR tick)), '<', 20, 'a write of a string makes it read no collection');
	cmp_ok($blocks->(qw(DEL h500)), '<', 100, 'a deletion makes it read that one');
	is(wait_swept($node), 3, '... and delete its parts');
	$r->call(qw(PEXPIRE h600 1500));
	my $expiry = sub { poll_until(sub { $c->stats->{'collection.parts_swept'} == 6 }, 60, 'the sweeper') };
	cmp_ok(rise($expiry, 'cache.misses'), '<', 100, 'so does an expiry');
};

subtest 'an entry wakes one consumer of each group' => sub {
	$r->call(qw(XGROUP CREATE s), $_, qw($ MKSTREAM)) for qw(many other);
	my @waiters;
	for my $group (('many') x 20, 'other') {
		push @waiters, Kvd::Redis->new($node->port);
		$waiters[-1]->send_bytes(Kvd::Redis::encoded('XREADGROUP', 'GROUP', $group, qw(c BLOCK 0 STREAMS s >)));
		poll_until(sub { $r->call(qw(INFO clients)) =~ /^blocked_clients:${\ scalar @waiters}\r/m }, 60, 'a waiter');
	}
	my $serve = sub {
		$r->call(qw(XADD s 1-0 f v));
		is(Kvd::Redis::as_line($waiters[$_]->answer), 's 1-0 f v', "the first waiter of a group gets it") for -1, 0;
	};
	cmp_ok(rise($serve, 'wait.wakeups'), '<', 12, '... and the others sleep on');
	$r->call(qw(XGROUP DESTROY s many));
	is(scalar(grep { $_->answer =~ /NOGROUP/ } @waiters[ 1 .. 19 ]), 19, 'the end of the group wakes them all');
};

subtest 'walks over pending entries' => sub {
	start('pending', pool_backends => 0); # a slow machine's pool would put the commands back, and count them twice
	fill($r, 'stream', 'p', 2000);
	$r->ask([qw(XGROUP CREATE p g 0)], [qw(XREADGROUP GROUP g c STREAMS p >)]);
	for ([qw(XPENDING p g IDLE 9999999 - + 10)], [qw(XAUTOCLAIM p g c 9999999 0 COUNT 200)]) {
		my @command = @$_;
		cmp_ok(rise(sub { $r->call(@command) }, 'collection.parts_read'), '<', 500, "$command[0] reads each page once");
	}
	is(rise(sub { $r->call(qw(XCLAIM p g c 0 1000 JUSTID)) }, 'collection.parts_written'), 2,
		'a claim by the owner writes the leaves of the entry and the consumer, and no page above them');
	$r->ask([qw(XDEL p 7)], [qw(XTRIM p MINID 3)]);
	is("@{ $r->call(qw(XAUTOCLAIM p g c 9999999 0))->[2] }", '1-0 2-0 7-0', 'removed entries are still found');
};

subtest 'sizes' => sub {
	fill($r, 'zset', 'z', 200);
	my $bytes = $r->call(qw(MEMORY USAGE z));
	$r->call(@$_) for map { ([ 'ZADD', 'z', $_, "e$_" ], [qw(ZREMRANGEBYRANK z 0 0)]) } 201 .. 500;
	cmp_ok($r->call(qw(MEMORY USAGE z)), '<', 1.2 * $bytes, 'MEMORY USAGE does not grow with trims');
	like($node->kvctl(qw(size z --format tsv))->{out}, qr/\A1\t/, 'kvctl size counts the key once');
	is($r->call('SADD', 'long', 'x' x (2**24 - 1024)), 1, 'a member may have 16 MiB less 1 KiB');
	like($r->call('SADD', 'long', 'x' x 2**24), qr/member of 16777216 bytes is too long: use at most 16776192/,
		'... and a longer one is refused with that number');
};

subtest 'a drained queue gives its space back' => sub {
	start('drained', history_retention => '1s', snapshot_retention => 0);
	my $bytes = sub { $c->estimate(start => '', unbounded => 1)->{disk_bytes} };
	my $noise = sub { join '', map { pack 'N', rand 2**32 } 1 .. 1000 };
	srand 1;
	$r->ask(map { [ 'RPUSH', 'queue', $noise->() ] } 1 .. 400);
	$c->checkpoint;
	cmp_ok($bytes->(), '>', 1_500_000, 'the tables have the queue');
	$r->call(qw(LPOP queue 40)) for 1 .. 10;
	poll_until(sub { $bytes->() < 100_000 }, 60, 'the space to come back');
	pass('it goes, although nothing else is written');
};

$node->stop;
done_testing;
