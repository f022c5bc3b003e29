#!/usr/bin/perl
#
# read_ahead.t - walks read few blocks, and give the answers of a node that makes only point reads.
#
# Why so: the copies come from the snapshot, so the collections also have writes of the same transaction and of the
# log's tail. Removals, old versions, long names and large values make the scans stop halfway.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant N => 600;

seed();
plan skip_all => 'kvd is built without Lua' if !has_lua();
my @nodes = map {
	local $ENV{KVD_TEST_PATHS} = "unlimited $_";
	Kvd::Test->new($_)->init(command_memory => '8MB')->start;
} qw(strict no-element-scan);
my ($ahead, $plain) = my @clients = map { Kvd::Redis->new($_->port) } @nodes;

# A cursor has bits of a random generation.
sub agree
{
	my ($what, @requests) = @_;
	my ($got, $wanted) = map { [ map {s/\*2\r\n\$\d+\r\n[1-9]\d*\r\n(?=\*)/cursor/gr} $_->ask(@requests) ] } @clients;
	my ($wrong) = grep { $got->[$_] ne $wanted->[$_] || $got->[$_] =~ /^-/m } 0 .. $#requests;
	return ok(!defined $wrong, $what) || diag shown(substr "@{ $requests[$wrong] }[0, -1]: $got->[$wrong]", 0, 300);
}

sub blocks
{
	my $stats = $nodes[0]->client->stats('cache.');
	return $stats->{'cache.hits'} + $stats->{'cache.misses'};
}

my @names = map {"m$_"} 1 .. N;
my @WALKS = (
	[qw(HGETALL h)], [qw(HKEYS h)], [qw(HVALS h)], [qw(HSCAN h 0 COUNT 500)], [qw(DUMP h)], [qw(SMEMBERS s)],
	[qw(SSCAN s 0 COUNT 500)], (map { [ $_, qw(s t) ] } qw(SINTER SUNION SDIFF)), [qw(SINTERCARD 2 s t)],
	[qw(ZSCAN z 0 COUNT 500)], [qw(ZINTER 2 t z WITHSCORES)], [qw(LRANGE l 0 -1)], [qw(LREM l 0 absent)],
	[qw(LREM l -1 absent)], [qw(LPOS l absent)], [qw(LINSERT l AFTER absent x)], [qw(XRANGE x - +)],
	[qw(XREVRANGE x + -)], [ 'EVAL', "return redis.call('HGETALL', KEYS[1])", 1, 'h' ]);
agree('the collections are filled', [ qw(HSET h), map { ($_, "v$_") } @names ], [ qw(SADD s), @names ],
	[ qw(SADD t), map { 'm' . 2 * $_ } 2 .. N ], [ qw(ZADD z), map { (1, $_) } @names ], [ qw(RPUSH l), @names ],
	(map { [ qw(XADD x), $_, qw(f v) ] } 1 .. N), ['SAVE']);
for my $walk (@WALKS) {
	my $before = blocks();
	agree($walk->[0], $walk);
	cmp_ok(blocks() - $before, '<', N / 2, '... asks for fewer blocks than half of its elements');
}

sub changes
{
	my ($is_large) = @_;
	return map {
		my ($one, $gone) = map { 'm' . int rand 2 * N } 1, 2;
		my $value = $is_large ? 'v' x (0, 900, 5000)[ rand 3 ] : int rand 1000;
		$one .= 'n' x (0, 100, 5000)[ rand 3 ] if $is_large;
		([ qw(HSET h), $one, $value ], [ qw(HDEL h), $gone ], [ qw(SADD s), $one ], [ qw(SREM s), $gone ],
			[ qw(SADD t), $gone ], [ qw(SREM t), $one ], [ qw(ZADD z), $_, $one ], [ qw(ZREM z), $gone ],
			[ qw(LSET l), int rand N / 2, $value ], [ qw(LREM l 1), $gone ], [ qw(XDEL x), 1 + int rand N ]);
	} 1 .. 5;
}

for my $is_large (0, 0, 1) {
	agree('walks see the tail of the log', map { (changes($is_large), $_) } @WALKS, ['PING']);
	agree('... the writes of their transaction', ['MULTI'], (map { (changes($is_large), @WALKS) } 1, 2), ['EXEC']);
	agree('... and its copies', ['MULTI'], (map { ([ 'RENAME', $_, 'tmp' ], [ 'RENAME', 'tmp', $_ ]) } qw(h s t l)),
		changes($is_large), @WALKS, ['EXEC']);
	agree('... in tables, too', ['SAVE'], @WALKS);
}
my @gone = map {"m2gone$_"} 1 .. 20 * N;
agree('scans that stop among removed parts leave the rest to point reads', [ qw(HSET h), map { ($_, 1) } @gone ],
	[ qw(SADD t), @gone ], [ qw(HDEL h), @gone ], [ qw(SREM t), @gone ], ['SAVE'], @WALKS);

agree('copies that do not fit into command_memory beside the answer refuse nothing',
	(map { my $n = $_; ([ qw(HSET wide), map { ("f$n.$_", 'v' x 900) } 1 .. 800 ], ['SAVE']) } 1 .. 10),
	[qw(HGETALL wide)]);
is($nodes[1]->client->stats('path.')->{'path.element_scan'}, 0, 'the other node has made no scan');
done_testing;
