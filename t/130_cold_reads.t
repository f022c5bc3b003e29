#!/usr/bin/perl
#
# 130_cold_reads.t - the disk reads for many cold keys overlap: in requests, in replay and in the reaper.
#
# Why so: each key of a case has a block of its own, and the model of the disk counts overlapping reads as one wait.

use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use JSON::PP;
use Test::More;
use Kvd::Disk;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { KEYS => 100, STRIDE => 200, PER_BLOCK => 5 };

Kvd::Disk->or_skip;
$ENV{KVD_TEST_PATHS} = 'strict';
my $node = Kvd::Test->new('main')->init(block_cache_size => '2MB', table_size => '1MB');
my $disk = $node->{disk} = Kvd::Disk->new;
my $redis = Kvd::Redis->new($node->start->port);

sub name { return sprintf 'k%05d', $_[0] }
sub value { my ($key) = @_; return $key x ($key =~ /\Alarge/ ? 400 : 150) }
sub store { return $redis->call('MSET', map { ($_, value($_)) } @_) }

my $cases = 0;
sub unread_keys { $cases++; return map { name($_ * STRIDE + $cases * PER_BLOCK) } 0 .. KEYS - 1 }

sub overlaps
{
	my ($what, $code) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $cost = $disk->forget->cost($code);
	return ok($cost->{reads} >= KEYS / 2 && $cost->{waits} <= $cost->{reads} / 5,
		"$what: $cost->{reads} reads in $cost->{waits} waits");
}

# CODE gets cold keys, and returns their values.
sub reads_values
{
	my ($what, $code, @keys) = @_;
	@keys = unread_keys() if !@keys;
	return overlaps($what, sub { is_deeply([ $code->(@keys) ], [ map { value($_) } @keys ], "$what has the values") });
}

sub mget { return @{ $redis->call('MGET', @_) } }

my @large = map {"large$_"} 1 .. KEYS;
store(map { name($_) } $_ * STRIDE .. ($_ + 1) * STRIDE - 1) for 0 .. KEYS - 1;
store(@large);
my @fields = map { name($_ * 10) } 1 .. KEYS;
$redis->call('HSET', 'hash', map { (name($_), 'v' x 900) } 1 .. 10 * KEYS);
$redis->ask(map { [ 'HSET', "hash$_", map { ($_, 'v' x 900) } 1 .. 10 ] } 1 .. KEYS);
sub members { return map { name($_) . 'm' x 50 } @_ }
$redis->ask([ 'SADD', 'set', members(1 .. 100 * KEYS) ], [ 'ZADD', 'zset', map { (1, $_) } members(1 .. 100 * KEYS) ],
	[ 'HSET', 'written', map { ($_, 1) } members(1 .. 100 * KEYS) ]);
my @pairs = map { (name($_ * 337 % 1000), 'v' x 900) } 1 .. 1000; # neighbouring slots name distant fields
my @walked = qw(whole scanned asked queued dumped);
$redis->call('HSET', $_, @pairs) for @walked;
wait_for_etcd_api($node);
my $etcd = Kvd::Etcd->new($node->port);
my $lease = $etcd->grant(3600);
$etcd->must('kv/txn', { success => [ map { +{ request_put => { key => $_, lease => $lease } } } unread_keys() ] });
wait_swept($node);
is($node->client->checkpoint(compact => 1)->{status}, 'OK', 'all keys are in tables');

reads_values('MGET with cold filters and indexes', \&mget);
reads_values('MGET', \&mget);
reads_values('MGET from value files', \&mget, @large);
reads_values('pipelined GETs', sub { map { Kvd::Redis::value_of($_) } $redis->ask(map { [ 'GET', $_ ] } @_) });
reads_values('binary MGET', sub { map { $_->{value} } @{ $node->client->mget([@_])->{entries} } });
reads_values('GETs in MULTI', sub {
	@{ Kvd::Redis::value_of(($redis->ask(['MULTI'], (map { [ 'GET', $_ ] } @_), ['EXEC']))[-1]) };
});
reads_values("etcd's Txn", sub {
	my $r = $etcd->must('kv/txn', { success => [ map { +{ request_range => { key => $_ } } } @_ ] });
	map { $_->{response_range}{kvs}[0]{value} } @{ $r->{responses} };
});
reads_values('POST /v1/txn', sub {
	my $r = Kvd::Http->new($node->port)->ask(POST => '/v1/txn', fields => ['Content-Type: application/json'],
		body => encode_json({ then => [ map { +{ get => $_ } } @_ ] }));
	map { $_->{value} } @{ decode_json($r->{body})->{results} };
});
overlaps("etcd's compares", sub {
	my @compares = map { +{ key => $_, target => 'VALUE', value => value($_) } } unread_keys();
	ok($etcd->must('kv/txn', { compare => \@compares })->{succeeded}, 'the compares hold');
});
overlaps('EXISTS', sub { is($redis->call('EXISTS', unread_keys()), KEYS, 'EXISTS finds its keys') });
overlaps('HMGET', sub { is_deeply($redis->call('HMGET', 'hash', @fields), [ ('v' x 900) x KEYS ], 'the fields') });
reads_values('a pipeline of mixed reads', sub {
	map { Kvd::Redis::value_of($_) } grep {/\A\$/} $redis->ask(map { ([ 'TTL', $_ ], [ 'GET', $_ ]) } @_);
});
reads_values('pipelined GETEXs', sub {
	map { Kvd::Redis::value_of($_) } $redis->ask(map { [ GETEX => $_, 'PERSIST' ] } @_);
});
overlaps('reads between writes', sub { $redis->ask(map { ([ GET => $_ ], [ EXPIRE => $_, 9000 ]) } unread_keys()) });
overlaps('pipelined HGETs', sub { $redis->ask(map { [ qw(HGET asked), $_ ] } @fields) });
overlaps('HGETs in MULTI', sub { $redis->ask(['MULTI'], (map { [ qw(HGET queued), $_ ] } @fields), ['EXEC']) });
my $walk = $disk->forget->cost(sub { is_deeply({ @{ $redis->call(qw(HGETALL whole)) } }, {@pairs}, 'all fields') });
cmp_ok($walk->{reads}, '<', KEYS / 3, 'HGETALL reads its 200 blocks in few, large pieces');
my $scan = $disk->forget->cost(sub {
	my %page = @{ $redis->call(qw(HSCAN scanned 0 COUNT 400))->[1] };
	is_deeply([ @{ {@pairs} }{ keys %page }, values %page ], [ ('v' x 900) x 800 ], 'a page');
});
cmp_ok($scan->{reads}, '<', KEYS / 3, '... and so does HSCAN');
overlaps('a dump of a hash', sub { is($node->kvctl(qw(dump --json --prefix dumped))->{code}, 0, 'kvctl dump') });
my @members = members(map { 100 * $_ } 1 .. KEYS);
overlaps($_->[0], sub { is($redis->call(@$_), 0, "$_->[0] finds its elements") })
	for [ qw(SADD set), @members ], [ qw(ZADD zset), map { (1, $_) } @members ],
	[ qw(HSET written), map { ($_, 2) } @members ];
overlaps('pipelined HSETs', sub { $redis->ask(map { [ 'HSET', $_, 'f', 'v' ] } unread_keys()) });
overlaps('the end of a lease', sub { $etcd->must('lease/revoke', { ID => $lease }) });
overlaps('the sweeper', sub { $redis->ask(map { [ 'EXPIRE', "hash$_", 3600 ] } 1 .. KEYS); wait_swept($node) });
overlaps('DEL', sub { is($redis->call('DEL', unread_keys()), KEYS, 'DEL finds its keys') });

sub retries_of_cold_get
{
	my ($key, $before) = ((unread_keys())[0], $node->client->stats->{'path.cold_retry'});
	$disk->forget;
	is($redis->call('GET', $key), value($key), 'a single cold GET has its value');
	return $node->client->stats->{'path.cold_retry'} - $before;
}
is(retries_of_cold_get(), 6, '... and borrows a backend after a few iterations');

$disk->set(no_nowait => 1, read_us => 500);
reads_values('MGET without RWF_NOWAIT', \&mget);
$disk->set(no_nowait => 0, read_us => 0);

say_why('replay evaluates the conditions in the log again');
$redis->call(qw(DEL hash set zset written), @walked, map {"hash$_"} 1 .. KEYS); # else the sweeper reads beside it
wait_swept($node);
$node->client->checkpoint;
my @deleted = map { unread_keys() } 1 .. 10;
$redis->call('DEL', $_) for @deleted;
$node->stop('immediate');
overlaps('replay', sub { $node->start });
is(Kvd::Redis->new($node->port)->call('EXISTS', @deleted), 0, 'the keys stay deleted');

$node->stop;
$ENV{KVD_TEST_PATHS} = 'no-prefetch no-cold-retry';
$redis = Kvd::Redis->new($node->start->port);
cmp_ok($disk->forget->cost(sub { mget(unread_keys()) })->{waits}, '>=', KEYS, 'without the shortcut each key waits');
is(retries_of_cold_get(), 0, '... at once without the shortcut');
$node->stop;

done_testing;
