#!/usr/bin/perl
#
# objects.t - collections of a few kB cost about their size, and what job queues do besides their jobs is cheap.
#
# Why so: the dear ways give the same answers, so only counters show them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Limits;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

my ($node, $r);

# How much a metric rises for each of n steps. In a step, # is its number. Each request goes by itself.
sub cost
{
	my ($metric, $n, $step) = @_;
	my $before = $node->client->stats->{$metric};
	for my $i (1 .. $n) {
		$r->call(split) for split /, /, $step =~ s/#/$i/gr;
	}
	return int(($node->client->stats->{$metric} - $before) / $n);
}

sub words { my ($n, $form) = @_; return join ' ', map { $form =~ s/N/$_/gr =~ s/V/'v' x 35/er } 1 .. $n }

$ENV{KVD_TEST_PATHS} = 'strict';
$node = Kvd::Test->new('node')->init->start;
$r = Kvd::Redis->new($node->port);

subtest 'no cliff at 1,000 bytes' => sub {
	for ([ HSET => 'fieldN V' ], [ SADD => 'NV' ], [ RPUSH => 'NV' ], [ ZADD => 'N NV' ]) {
		my ($command, $form) = @$_;
		my ($small, $large) = map { cost('log.inserted', 20, "$command $command$_:# " . words($_, $form)) } 20, 30;
		cmp_ok($large, '<', 1.6 * $small, "$command of 30 elements logs $large bytes, and of 20 $small");
	}
	is(cost('collection.parts_written', 20, 'HSET HSET30:# field1 new'), 0, 'an object stays whole when it changes');
	$r->call(split ' ', 'HSET hot ' . words(100, 'counter:N 1000'));
	for my $step ('HINCRBY hot counter:# 1', 'RPUSH RPUSH30:1 x', 'SADD SADD30:1 x#') {
		cost('log.inserted', 1, $step);
		cmp_ok(cost('log.inserted', 20, $step), '<', 300, "$step logs only what it changes");
	}
};

subtest 'heads in value files' => sub {
	$r->ask(map { [ split ' ', "HSET cold$_ " . words(60, 'fieldN V') ] } 1 .. 400);
	$node->client->checkpoint;
	$r = Kvd::Redis->new($node->restart->port);
	cmp_ok(cost('cache.misses', 1, 'DBSIZE'), '<', 100, 'a walk of the keys does not read them');
	is(cost('path.ahead', 5, 'MULTI, EXPIRE cold# 1000, EXEC'), 1, 'their TTL needs no conditions in the log');
	is($r->call(qw(HLEN cold1)), 60, '... and keeps them');
};

subtest 'HSCAN' => sub {
	$r->call(split ' ', "HSET $_->[0] " . words(120, $_->[1]))
		for [ long => 'NV' . 'f' x 40 . ' 1' ], [ short => 'N V' ];
	$r->call(qw(HSET long changed 1)); # A packed hash would come whole.
	$r->call(qw(HDEL long changed));
	$r->call(qw(CONFIG SET hash-max-listpack-value 63));
	is(@{ $r->call('HSCAN', split ' ', $_->[0])->[1] } / 2, $_->[1], $_->[0])
		for [ 'long 0 COUNT 50', 50 ], [ 'long 0', 120 ], [ 'short 0 COUNT 50', 120 ];
};

subtest 'streams' => sub {
	$r->ask([qw(XGROUP CREATE behind g 0 MKSTREAM)], map { [ 'XADD', 'behind', "$_-5", qw(f v) ] } 1 .. 3000);
	cmp_ok(cost('collection.parts_read', 20, 'XREADGROUP GROUP g c COUNT 1 NOACK STREAMS behind >'), '<=', 6,
		'a group that is far behind needs no search');
	my $port = start_redis() // return;
	my @events = ((map { ("added jobId $_ name test", "waiting jobId $_") } 1 .. 80),
		map { ("active jobId $_ prev waiting", "completed jobId $_ returnvalue null prev active") } 1 .. 80);
	my @adds = map { [ split ' ', 'XADD events MAXLEN ~ 20 ' . (1 + 25 * $_) . "-0 event $events[$_]" ] } 0 .. $#events;
	my ($own, $theirs) = map { ($_->ask(@adds, [qw(XLEN events)]))[-1] } $r, Kvd::Redis->new($port);
	is($own, $theirs, "MAXLEN ~ leaves as many of BullMQ's events as in Redis");
};

subtest 'INFO after deletions' => sub {
	$r->call(qw(SELECT 1));
	$r->ask([ 'MSET', map { ("gone$_", 1) } 1 .. 3500 ], [ 'DEL', map {"gone$_"} 2 .. 3500 ], ['INFO']);
	my $keys = sub { ($r->call('INFO', @_) =~ /^db1:(keys=\d+,expires=\d+)/m)[0] };
	for my $step ('SET a 1', 'SET a 2 EX 9000', 'MSET b 1 b 2', 'HSET h f v, EXPIRE h 9000', 'PERSIST a', 'DEL h none',
		'RENAME a b', 'SET b 1 PXAT 1', 'MULTI, SET c 1, DEL c, EXEC') {
		is(cost('saving.recount', 1, "$step, INFO"), 1, "$step: INFO follows the changes");
		is($keys->(), $keys->('keyspace'), '... and is exact');
	}
	for my $step ('SET brief 1 PX 200', 'HSETEX brief PX 200 FIELDS 1 f v') {
		cost('saving.recount', 1, "$step, INFO");
		poll_until(sub { !$r->call(qw(EXISTS brief)) }, 60, 'the expiry');
		$r->call(qw(INCR n));
		is($keys->(), $keys->('keyspace'), "$step: it counts no key that has expired");
	}
	like($r->call(qw(INFO memory)), qr/^used_memory_peak_perc:\d+\.\d\d%\r$/m, 'used_memory_peak_perc');
};

cmp_ok(cost('saving.pair_memo', 1, 'MSET q:a 1 q:b 1, MSET q:a 1 q:b 1'), '>', 0, 'a pair of keys is noted once');
cmp_ok(cost('saving.neighbour', 1, join ', ', ('MSET q:b 1 q:a 1') x 10), '>', 0, 'a new version needs no search');

subtest 'a full quota takes changes that add nothing' => sub {
	set_limit($r, 'full:', quota => 1 << 20, 1);
	$r->call(split) for 'ZADD full:z ' . words(60, 'N NV'), 'RPUSH full:l ' . words(60, 'NV'),
		'HSET full:h ' . words(100, 'counter:N 1000'), 'SET full:s ' . 'v' x 70_000;
	set_limit($r, 'full:', quota => 1 << 16, 1);
	limit_of($r, 'full:', 1);
	like(($r->ask([qw(SET full:more v)]))[0], qr/\A-OOM/, 'it is full');
	unlike(($r->ask([split]))[0], qr/\A-/, $_)
		for 'ZINCRBY full:z ' . words(1, 'N NV'), 'LSET full:l 0 x', 'HSET full:h counter:1 0';
};
$node->stop;
done_testing;
