#!/usr/bin/perl
#
# expired_fields.t - in the pool, no request sees an expired field (rule K10).
#
# Why so: a request waits for the log when it sets such a field again, and its neighbours meet other hashes.
# The naps only spread the requests over several syncs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep);
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { MEMBERS => 24, SYNC_MS => 100 };

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
my $node = pool_node('main', client_timeout => '600s');
my @members = map { member($node) } 1 .. MEMBERS;
my ($c, $writer) = ($members[0], $node->client);
$c->ask([qw(HSET first gone 1)], [qw(HPEXPIRE first 1 FIELDS 1 gone)]);
my $reaper = Kvd::Shards::hold($node, 'reaper');
for my $key (map {"hash$_"} 0 .. $#members) {
	$c->ask(['MULTI'], [ 'HSET', $key, qw(gone 1 stays 1) ], [ 'HPEXPIRE', $key, qw(200 FIELDS 1 gone) ], ['EXEC']);
}
$c->call(qw(SET last 1 PX 201));
poll_until(sub { !$c->call(qw(EXISTS last)) }, 60, 'the deadlines');
wait_pooled($node, @members);
my $pool = pool_pid($node);

spew($delay, SYNC_MS);
for my $i (0 .. $#members) {
	$writer->put('tail', $i, ack => 'none');
	post($members[$i], $i % 3 ? [ 'HLEN', "hash$i" ] : [ 'HSETNX', "hash$i", 'gone', 2 ]);
	sleep SYNC_MS / 3000;
}
is(join(' ', map { eval { $_->lines(1) } // 'closed' } @members), join(' ', (1) x MEMBERS), 'nobody sees such a field');
unlink $delay or die "unlink: $!\n";
is(pool_pid($node), $pool, 'the pool backend lives');
kill 'CONT', $reaper;
is($node->stop, 0, 'the node stops');
done_testing;
