#!/usr/bin/perl
#
# damaged_limit.t - a damaged block stops neither the measuring of size limits, nor evictions, nor the sweeper.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha512_hex);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Damage qw(damage_table damage_largest_table);
use Kvd::Limits;
use Kvd::Parts;
use Kvd::Rdb qw(must);
use Kvd::Redis;

subtest 'among the keys' => sub {
	my $node = Kvd::Test->new('keys')->init->start;
	my $r = Kvd::Redis->new($node->port);
	damage_table($node, 'd:');
	my @lost = grep { ($r->ask([ 'GET', "d:$_" ]))[0] =~ /\A-/ } 1000 .. 1999;
	set_limit($r, $_, quota => 1 << 20) for 'd:', 'other:';
	is(limit_of($r, 'd:')->{keys}, 1000 - @lost, 'each key counts that can be read');
	fill_prefix($r, 'other:', 1, 200, 1000);
	is(limit_of($r, 'other:')->{keys}, 200, 'another limit takes its writes');

	must($r, [ 'SET', "d:$lost[0]", 'v' ]);
	is(limit_of($r, 'd:')->{keys}, 1001 - @lost, 'a lost key counts once it is set again');
	set_limit($r, 'd:', cache => 65536);
	fill_prefix($r, 'd:new', 1, 200, 1000);
	cmp_ok(settled_limit($r, 'd:')->{evicted}, '>', 500, 'a cache evicts');
	is($node->stop, 0, 'the node stops');
};

subtest 'among the elements of a collection' => sub {
	my $node = Kvd::Test->new('parts')->init->start;
	my $r = Kvd::Redis->new($node->port);
	must($r, [ qw(HSET d:hash), map { ($_, sha512_hex($_)) } 1000 .. 1999 ]);
	damage_largest_table($node);
	like(($r->ask([qw(HGETALL d:hash)]))[0], qr/damaged/, 'the hash cannot be read');
	set_limit($r, 'd:', quota => 1 << 20);
	cmp_ok(limit_of($r, 'd:')->{size}, '>', 100_000, 'the rest of it counts');

	my $swept = wait_swept($node);
	must($r, [ 'HSET', 'later', map { ($_, 'v' x 100) } 1 .. 600 ], [qw(DEL d:hash later)]);
	cmp_ok(wait_swept($node) - $swept, '>=', 600, 'the sweeper goes on behind the damage');
	is($node->stop, 0, 'the node stops');
};

done_testing;
