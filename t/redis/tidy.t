#!/usr/bin/perl
#
# tidy.t - a cluster that nobody writes to still gets rid of expired keys, deleted keys and level 0.
#
# Why so: if only writes caused compaction, a cache would keep its expired keys for ever, and each read of a queue
# would step over all that was deleted before. The unit tests have the rules. Here real processes follow them:
# followers have no clock of their own to go by, and each connection is another process. Entries are counted, not time.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);
use Kvd::Redis;

my $STEP = 10_000;
$ENV{KVD_TEST_PATHS} = 'no-extract'; # The scans have to meet the dead keys. mass_deletion.t has the other case.

# One operation for each of $n keys.
sub write_keys
{
	my ($c, $prefix, $n, %op) = @_;
	for (my $from = 0; $from < $n; $from += $STEP) {
		my $a = $c->batch([ map { op(%op, key => sprintf '%s%06d', $prefix, $_) } $from .. $from + $STEP - 1 ]);
		die "BATCH: $a->{status}" if $a->{code} != 0;
	}
	return;
}

sub redis { my ($node, @request) = @_; return value_of((Kvd::Redis->new($node->port)->ask(\@request))[0]) }

sub table_bytes
{
	my ($node) = @_;
	my $sum = 0;
	$sum += -s || 0 for glob $node->dir . '/tables/*.kvt';
	return $sum;
}

say_why('counts leave out expired keys before any compaction');
my $node = Kvd::Test->new('alone')->init(snapshot_retention => '1h')->start;
my $c = $node->client(timeout => 120);
$c->put('stays', 'v');
$c->put('short', 'v', ttl => 1);
ok(poll_until(sub { redis($node, qw(INFO keyspace)) =~ /db0:keys=1,/ }, 60, 'INFO to count one key'),
	'INFO, although log time stands still');
write_keys($c, 'cache:', 280_000, kind => 'put', value => 'v', ttl => 500);    # more than one walk counts
$c->put('cache:last', 'v', ttl => 500);
$c->checkpoint;
poll_until(sub { $c->get('cache:last')->{status} eq 'NOT_FOUND' }, 60, 'the last key to expire');
is(redis($node, 'DBSIZE'), 1, 'DBSIZE');
is($c->estimate->{keys}, 1, 'ESTIMATE');
is($node->kvctl('count', '--estimate')->{out}, "1\n", 'kvctl');
cmp_ok($c->estimate->{entries}, '>', 280_000, '... while the entries are still there');

say_why('the head of a queue, for each new connection');
write_keys($c, 'queue:', 3 * $STEP, kind => 'put', value => 'v');
write_keys($c, 'queue:', 2 * $STEP, kind => 'delete');
my @steps;
for my $head (map { sprintf 'queue:%06d', 2 * $STEP + $_ } 0 .. 9) {
	my $before = $c->stats('scan.')->{'scan.dead_keys'};
	is($node->client->scan_page(start => 'queue:', limit => 1)->{entries}[0]{key}, $head, "$head is next");
	push @steps, $c->stats('scan.')->{'scan.dead_keys'} - $before;
	$c->delete($head);
}
cmp_ok(shift @steps, '>=', 2 * $STEP, 'the first read steps over the deleted keys');
# On a busy machine the first read takes many pages, and the next ones join the runs that those have found.
is_deeply([ grep { $_ > 40 } @steps[ 3 .. $#steps ] ], [], 'later ones do not');
$node->stop;

say_why('a cluster gives the space back without a read or a write');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { snapshot_retention => 0, history_retention => 0 })->start;
$c = $cluster->wait_leader->client(timeout => 120);
write_keys($c, 'cache:', $STEP, kind => 'put', value => 'v' x 100, ttl => 2000);
my $last = $c->put('stays', 'v')->{version};
for my $member ($cluster->nodes) {
	$cluster->wait_for(sub { $cluster->stats($member)->{'log.applied'} > $last }, 60, 'the keys to arrive');
	$member->client(timeout => 120)->checkpoint;
}
for my $member ($cluster->nodes) {
	$cluster->wait_for(sub { $cluster->stats($member)->{'compaction.for_expiry'} && table_bytes($member) < 50_000 },
		90, 'the expired keys to leave the tables');
	like(redis($member, qw(INFO keyspace)), qr/db0:keys=1,/, $member->name . ' has one key, in small tables');
}

say_why('... also of large values that short ones have replaced');
$c->put("large:$_", 'v' x 100_000) for 1 .. 40;
$cluster->wait_settled;
$_->client(timeout => 120)->checkpoint for $cluster->nodes;
$c->put("large:$_", 'short') for 1 .. 30;
for my $member ($cluster->nodes) {
	$cluster->wait_for(sub { $cluster->stats($member)->{'values.bytes'} < 1_200_000 }, 120, 'the large values to go');
}
is_deeply([ map { length $c->get("large:$_")->{value} } 30, 31 ], [ 5, 100_000 ], 'the live values stay');

say_why('a follower that is only read');
my ($follower) = $cluster->followers;
my $local = $follower->client(timeout => 120);
for (1 .. 2) {
	write_keys($c, 'read:', $STEP, kind => 'put', value => 'v');
	$last = $c->put('stays', 'v')->{version};
	$cluster->wait_for(sub { $cluster->stats($follower)->{'log.applied'} > $last }, 60, 'the keys to arrive');
	$local->checkpoint;
}
cmp_ok($cluster->stats($follower)->{'level.0.tables'}, '>=', 2, 'it has tables in level 0');
my @keys = map { sprintf 'read:%06d', $_ } 0 .. 999;
$cluster->wait_for(
	sub {
		die 'MGET failed' if $local->mget(\@keys, read => 'local')->{code} != 0;
		return $cluster->stats($follower)->{'level.0.tables'} == 0;
	}, 90, 'reads to empty level 0');
$cluster->wait_same;
done_testing;
