#!/usr/bin/perl
#
# writes_after_close.t - with a leader, each write that has arrived whole is finished, also after a close (rule P7).
#
# Why so: a close cancels a read after a second. So each pipeline has a script that takes longer, and a write behind it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Socket qw(SOL_SOCKET SO_LINGER);
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

my $cluster = Kvd::Cluster->new(nodes => 2, election => 30_000, steady => 1, proxy => 0,
	settings => { script_timeout => '2min' })->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $gateway = Kvd::Gateway->new('gateway', $cluster)->start->wait_ready;
my $observer = Kvd::Redis->new($leader->port);

# os.clock() is the processor time of the backend.
my $SPIN = q{redis.log(redis.LOG_WARNING, 'runs ' .. KEYS[1]) local t = os.clock() + 1.3 while os.clock() < t do end};
sub slow_write { return [ EVAL => "$SPIN return redis.call('incr', KEYS[1])", 1, $_[0] ] }

sub sent
{
	my ($server, @requests) = @_;
	my $c = Kvd::Redis->new($server->port);
	$c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests);
	return $c;
}

sub appear
{
	my (@keys) = @_;
	return eval { poll_until(sub { $observer->call(EXISTS => @keys) == @keys }, 120, "the keys @keys") };
}

close sent($leader, [qw(CLIENT REPLY OFF)], slow_write('silent'), [qw(SET silent:after 1)])->socket;
ok(appear(qw(silent silent:after)), 'a client sends without answers, and closes');

my $reader = sent($follower, slow_write('half'), [qw(PING)], [qw(SET half:after 1)]);
shutdown $reader->socket, 1;
is(join('', map { $reader->answer } 1 .. 3), ":1\r\n+PONG\r\n+OK\r\n", 'one that only stops sending gets its answers');

my $reset = sent($gateway, [ EVAL_RO => $SPIN, 1, 'read' ], [qw(CLIENT GETNAME)], ['MULTI'], slow_write('reset'),
	['EXEC']);
poll_until(sub { grep { $_->log =~ /runs read/ } $cluster->nodes }, 120, 'the read');
setsockopt $reset->socket, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0;
close $reset->socket;
ok(appear('reset'), 'after a reset at a gateway, the transaction behind a slow read is finished');

$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
