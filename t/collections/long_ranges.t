#!/usr/bin/perl
#
# long_ranges.t - LRANGE gives the right elements when it reads them by a scan, from memory and from tables.
#
# Why so: a scan covers only elements with consecutive numbers, and leaves large ones to look-ups. So the list has
# insertions, removals, older versions, and elements that are empty or large.
#
use strict;
use warnings;
use List::Util qw(min);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

seed();
local $ENV{KVD_TEST_PATHS} = 'strict';
my $node = Kvd::Test->new('main')->init->start;
my $c = Kvd::Redis->new($node->port);
my @list = map { "$_." . 'x' x rand 300 } 1 .. 1500;
$c->call('RPUSH', 'list', @list);

for my $round (1 .. 8) {
	my ($set, $before, $gone) = map { 500 * $_ + 50 * $round + int rand 20 } 0 .. 2;
	$c->call('LSET', 'list', $set, $list[$set] = 'y' x (0, 5, 3000, 70_000)[ $round % 4 ]);
	$c->call('LINSERT', 'list', 'BEFORE', $list[$before], "new$round");
	splice @list, $before, 0, "new$round";
	$c->call('LREM', 'list', 1, splice @list, $gone, 1);
	is($node->kvctl('checkpoint')->{code}, 0, 'a checkpoint') if $round % 3 == 0;
	for my $first (0, map { int rand @list } 1 .. 4) {
		my $last = $first ? min($#list, $first + int rand 600) : $#list;
		ok("@{ $c->call('LRANGE', 'list', $first, $last) }" eq "@list[ $first .. $last ]", "elements $first to $last");
	}
}
cmp_ok($node->client->stats('path.')->{'path.element_scan'}, '>=', 40, 'they were read by scans');
is($node->stop, 0, 'stop');
done_testing;
