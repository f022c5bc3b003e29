#!/usr/bin/perl
#
# distant_move.t - a range moves to a distant shard while a client writes to it.
#
# Why so: the handover takes two round trips between the shards, which is longer than writes wait at the first try.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Disk;
use Kvd::Redis;
use Kvd::Shards;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

Kvd::Disk->or_skip;
my ($links, %cluster) = Kvd::Shards::clusters(a => 1, b => 1);
my ($source, $target) = map { $_->nodes } @cluster{qw(a b)};
$source->stop;
my $disk = $source->{disk} = Kvd::Disk->new;
$cluster{a}->start;
my $slot = Kvd::Shards::slot('bar');
my $redis = Kvd::Redis->new($source->port);
$redis->call('SET', "{bar}$_", $_ x 400_000) for 1 .. 6;
$redis->ask(map { [ 'HSET', "{bar}cold$_", 'f', 'v' x 900 ] } 1000 .. 2999);
$source->client->checkpoint;
$links->set('b1>a1', back_limit => 500_000);
$links->set([ $links->links ], delay => 50);

is($source->kvctl(qw(shard move b), $slot)->{code}, 0, 'a move begins');
my @counts;
my @clients = ($redis, Kvd::Redis->new($target->port));
$_->call(qw(EXISTS foo)) for @clients;
my $cold = 1000;

# The cold key makes the pipeline borrow a backend.
sub count_in_pipeline
{
	my ($client) = @_;
	$disk->forget;
	my (undef, @answers) = $client->ask([ HLEN => '{bar}cold' . ($cold += 20) ], ([qw(INCR bar)]) x 50);
	push @counts, map { Kvd::Redis::value_of($_) } @answers;
	return;
}
poll_until(sub { $links->counts('b1>a1')->{back} >= 500_000 }, 60, 'the copy to begin');
like($_->kvctl(qw(shard moves))->{out}, qr/\t$slot-$slot\t[34]\d{6}\t/, $_->name . ' tells the size of the move')
	for $source, $target;
cmp_ok($disk->cost(sub { count_in_pipeline($redis) })->{syncs}, '<', 25, 'a pipeline shares syncs during the move');
$links->set('b1>a1', back_limit => 0);
poll_until(sub {
	push @counts, $redis->call(qw(INCR bar)) for 1 .. 3;
	count_in_pipeline($_) for @clients;
	return $target->log =~ /this shard has the range now/;
}, 60, 'the move to end under writes');
is_deeply(\@counts, [ 1 .. @counts ], 'each write has succeeded once');
is(Kvd::Redis->new($target->port)->call(qw(GET bar)), scalar @counts, 'the new shard has them all');
ok(Kvd::Redis->new($target->port)->call('GET', "{bar}$_") eq $_ x 400_000, "... and large value $_") for 1 .. 6;

for my $paths (qw(strict no-pool)) {
	local $ENV{KVD_TEST_PATHS} = $paths;
	$source->stop;
	$cluster{a}->start;
	my $before = $links->counts('a1>b1')->{there};
	Kvd::Redis->new($source->port)->call(qw(SET foo), 'v' x 100_000);
	cmp_ok($links->counts('a1>b1')->{there} - $before, '>', 100_000, "$paths: forwarded commands take that link, too");
}
Kvd::Shards::stop($source, $target);
done_testing;
