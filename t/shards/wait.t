#!/usr/bin/perl
#
# wait.t - WAIT and WAITAOF cover the writes that a connection has sent to other shards (rule Z4).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/sync_delay';
my ($links, %shard) = Kvd::Shards::clusters({ proxy => 0 }, a => 3, b => 3);
my ($here, $there) = map { $shard{$_}->wait_leader } qw(a b);
Kvd::Shards::wait_founded(map { $_->nodes } values %shard);
my ($near, $far) = ('c:{b}', 'c:{a}'); # in the slots 3300 and 15495
my ($admin, $remote) = map { Kvd::Redis->new($_->port) } $here, $there;
poll_until(sub { $admin->call(qw(KVD LIMIT 0 c: CACHE 10000000 NOSYNC)) eq 'OK' }, 60, 'the feature level');
poll_until(sub { $remote->call(qw(CONFIG GET maxmemory-policy))->[1] eq 'allkeys-lfu' }, 60, 'the limit to spread');

say_why('The node of the client would not hear of an election in the other shard.');
my $stats = $there->client;
spew($delay, 100);
for my $n (1 .. 3) {
	my $before = $stats->stats('log.')->{'log.inserted'};
	must($admin, [ 'SET', $far, $n ]);
	cmp_ok($stats->stats('log.')->{'log.commit'}, '>', $before, 'a forwarded SET is committed when it is answered');
}
unlink $delay;
is($admin->call(qw(WAIT 2 0)), 2, 'WAIT finds both followers of each shard');

say_why('One follower of the other shard is gone.');
($shard{b}->followers)[0]->stop;
for my $node ($here, ($shard{a}->followers)[0]) {
	my $r = Kvd::Redis->new($node->port);
	is((must($r, [ 'SET', $near, 1 ], [ 'GET', $far ], [qw(WAIT 2 0)]))[2], 2, 'a read of that shard does not count');
	is((must($r, [ 'SET', $far, 1 ], [qw(WAIT 2 100)]))[1], 1, 'after a write there, WAIT counts one follower');
	is_deeply($r->call(qw(WAITAOF 1 2 100)), [ 1, 1 ], '... and so does WAITAOF');
	like($r->call(qw(WAIT 2 never)), qr/timeout is not an integer/, 'a mistake gets its error');
}

say_why('MULTI cannot ask the other shard.');
sub wait_in_multi
{
	my ($r, @more) = @_;
	return value_of(($r->ask(['MULTI'], @more, [qw(WAIT 2 0)], ['EXEC']))[-1])->[-1];
}

for my $node ($here, ($shard{a}->followers)[0]) {
	my $r = Kvd::Redis->new($node->port);
	must($r, [ 'SET', $far, 1 ]);
	is(wait_in_multi($r), 0, 'a shard that the connection has written to counts as 0');
}
my $r = Kvd::Redis->new($there->port);
must($r, [ 'SET', $far, 1 ]);
cmp_ok(wait_in_multi($r, [ 'GET', $near ]), '<=', 1, "... and so does the client's own, if the MULTI runs in another");
$r = Kvd::Redis->new($here->port);
must($r, [ 'SET', $near, 1 ], [qw(WAIT 2 0)]);
cmp_ok(wait_in_multi($r), '>=', 1, 'after writes to only this shard, its followers count');

must($r, [ 'SET', $far, 1 ]);
$_->stop('immediate') for $shard{b}->running;
is($here->kvctl(qw(--timeout 50s shard remove b --force --yes))->{code}, 0, 'the other shard is given up');
is($r->call(qw(WAIT 2 100)), 0, 'a shard that was given up counts as 0');

done_testing;
