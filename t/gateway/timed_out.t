#!/usr/bin/perl
#
# timed_out.t - a gateway does not send a write late whose client has timed out (rule G8).
#
# Why so: the program continues on a new connection, so the old write could overwrite a newer one. A follower forwards
# by the same code. A client that closes at once, or that is no library, has given nothing up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Time::HiRes qw(sleep);
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

use constant MSG_MORE => 0x8000;
plan skip_all => 'only Linux can send a request and the close in one segment' if $^O ne 'linux';

my $node = Kvd::Test->new('main')->init->append_conf(pool_backends => 1)->start;
my $address = '127.0.0.1:' . $node->port;
my $proxy = Kvd::Proxy->start(link => $address);
my $gateway = Kvd::Gateway->new('gw', $node);
{
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $proxy->port('link');
	$gateway->start;
}

# The gateway has one event loop. So after two answers, it has also seen what other clients have sent before.
sub catch_up { my ($observer) = @_; $observer->call('PING') for 1, 2; return }

for ([ blocked => 'lost on its way' ], [ reset => 'waiting for a way' ]) {
	my ($state, $what) = @$_;
	my ($single, $exec, $patient, $hasty, $typed, $unanswered, $observer) = map { $gateway->wait_ready->redis } 1 .. 7;
	$_->call(qw(GET k)) for $single, $exec, $patient, $hasty, $typed, $unanswered;
	$proxy->set('link', state => $state);
	$single->send_bytes(Kvd::Redis::encoded(SET => "$state:single", 1));
	$exec->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } ['MULTI'], [ SET => "$state:exec", 1 ], ['EXEC']);
	$patient->send_bytes(Kvd::Redis::encoded(INCR => "$state:patient"));
	$typed->send_bytes("INCR $state:typed\r\n");
	$unanswered->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } [qw(CLIENT REPLY OFF)], [ INCR => "$state:off" ]);
	send($hasty->socket, Kvd::Redis::encoded(INCR => "$state:hasty"), MSG_MORE) // die "cannot send: $!";
	shutdown $hasty->socket, 1;
	catch_up($observer);
	sleep 0.25;    # An earlier close does not count as a timeout.
	shutdown $_->socket, 1 for $single, $exec, $typed, $unanswered;
	catch_up($observer);
	sleep 0.25;    # A way that was blocked for a shorter time is still used.
	catch_up($observer);
	$proxy->set('link', state => 'reset');
	$proxy->heal;

	is($patient->answer, ":1\r\n", "$what: the write of a client that waits is done");
	is($hasty->answer, ":1\r\n", '... and so is that of one which has closed its sending side at once');
	is($typed->answer, ":1\r\n", '... or which is no library');
	poll_until(sub { (() = $observer->call(qw(CLIENT LIST)) =~ /^id=/mg) == 2 }, 60, 'the other connections to end');
	is($observer->call(GET => "$state:off"), 1, '... or which expects no answers');
	is($observer->call(EXISTS => "$state:single"), 0, '... but the write of a client that has timed out is not done');
	is($observer->call(EXISTS => "$state:exec"), 0, '... nor its transaction');
}

is($gateway->stop, 0, 'the gateway stops');
$node->stop;
done_testing;
