#!/usr/bin/perl
#
# maxmemory.t - one cache covers all databases together, except those keys that another limit has.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Test;

use constant { MB => 1 << 20, VALUE => 20_000 };
my @CACHE = (qw(--appendonly no --maxmemory 4mb --maxmemory-policy allkeys-lru --save), '');

# The rows of KVD LIMITS by "DB:PREFIX", once all are measured.
sub limits
{
	my ($s) = @_;
	return poll_until(sub {
		my @rows = map { +{@$_} } @{ $s->client->call(qw(KVD LIMITS)) };
		return (grep { !defined $_->{size} } @rows) ? undef : { map { ("$_->{db}:$_->{prefix}" => $_) } @rows };
	}, 120, 'the sizes');
}

sub fill
{
	my ($s, $database, $prefix, $n) = @_;
	return $s->ask([ 'SELECT', $database ], map { [ 'SET', "$prefix$_", 'x' x VALUE ] } 1 .. $n);
}

sub keys_in
{
	my ($s, @databases) = @_;
	return sum(map { $s->ask("SELECT $_", 'DBSIZE') =~ /:(\d+)/ } @databases);
}

sub counted { my ($s) = @_; return limits($s)->{'-1:'}{keys} }

my $s = Kvd::Launcher->new($LAUNCHER)->start(@CACHE);
my @used = (0 .. 6, 15);
fill($s, $_, 'k', 150) for @used;
limits($s);
cmp_ok(keys_in($s, @used) * VALUE, '<=', 1.1 * 4 * MB, 'eight databases share maxmemory');
cmp_ok(keys_in($s, @used) * VALUE, '>=', 0.8 * 4 * MB, '... and may fill it');
is_deeply([ keys %{ limits($s) } ], ['-1:'], 'they are one cache');
like($s->ask([ 'SET', 'large', 'x' x (5 * MB) ]), qr/\A-OOM.*cache for all databases/, 'a larger write is refused');

$s->ask('FLUSHALL');
is(counted($s), 0, 'FLUSHALL empties it');
fill($s, $_, 'k', 10) for 0, 7, 15;
$s->ask('SELECT 15', [ 'HSET', 'h', map { ($_, 'x' x 100) } 1 .. 2000 ]);
my $size = limits($s)->{'-1:'}{size};
cmp_ok($size, '>', 30 * VALUE + 200_000, 'it counts the parts of a collection in the last database');
is(limits($s->restart(@CACHE))->{'-1:'}{size}, $size, 'a scan finds the same size as the log');
$s->ask('SELECT 7', 'FLUSHDB');
is(counted($s), 21, 'FLUSHDB takes out one database');

$s->shell('kvctl -D kvd-data limit set --database 15 --quota 50MB; kvctl -D kvd-data limit set kept: --quota 50MB');
is(counted($s), 10, 'a quota takes its keys out of the cache');
fill($s, 0, 'kept:', 20);
fill($s, 3, 'k', 500);
is($s->ask([ 'EXISTS', map {"kept:$_"} 1 .. 20 ]) . keys_in($s, 15), ":20\r\n11", '... and they are not evicted');
$s->ask('SELECT 3', 'FLUSHDB');
$s->shell('kvctl -D kvd-data limit remove --database 15; kvctl -D kvd-data limit remove kept:');
is(counted($s), keys_in($s, 0, 15), '... until it is removed');

like($s->ask([ qw(KVD LIMIT all), @$_ ]), qr/\A-ERR/, "all databases take no limit '@$_'")
	for [ '', qw(QUOTA 1MB) ], [qw(p CACHE 1MB)];
is_deeply(limits($s->shell('kvctl -D kvd-data limit remove --database all')), {}, 'kvctl removes the cache');
is(limits($s->shell('kvctl -D kvd-data limit set --database all --cache 8MB'))->{'-1:'}{limit}, 8 * MB,
	'... and sets it');
like($s->kvctl(qw(stats limit.))->{out}, qr/limit\.all:\.max_bytes/, 'it has metrics');
spew("$s->{dir}/lists.aof", commands('SELECT 5', map { "RPUSH l$_ " . 'x' x VALUE } (1 .. 600) x 2));
like($s->kvctl(qw(--timeout 2min import lists.aof))->{err}, qr/a cache has evicted keys/,
	'an import notices that it has evicted keys between two commands');
$s->stop;

SKIP: {
	my ($old, $why) = release_programs(Kvd::Release::LAST);
	skip $why, 5 if !defined $old;
	my $s = Kvd::Launcher->new("$old/kvd-redis-server")->start(@CACHE);
	fill($s, $_, 'k', 150) for 0, 9;
	$s->stop;
	$s->shell('touch kvd-data/kvd.hold')->{program} = $LAUNCHER;
	is(scalar keys %{ limits($s->start(@CACHE)) }, 16, 'a store that is held at level 8 keeps its 16 caches');
	like($s->ask([ qw(KVD LIMIT all), '', qw(CACHE 1MB) ]), qr/needs feature level 9/, '... and refuses the new one');
	$s->stop;
	$s->{program} = "$old/kvd-redis-server";
	is(scalar keys %{ limits($s->start(@CACHE)) }, 16, '... so the last release can read them');
	$s->stop;
	$s->shell('rm -f kvd-data/kvd.hold')->{program} = $LAUNCHER;
	is_deeply([ keys %{ limits($s->start(@CACHE)) } ], ['-1:'], 'without the hold, one cache replaces them');
	ok(poll_until(sub { keys_in($s, 0, 9) * VALUE <= 1.1 * 4 * MB }), '... and evicts the excess');
	$s->stop;
}
done_testing;
