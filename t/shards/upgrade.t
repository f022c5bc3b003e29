#!/usr/bin/perl
#
# upgrade.t - one shard is upgraded and the other is not: what can work does, and each refusal names the other shard.
#
# Why so: an older shard cannot say that it is older. One that holds its feature level refuses the same requests.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Shards;
use Kvd::Test;

my ($old, $why) = release_programs('9151a58');
plan skip_all => $why if !defined $old;

my $shards = do { local $ENV{KVD_BIN} = $old; Kvd::Shards->new(2)->start };
my ($older, $newer) = $shards->nodes;
$newer->restart;
Kvd::Shards::wait_founded($newer);
my ($there, $here) = map { $shards->key_of($_) } qw(a b);
my $advice = qr/upgrade the other shard, a\b/;

my $redis = Kvd::Redis->new($newer->port);
is($redis->call('HSET', $here, 'f', 'v'), 1, 'the newer shard takes a hash');
is($redis->call('SET', $there, 'text'), 'OK', 'the older one takes a string');
is($newer->kvctl('scan')->{out}, "$there\ttext\n$here\t(hash, 1)\n", 'a scan goes on after the older shard');
like($newer->kvctl(qw(dump --json))->{out}, qr/"value":"text".*\n.*"field":"f"/, '... and so does a dump');
like(Kvd::Http->new($newer->port)->ask(GET => '/v1/lock?forward=2s')->{body}, qr/upgrade the other shard/, 'HTTP');
like($redis->call('EVAL', 'return 1', 1, $there), $advice, 'EVAL');
like($redis->call('BLPOP', "{$there}list", 0.01), qr/no blocking commands.* upgrade the other shard/, 'BLPOP');

my $slot = Kvd::Shards::slot($here);
is($newer->kvctl(qw(shard move a), "$slot-$slot")->{code}, 0, 'the hash is to move to the older shard');

sub refusals_name_the_shard
{
	my $c = Kvd::Redis->new($newer->port);
	like($c->call(@$_), $advice, $_->[0]) for [ 'HSET', "{$there}hash", 'f', 'v' ], [qw(PUBLISH news 1)];
	like($newer->kvctl(@$_)->{err}, $advice, "kvctl $_->[0]")
		for [ 'history', $there ], [ 'lock', $there, 'true' ], [ 'redis', 'HSET', "{$there}hash", 'f', 'v' ];
	ok(poll_until(sub { $newer->kvctl(qw(shard moves))->{out} =~ $advice }, 60, 'advice about the move'), 'the move');
	return;
}
subtest 'an older release' => \&refusals_name_the_shard;
$older->append_conf(feature_level => 'hold');
$_->restart for $older, $newer; # the newer one then forgets that the other took no link
Kvd::Shards::wait_founded($_) for $older, $newer;
$redis = Kvd::Redis->new($newer->port);
subtest 'a level that is held' => \&refusals_name_the_shard;

is($older->kvctl(qw(cluster upgrade))->{code}, 0, 'the operator confirms');
Kvd::Shards::wait_moves($older);
is(Kvd::Redis->new($older->port)->call('HGET', $here, 'f'), 'v', 'the move ends');
is(Kvd::Redis->new($newer->port)->call(qw(PUBLISH news 2)), 0, 'PUBLISH works');
Kvd::Shards::stop($shards->nodes);
done_testing;
