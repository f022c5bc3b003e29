#!/usr/bin/perl
#
# sorted_sets.t - sorted sets that are large, shared by several clients, scanned while they change, and restarted.
#
# Why so: random.t compares small sorted sets of one client with redis-server. This suite has what that cannot show. The
# node has tiny limits, so some thousand members make a deep tree, and a large result needs several records.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

use constant { MEMBERS => 2000, CLIENTS => 4 };

$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,64,4,8,500';
my $node = Kvd::Test->new('node')->init->start;
my $c = Kvd::Redis->new($node->port);

# Every third member is too long for a short name, and all begin with the same 32 bytes.
sub member { my ($i) = @_; return sprintf '%s%05d%s', 'j' x 40, $i, $i % 3 ? '' : 'x' x 80 }
sub members { return [ map { member($_) } @_ ] }
sub all_of { my ($key) = @_; return $c->call('ZRANGE', $key, 0, -1) }

my @all = 0 .. MEMBERS - 1;
my @shuffled = map { $_ * 7 % MEMBERS } @all;
is($c->call('ZADD', 'jobs', map { (int($_ / 100), member($_)) } @shuffled), MEMBERS, 'one ZADD exceeds a record');
is_deeply(all_of('jobs'), members(@all), 'members of equal score are in the order of their bytes, also long ones');
is($c->call('ZRANK', 'jobs', member(1233)), 1233, 'the rank of a long member');
is_deeply($c->call(qw{ZRANGE jobs 12 (3 BYSCORE REV LIMIT 150 2}), members(1149, 1148), 'an offset from the end');

is($c->call(qw(ZUNIONSTORE copy 2 jobs jobs WEIGHTS 1 2)), MEMBERS, 'a union exceeds a record');
is($c->call('ZSCORE', 'copy', member(1999)), 57, '... and has the weighted sums');
is($c->call(qw(ZREMRANGEBYRANK copy 100 -101)), MEMBERS - 200, 'a removal exceeds a record');
is_deeply(all_of('copy'), members(0 .. 99, MEMBERS - 100 .. MEMBERS - 1), '... and leaves both ends');
is($c->call(qw(ZDIFFSTORE copy 2 jobs copy)), MEMBERS - 200, 'a destination may be a source');

$node->kill9('postmaster');
$node->start;
$c = Kvd::Redis->new($node->port);
is_deeply(all_of('copy'), members(100 .. MEMBERS - 101), 'the result is whole after a crash');

my ($cursor, $pages, %seen) = (0, 0);
do {
	($cursor, my $pairs) = @{ $c->call('ZSCAN', 'copy', $cursor, 'COUNT', 50) };
	%seen = (%seen, @$pairs);
	$c->call(qw(ZPOPMIN copy 10));
	$c->call('ZADD', 'copy', 99, 'new' . ++$pages);
} while ($cursor != 0 && $pages < MEMBERS);
cmp_ok($pages, '>', 10, 'ZSCAN comes in pages');
is_deeply([ grep { !/\Anew/ && !exists $seen{$_} } @{ all_of('copy') } ], [], '... and misses no member that stayed');

$c->call(qw(ZRANGESTORE emptied jobs 0 -1));
is_deeply([ $c->ask(['MULTI'], [qw(ZREMRANGEBYSCORE emptied -inf +inf)], [qw(ZADD emptied 1 a)], ['EXEC']) ]->[-1],
	"*2\r\n:${\ MEMBERS }\r\n:1\r\n", 'removing all members fits into a transaction, whatever their number');
is_deeply(all_of('emptied'), ['a'], '... and the key begins anew');

my @workers = map { Kvd::Redis->new($node->port) } 1 .. CLIENTS;
my $each = 100;
$_->send_bytes(Kvd::Redis::encoded(qw(ZPOPMIN jobs)) x $each) for @workers;
my @popped = map { my $w = $_; map { value_of($w->answer)->[0] } 1 .. $each } @workers;
is_deeply([ sort @popped ], members(0 .. CLIENTS * $each - 1), 'clients that pop at once get each member once');

is_deeply($c->call(qw(COMMAND GETKEYS ZUNIONSTORE to 2 a b WEIGHTS 1 2)), [qw(to a b)], 'the keys of ZUNIONSTORE');
is_deeply($c->call(qw(COMMAND GETKEYS GEORADIUS from 0 0 1 km ASC STORE to)), [qw(from to)], 'the keys of GEORADIUS');
is($node->stop, 0, 'the node stops');

done_testing;
