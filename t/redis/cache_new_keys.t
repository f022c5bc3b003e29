#!/usr/bin/perl
#
# cache_new_keys.t - a full cache keeps a new key until its first read, although all other keys have been read.
#
# Why so: sessions and results are written first and read soon after. By their reads alone they would go at once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Limits;
use Kvd::Rdb qw(must);
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

set_limit($r, 'c:', cache => 1_000_000);
fill_prefix($r, 'c:old:', 1, 990, 1000);
must($r, ([ 'MGET', map {"c:old:$_"} 1 .. 990 ]) x 3);
settled_limit($r, 'c:');

my @hot = map {"c:old:$_"} 1 .. 100;
my $hits = 0;
must($r, ([ 'MGET', @hot ]) x 10);
for my $round (0 .. 39) {
	fill_prefix($r, "c:$round:", 1, 30, 1000);
	settled_limit($r, 'c:');
	$hits += grep {defined} @{ $r->call('MGET', map {"c:$round:$_"} 1 .. 30) };
}
cmp_ok(settled_limit($r, 'c:')->{evicted}, '>', 1000, 'the cache has evicted more keys than it holds');
cmp_ok($hits, '>', 1000, 'the 1,200 new keys were there for their first read');
is($r->call('EXISTS', @hot), 100, 'the keys that were read most have stayed, too');
is($node->stop, 0, 'the node stops');

done_testing;
