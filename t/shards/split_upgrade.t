#!/usr/bin/perl
#
# split_upgrade.t - batches of messages, pops and RANDOMKEY work between today's shard and one without KVD BATCH.
#
# Why so: these need no declaration, so no feature level keeps them from an older node.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(uniq);
use Kvd::Redis;
use Kvd::Release;
use Kvd::Shards;
use Kvd::Test;

my ($old, $why) = release_programs('2575051d');
plan skip_all => $why if !defined $old;

my $shards = do { local $ENV{KVD_BIN} = $old; Kvd::Shards->new(2, redis_clients => 'plain')->start };
my ($newer) = $shards->nodes;
$newer->restart;
Kvd::Shards::wait_founded($newer);
my @keys = map { $shards->key_of($_) } qw(a b);
my @lists = map { $shards->key_of('b') } 1, 2;
my @subscribers = map { Kvd::Redis->new($_->port) } $shards->nodes;
$_->call(qw(SUBSCRIBE news)) for @subscribers;
isnt($newer->kvctl(qw(shard spread key --independent --force))->{code}, 0, 'no prefix becomes independent yet');

for my $node ($shards->nodes) {
	my $c = Kvd::Redis->new($node->port);
	is(join('', $c->ask(map { [ qw(PUBLISH news), $_ ] } 1 .. 5)), ":2\r\n" x 5, 'PUBLISHes at ' . $node->name);
	for my $subscriber (@subscribers) {
		is(join('', map { Kvd::Redis::value_of($subscriber->answer)->[2] } 1 .. 5), '12345', '... arrive once');
	}
	like($c->call('MSET', map { ($_, 1) } @keys), qr/CROSSSLOT/, 'MSET is refused');
	is(join('', $c->ask(map { [ 'SET', $_, 1 ] } @keys)), "+OK\r\n" x 2, 'a pipeline of SETs');
	is(join(' ', sort { $a cmp $b } uniq map { $c->call('RANDOMKEY') } 1 .. 50), join(' ', sort @keys), 'RANDOMKEY');
	$c->call('RPUSH', $lists[1], 'job');
	is_deeply($c->call('LMPOP', 2, @lists, 'LEFT'), [ $lists[1], ['job'] ], 'LMPOP');
}
$_->stop for $shards->nodes;
done_testing;
