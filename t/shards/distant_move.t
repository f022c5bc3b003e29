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
use Kvd::Redis;
use Kvd::Shards;

my ($links, %cluster) = Kvd::Shards::clusters(a => 1, b => 1);
my ($source, $target) = map { $_->nodes } @cluster{qw(a b)};
my $slot = Kvd::Shards::slot('bar');
my $redis = Kvd::Redis->new($source->port);
$redis->call('SET', "{bar}$_", $_ x 400_000) for 1 .. 6;
$links->set([ $links->links ], delay => 50);

is($source->kvctl(qw(shard move b), $slot)->{code}, 0, 'a move begins');
my @counts;
poll_until(sub {
	push @counts, $redis->call(qw(INCR bar)) for 1 .. 3;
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
