#!/usr/bin/perl
#
# small_pieces.t - a stop answers all of a pipeline whose requests are sent one by one (rule O13).
#
# Why so: Ruby's gem redis sends in this way. A stop waits only 100 ms for the next request, which a busy machine may
# exceed. So this suite needs KVD_SOAK=1.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Time::HiRes qw(sleep);
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

use constant REQUESTS => 200;

plan skip_all => 'this suite needs KVD_SOAK=1' if !$ENV{KVD_SOAK};
local $SIG{PIPE} = 'IGNORE';
my $node = Kvd::Test->new('main')->init->start;
my $gateway = Kvd::Gateway->new('gateway', $node)->start->wait_ready;

for my $server ($gateway, $node) {
	my $redis = Kvd::Redis->new($server->port);
	$redis->socket->setsockopt(IPPROTO_TCP, TCP_NODELAY, 1);
	my $answered = 0;
	eval {
		for my $i (1 .. REQUESTS) {
			kill TERM => $server->pid if $i == REQUESTS / 2;
			$redis->send_bytes(Kvd::Redis::encoded(qw(INCR n)));
			sleep 0.003;
		}
		$answered++ while $answered < REQUESTS && $redis->answer;
	};
	is($answered, REQUESTS, ref($server) . ': each request gets an answer');
}
done_testing;
