#!/usr/bin/perl
#
# 130_cold_reads.t - the disk reads for many cold keys overlap: in requests, in replay and in the reaper.
#
# Why so: each key of a case has a block of its own, and the model of the disk counts overlapping reads as one wait.

use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use Test::More;
use Kvd::Disk;
use Kvd::Redis;
use Kvd::Test;

use constant { KEYS => 100, STRIDE => 200, PER_BLOCK => 5 };

Kvd::Disk->or_skip;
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
is($node->client->checkpoint(compact => 1)->{status}, 'OK', 'all keys are in tables');

reads_values('MGET with cold filters and indexes', \&mget);
reads_values('MGET', \&mget);
reads_values('MGET from value files', \&mget, @large);
reads_values('pipelined GETs', sub { map { Kvd::Redis::value_of($_) } $redis->ask(map { [ 'GET', $_ ] } @_) });
reads_values('binary MGET', sub { map { $_->{value} } @{ $node->client->mget([@_])->{entries} } });
overlaps('DEL', sub { is($redis->call('DEL', unread_keys()), KEYS, 'DEL finds its keys') });

$disk->set(no_nowait => 1, read_us => 500);
reads_values('MGET without RWF_NOWAIT', \&mget);
$disk->set(no_nowait => 0, read_us => 0);

say_why('replay evaluates the conditions in the log again');
$node->client->checkpoint;
my @deleted = map { unread_keys() } 1 .. 4;
$redis->call('DEL', $_) for @deleted;
$node->stop('immediate');
overlaps('replay', sub { $node->start });
is(Kvd::Redis->new($node->port)->call('EXISTS', @deleted), 0, 'the keys stay deleted');

$node->stop;
$ENV{KVD_TEST_PATHS} = 'no-prefetch';
$redis = Kvd::Redis->new($node->start->port);
cmp_ok($disk->forget->cost(sub { mget(unread_keys()) })->{waits}, '>=', KEYS, 'without the shortcut each key waits');
$node->stop;

done_testing;
