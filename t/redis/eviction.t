#!/usr/bin/perl
#
# eviction.t - which keys a cache evicts, whatever its size, the order of its names and the commands that use them.
#
# Why so: eviction_memory is small, so that the large cache has only a sample in memory, and the table of uses grows.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(min);
use Kvd::Test;
use Kvd::Limits;
use Kvd::Rdb qw(must);
use Kvd::Redis;

use constant { MB => 1 << 20, LARGE => 120_000, SMALL => 1000 };

my $node = Kvd::Test->new('main')->init(eviction_memory => '8MB')->start;
my $r = Kvd::Redis->new($node->port);
my $serial = 1_000_000;

sub memory { return $node->client->stats->{'limits.eviction_memory'} }

# Writes new keys that count so many bytes each, and returns their names.
sub add
{
	my ($prefix, $n, $bytes) = @_;
	my @keys = map { $prefix . $serial++ } 1 .. $n;
	my ($value, $each) = ('v' x ($bytes - length $keys[0]), 50_000 / $bytes);
	for (my $at = 0; $at < $n; $at += $each) {
		must($r, [ 'MSET', map { ($_, $value) } @keys[ $at .. min($at + $each, $n) - 1 ] ]);
	}
	settled_limit($r, $prefix =~ s/:.*/:/r);
	return @keys;
}

# This is a use of the keys.
sub present
{
	my ($found, @keys) = (0, @_);
	$found += $r->call('EXISTS', splice @keys, 0, 5000) while @keys;
	return $found;
}

sub small_cache
{
	my ($prefix) = @_;
	set_limit($r, $prefix, cache => SMALL * 1000);
	return add("${prefix}old", SMALL, 1000);
}

small_cache('n:');
must($r, (map { ([ 'INCR', "n:count$_" ], [ 'SET', "n:set$_", 1 ]) } 1 .. 30) x 20);
add('n:page', 1.5 * SMALL, 1000);
is(present(map { ("n:count$_", "n:set$_") } 1 .. 30), 60, 'keys that are only counted or set outlive newer pages');

present(small_cache('b:'));
present(add('b:page', SMALL / 4, 1000));
my @new = add('b:new', 50, 20);
must($r, [ qw(SET b:busy), 'v' x 20_000 ]) for 1 .. 30;
add('b:page', SMALL / 20, 1000);
is(present(@new), 50, 'a key that is overwritten again and again does not age new keys');

my @old = small_cache('f:');
present(@old) for 1 .. 20;
add('f:page', 4 * SMALL, 1000);
is(present(@old), 0, 'counts fade, so keys that were popular once do not stay');

my @quiet = (small_cache('q:'))[ 0 .. 99 ];
present(@quiet) for 1 .. 3;

set_limit($r, 'c:', cache => LARGE * 20);
my @items = add('c:item', 0.3 * LARGE, 20);
present(@items) for 1 .. 3;
add('c:page', 0.1 * LARGE, 20) for 1 .. 7;
for (1 .. 2) {
	present(@items);
	add('c:page', LARGE / 4, 20);
}
is(present(@items), scalar @items, 'a large cache keeps the popular keys of one prefix');
my $large = settled_limit($r, 'c:');
is("$large->{size} $large->{keys}", live_size('c:', $node), '... and knows its size');

add('q:page', SMALL / 2, 1000);
is(present(@quiet), 100, 'that has not aged the keys of a quiet cache');

for my $prefix (map {"team$_:"} 1 .. 8) {
	set_limit($r, $prefix, cache => 10 * MB);
	add($prefix . 'k' x 900, 1000, 1000);
}
ok(poll_until(sub { memory() <= 6 * MB }, 60, 'thinner samples'), 'all caches share one budget');
cmp_ok(memory(), '>', 4 * MB, '... in which the table of uses has grown');

set_limit($r, 'c:', cache => 100_000);
# Among so many keys, a few pairs share their word in the table of uses.
cmp_ok(settled_limit($r, 'c:')->{keys} - present(@items), '<', 10, 'a lowered cache keeps the most recent keys');
is($node->stop, 0, 'the node stops');

# This table of uses has room for 229,376 keys.
$node = Kvd::Test->new('few_counts')->init(eviction_memory => '4MB')->start;
$r = Kvd::Redis->new($node->port);
set_limit($r, 'c:', cache => 300_000 * 20);
@items = add('c:item', 5000, 20);
for (1 .. 4) {
	present(@items) for 1 .. 2;
	add('c:page', 90_000, 20);
}
is(present(@items), scalar @items, 'with more keys than counts, the popular keys stay');
is($node->stop, 0, 'that node stops');

done_testing;
