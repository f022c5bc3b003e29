#!/usr/bin/perl
#
# answers.t - through a gateway, clients get what Redis 7.0 sends, byte by byte.
#
# Why so: a gateway answers some commands itself, and hears of changes in another way than a node. So it gets the lists
# of t/redis/answers.t, and the dialogs of t/watch/redis_dialogs.t.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Dialogs;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;

# On a busy machine any request may be slow.
my $node = Kvd::Test->new('main')->init(slow_request_us => -1, latency_event_time => 0, answering_as('redis7'))->start;
wait_for_channels($node);
my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;

for my $path (glob "$FindBin::Bin/../data/redis_*.txt") {
	my ($list) = $path =~ /redis_(\w+)/;
	is(join('', wrong_answers($path, $gateway->port, $_)), '', "$list in RESP$_") for 2, 3;
}

my $witness = $gateway->redis;

# TRACKING ON and SUBSCRIBE are answered only when the gateway has fetched all earlier events of their kinds.
sub settle
{
	$witness->ask([qw(CLIENT TRACKING ON)], [qw(CLIENT TRACKING OFF)], [qw(SUBSCRIBE witness)], ['UNSUBSCRIBE']);
	return;
}

local $Kvd::Dialogs::lag_s = 10;
for my $path (glob "$FindBin::Bin/../data/dialogs_*.txt") {
	compare_dialog('at a gateway', $path, $gateway->port, $_, \&settle) for 2, 3;
}
is($gateway->stop, 0, 'the gateway stops');
$node->stop;
done_testing;
