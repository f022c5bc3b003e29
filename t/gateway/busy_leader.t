#!/usr/bin/perl
#
# busy_leader.t - a link is served between long requests, so that a busy leader does not seem silent (rule O9).
#
# Why so: the first script holds the only pool backend until all other requests have come. Each further one is then held
# for longer than an iteration of its loop. The large answer leaves only when the link itself runs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use Time::HiRes qw(sleep);
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

use constant { LARGE => 'v' x 300_000, LONGER_THAN_AN_ITERATION => 0.02 };

plan skip_all => 'kvd is built without Lua' if !has_lua();
my $node = Kvd::Test->new('main')->init(pool_backends => 1)->start;
my $gateway = Kvd::Gateway->new('gateway', $node)->start->wait_ready;
my ($reader, $idle, @writers) = map { $gateway->redis } 1 .. 14;
my @script = ('EVAL', 'return redis.call("incr", KEYS[1])', 1);
$writers[$_]->call(@script, "n$_") for 0 .. $#writers;
$reader->call(SET => large => LARGE);

my $point = Kvd::StopPoint->new(transaction => 'any');
$writers[0]->send_bytes(Kvd::Redis::encoded(@script, 'n0'));
$point->wait_held;
$reader->send_bytes(Kvd::Redis::encoded(qw(GET large)));
$writers[$_]->send_bytes(Kvd::Redis::encoded(@script, "n$_")) for 1 .. $#writers;
# The gateway answers these by itself, after it has forwarded what came before.
$idle->call(qw(ECHO x)) for 1, 2;
for (1 .. 8) {
	sleep LONGER_THAN_AN_ITERATION;
	$point->advance;
}
ok(IO::Select->new($reader->socket)->can_read(8), 'a large answer leaves between two long requests');
$point->release;
ok($reader->answer eq '$' . length(LARGE) . "\r\n" . LARGE . "\r\n", '... and it is whole');
is_deeply([ map { $_->answer } @writers ], [ (":2\r\n") x @writers ], 'each script runs once');

$gateway->stop;
$node->stop;
done_testing();
