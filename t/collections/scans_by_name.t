#!/usr/bin/perl
#
# scans_by_name.t - HSCAN, ZSCAN and pages of elements read neighbouring keys, and miss no element.
#
# Why so: such a cursor names a position that only one node knows, and a transaction's own writes have no order.
# cursors.t has collections that are replaced during a scan.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use List::Util qw(max);
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Release qw(release_programs);
use Kvd::Test;

use constant { SIZE => 3000, COUNT => 100 };

# Every tenth name is so long that its key has a digest.
my @names = map { sprintf '%x-%s', $_ * 2654435761 % 2**32, $_ % 10 ? $_ : 'long' x 20 } 1 .. SIZE;
my %KEY = (HSCAN => 'hash', ZSCAN => 'zset');
my %REMOVE = (HSCAN => 'HDEL', ZSCAN => 'ZREM');

sub fill
{
	my ($r) = @_;
	return $r->ask([qw(DEL hash zset)], [ qw(HSET hash), map { ($names[$_], $_) } 0 .. $#names ],
		[ qw(ZADD zset), map { ($_, $names[$_]) } 0 .. $#names ]);
}

# Returns how often each name has come. $page gets the cursor and the page's number, and returns the answer.
sub scan
{
	my ($page) = @_;
	my ($cursor, $pages, %seen) = (0, 0);
	do {
		($cursor, my $pairs) = @{ $page->($cursor, $pages++) };
		die "the cursor $cursor does not fit into an int\n" if $cursor >= 2**31;
		$seen{ $pairs->[ 2 * $_ ] }++ for 0 .. @$pairs / 2 - 1;
		die "the scan does not end\n" if $pages > 500;
	} while $cursor != 0;
	return \%seen;
}

sub once { return { map { ($_ => 1) } @_ } }
sub missing { my ($seen, @wanted) = @_; return [ grep { !$seen->{$_} } @wanted ] }
sub request { my ($scan, $cursor) = @_; return ($scan, $KEY{$scan}, $cursor, COUNT => COUNT) }

subtest 'one node' => sub {
	my $node = Kvd::Test->new('main')->init->start;
	my $r = Kvd::Redis->new($node->port);
	my $parts_read = sub { $node->client->stats->{'collection.parts_read'} };
	fill($r);
	my $before = $parts_read->();
	my ($next, %got) = ('');
	do {
		my $page = decode_json(Kvd::Http->new($node->port)->ask(GET => "/v1/elements/hash?limit=700$next")->{body});
		my $fields = $page->{elements};
		$got{$_}++ for ref $fields eq 'HASH' ? keys %$fields : map { ref eq 'HASH' ? $_->{field} : $_->[0] } @$fields;
		$next = $page->{next} ? "&cursor=$page->{next}" : '';
	} while $next;
	is_deeply(\%got, once(@names), 'the pages of a hash have each field once');
	cmp_ok($parts_read->() - $before, '<', 20, '... without a point read for each');

	my @wide = map { ($_, 'v' x 900) } @names;
	$r->call(qw(HSET wide), @wide);
	is(scalar(() = $node->kvctl(qw(get wide))->{out} =~ /v{900}/g), SIZE,
		'libkv reads all its pages, whose positions rise');

	for my $scan (sort keys %KEY) {
		my $key = $KEY{$scan};
		fill($r);
		$before = $parts_read->();
		is_deeply(scan(sub { $r->call(request($scan, $_[0])) }), once(@names), "$scan gives each element once");
		cmp_ok($parts_read->() - $before, '<', 20, '... without a point read for each');

		my $largest = 0;
		my $seen = scan(sub {
			$node->restart and $r = Kvd::Redis->new($node->port) if $_[1] == 5;
			my $page = $r->call(request($scan, $_[0]));
			$largest = max($largest, @{ $page->[1] } / 2);
			$page;
		});
		is($largest, COUNT, '... keeps to its COUNT');
		is_deeply(missing($seen, @names), [], '... and misses none after a restart');

		# Each page comes from a transaction that has added, changed and removed elements.
		my @left = @names;
		$seen = scan(sub {
			my ($cursor, $n) = @_;
			my @put = $scan eq 'HSCAN' ? ([ HSET => $key, $left[$n], 'x' ]) : ([ ZADD => $key, -$n, $left[$n] ]);
			return $r->call(request($scan, 0)) if $n == 0;
			$r->ask(['MULTI'], @put, [ $REMOVE{$scan}, $key, pop @left ], [ request($scan, $cursor) ]);
			return $r->call('EXEC')->[2];
		});
		is_deeply({ map { ($_ => $seen->{$_}) } @left }, once(@left), '... nor in transactions that write');
		$r->ask(['MULTI'], [ COPY => $key, 'copy', 'REPLACE' ], [ $REMOVE{$scan}, 'copy', @left[ 0 .. 9 ] ],
			$scan eq 'HSCAN' ? [qw(HSET copy new 1)] : [qw(ZADD copy 1 new)], [ $scan, 'copy', 0, COUNT => SIZE ]);
		$seen = { @{ $r->call('EXEC')->[3][1] } };
		is_deeply(once(keys %$seen), once('new', @left[ 10 .. $#left ]), 'a transaction sees its own copy and writes');

		fill($r);
		my @dead = map {"0-$_"} 1 .. 10_000;
		$r->ask($scan eq 'HSCAN' ? [ HSET => $key, map { ($_, 1) } @dead ] : [ ZADD => $key, map { (1, $_) } @dead ],
			[ $REMOVE{$scan}, $key, @dead ]);
		is_deeply(scan(sub { $r->call(request($scan, $_[0])) }), once(@names), 'many deleted elements hide none');
	}
	$node->stop;
};

subtest 'three nodes' => sub {
	my $cluster = Kvd::Cluster->new(proxy => 0, steady => 1)->start;
	my @at = map { Kvd::Redis->new($_->port) } $cluster->nodes;
	fill($at[0]);
	$cluster->wait_settled;
	my @stale = map { Kvd::Redis->new($_->port) } $cluster->nodes;
	$_->call('READONLY') for @stale;
	for my $scan (sort keys %KEY) {
		is_deeply(scan(sub { $at[ $_[1] % 3 ]->call(request($scan, $_[0])) }), once(@names),
			"$scan gives each element once, if each page is asked for at another node");
		is_deeply(missing(scan(sub { $stale[ $_[1] % 3 ]->call(request($scan, $_[0])) }), @names), [],
			'... and misses none if each node answers by itself');
	}
	$cluster->stop_node($_, 'fast') for $cluster->running;
};

subtest 'a sorted set of the last release' => sub {
	my ($bin, $why) = release_programs(Kvd::Release::LAST);
	plan skip_all => $why if !defined $bin;
	my $node = Kvd::Test->new('old');
	my @left = @names;
	my $r;
	my $remove = sub { $r->call(qw(ZREM zset), splice @left, 7 * $_, 1) for 1 .. 20 };
	my $old_cursor;
	my $start_old = sub { local $ENV{KVD_BIN} = $bin; $node->start; $r = Kvd::Redis->new($node->port) };
	{
		local $ENV{KVD_BIN} = $bin;
		$node->init;
	}
	$start_old->();
	fill($r);
	$remove->(); # These leave holes.
	$old_cursor = $r->call(request('ZSCAN', 0))->[0];
	$node->stop;

	$node->append_conf(feature_level => 'hold');
	$r = Kvd::Redis->new($node->start->port);
	is_deeply(missing(scan(sub { $r->call(request('ZSCAN', $_[0] || $old_cursor)) }), @left), [],
		'a scan with an old cursor begins again');
	$remove->();
	like($r->call(qw(JSON.SET document $ 1)), qr/\AERR .*need feature level 9/, 'a held level refuses JSON documents');
	my $new_cursor = $r->call(request('ZSCAN', 0))->[0];
	$node->stop;
	$start_old->();
	is_deeply(eval { missing(scan(sub { $r->call(request('ZSCAN', $_[0] || $new_cursor)) }), @left) } // $@, [],
		'while the level is held, the last release reads the set, and begins again at a new cursor');
	$node->stop;

	$node->append_conf(feature_level => 'auto');
	local $ENV{KVD_TEST_PATHS} = 'strict'; # Only then are the savings counted.
	$r = Kvd::Redis->new($node->start->port);
	poll_until(sub { $node->client->stats->{'replication.level'} == 9 }, 60, 'the level to rise');
	$remove->();
	ok($node->client->stats('saving')->{'saving.zset_slotless'}, 'then the set gives up its slots');
	is_deeply(scan(sub { $r->call(request('ZSCAN', $_[0])) }), once(@left), '... and has all members');
	is_deeply(once(@{ $r->call(qw(ZRANDMEMBER zset), SIZE) }), once(@left), '... also for ZRANDMEMBER');
	$node->stop;
};

done_testing;
