#!/usr/bin/perl
#
# 131_large_store.t - what grows with the data: the reads of a start, the sweeper's first pass, the list of tables.

use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use List::Util qw(sum);
use Test::More;
use Kvd::Disk;
use Kvd::Http;
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

Kvd::Disk->or_skip;

subtest 'a start knows the deadlines without reading the tables' => sub {
	my $node = Kvd::Test->new('start')->init(memtable_size => '64MB', l0_trigger => 10)->start;
	my $redis = Kvd::Redis->new($node->port);
	for my $round (1 .. 24) {
		$redis->ask(map { [ 'SET', "k$round:$_", 'v' x 900, $_ % 2 ? qw(EX 100000) : () ] } 1 .. 1000);
	}
	$node->client->checkpoint;
	my $file = $node->dir . '/kvd.deadlines';
	poll_until(sub { -e $file }, 60, 'the deadlines to be saved');
	my $saved = slurp($file);
	my $tables = sum(map {-s} glob $node->dir . '/tables/*.kvt');
	my $disk = $node->{disk} = Kvd::Disk->new;
	$node->restart;
	$node->client->put('k', 'v');
	$node->client->checkpoint for 1 .. 2; # the compaction worker has been idle in between
	cmp_ok($disk->counters->{bytes}, '<', $tables / 200, 'it reads next to nothing');
	is(slurp($file), $saved, '... and surveys no table');

	$node->stop;
	spew($file, 'damaged');
	my $cost = $disk->forget->cost(sub { $node->start; poll_until(sub { -s $file > 100 }, 60, 'the survey') });
	cmp_ok($cost->{bytes}, '<', $tables / 50, 'without the file it reads a sample');
	my ($exact, $sampled) = map { [ unpack 'x16 Q< x128 Q<', $_ ] } $saved, slurp($file);
	cmp_ok(abs($sampled->[0] / $exact->[0] - 1), '<', 0.2, '... which tells how many bytes expire');
	cmp_ok(abs($sampled->[1] - $exact->[1]), '<', 600_000, '... and when');

	my $delete = sub {
		Kvd::Redis->new($node->port)->ask(map { my $r = $_; map { [ 'DEL', "k$r:" . 10 * $_ ] } 1 .. 100 } @_);
	};
	$delete->(1 .. 12);
	$node->stop;
	$cost = $disk->forget->cost(sub { $node->start });
	SKIP: {
		skip 'the disk of this machine has stalled', 1 if $node->log =~ /memtables were not flushed/;
		cmp_ok($cost->{bytes}, '<', $tables / 50, 'nor does it repeat the lookups of deletions');
	}
	$delete->(13 .. 24);
	$disk->set(sync_us => 5_000_000);
	is($node->stop, 0, 'a stop on a very slow disk');
	like($node->log, qr/memtables were not flushed/, '... gives that flush up');
	$disk->set(sync_us => 0);
	is(Kvd::Redis->new($node->start->port)->call('DBSIZE'), 21_601, '... and loses nothing');
	$node->client->checkpoint;
	$node->kvctl(qw(config set block_cache_size 2MB));

	local $ENV{KVD_TEST_BOUNDS_SHIFT} = 6;
	$redis = Kvd::Redis->new($node->restart->port);
	$redis->call('DEL', map { my $r = $_; map {"k$r:${_}5"} 1 .. 99 } 1 .. 12);
	ok(poll_until(sub { $node->client->stats->{'flush.count'} }, 60, 'a flush'), 'with little memory it flushes');
	$node->kill9('postmaster');
	cmp_ok($disk->forget->cost(sub { $node->start })->{bytes}, '<', $tables / 50, '... so a crash costs no more');
	$node->stop;
};

subtest 'a deleted list does not wait for the first pass' => sub {
	my $node = Kvd::Test->new('sweep')->init->start;
	my $redis = Kvd::Redis->new($node->port);
	$redis->ask(map { [ 'HSET', "hash$_", map { ($_, 'v' x 900) } 1 .. 10 ] } 1 .. 600);
	fill($redis, 'list', 'the last key', 1000);
	$node->client->checkpoint;
	$node->{disk} = Kvd::Disk->new(read_us => 20_000); # with its rests, that pass takes ten minutes
	$node->restart;
	is(Kvd::Redis->new($node->port)->call('DEL', 'the last key'), 1, 'DEL');
	my $c = $node->client;
	poll_until(sub { $c->stats('collection.')->{'collection.parts_swept'} >= 1000 }, 60, 'its parts to go');
	is($c->stats('collection.')->{'collection.sweeps'}, 0, 'its parts are gone before that pass has ended');
	$node->stop;
};

# A table has its first and its last key in the list. Very long ones make a flush fail before the reserve is reached.
sub fill_metadata
{
	my ($name, $key_bytes) = @_;
	my $node = Kvd::Test->new($name)->init(metadata_size => '1MB', l0_trigger => 64, l0_slowdown => 256,
		snapshot_retention => '100ms')->start;
	my ($c, $n, $answer) = ($node->client, 0);
	my $key = sub { sprintf('%03d', $_[0]) . 'k' x $key_bytes };
	while ($n < 200 && ($answer = $c->put($key->($n), 'v'))->{status} eq 'OK') {
		$n++;
		$c->checkpoint(deadline => 500);
	}
	is($answer->{status}, 'NO_SPACE', "writes are refused after $n");
	like($node->kvctl(qw(put k v))->{err}, qr/metadata_size/, 'the message names the setting');
	is(Kvd::Http->new($node->port)->ask(GET => '/readyz')->{code}, 503, 'the node is not ready');
	is($c->get($key->(0))->{value}, 'v', 'reads go on');
	is($c->delete($key->(0))->{status}, 'OK', 'deletions go on');
	return ($node, $n - 1);
}

subtest 'a full metadata_size is raised' => sub {
	my ($node, $keys) = fill_metadata('raised', 65_000);
	$node->append_conf(metadata_size => '4MB');
	$node->restart;
	is($node->kvctl('count')->{out}, "$keys\n", 'no write is lost');
	is($node->client->put('k', 'v')->{status}, 'OK', 'writes go on');
	$node->stop;
};

subtest 'deleting makes room in metadata_size' => sub {
	my ($node) = fill_metadata('emptied', 16_000);
	my $c = $node->client;
	is($c->drop_range('0', '9')->{status}, 'OK', 'a range is deleted');
	ok(poll_until(sub { $c->checkpoint(compact => 1, deadline => 1000); $c->put('k', 'v')->{status} eq 'OK' },
		60, 'room'), 'writes go on');
	$node->stop;
};

done_testing;
