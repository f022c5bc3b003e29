#!/usr/bin/perl
#
# stop_order.t - a node that stops fails /readyz and hands over, then closes its port, and then its clients. A node that
# starts holds TLS clients.
#
# Why so: a long stop_notice and stop points keep the node in each step, so nothing is timed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => 'only Linux closes a port for all processes' if $^O ne 'linux';

sub page { my ($node, $path) = @_; return Kvd::Http->new($node->port)->ask(GET => $path)->{code} }
sub is_closed { my ($node) = @_; return !IO::Socket::INET->new('127.0.0.1:' . $node->port) && $!{ECONNREFUSED} }

my $cluster = Kvd::Cluster->new(proxy => 0, steady => 1, election => 3000, settings => { stop_notice => '10min' });
$cluster->start;
for my $case ([ INT => 2 ], [ INT => 1 ], [ TERM => 0 ]) {
	my ($signal, $probes) = @$case;
	say_why("$signal after $probes probes");
	my $node = $cluster->wait_leader;
	my @others = $cluster->followers;
	my ($redis, $slow) = (Kvd::Redis->new($node->port), $node->client);
	$redis->call('PING');
	my $point = Kvd::StopPoint->new('backend-exit' => $node->backend_of($slow));
	poll_until(sub { page($node, '/readyz') == 200 }, 60, 'a ready node') for 1 .. $probes;
	$node->signal($signal);
	if ($probes > 1) {
		poll_until(sub { page($node, '/readyz') == 503 && page($node, '/leader') == 503 }, 60, 'the notice');
		is($_->call(qw(SET k v)), 'OK', 'it is not ready, but serves') for $redis, Kvd::Redis->new($node->port);
		is(page($node, '/readyz'), 503, '... and stays so');
		$node->signal('INT');
	}
	like(eval { $redis->line } // $@, qr/has ended/, 'a client is closed');
	ok(is_closed($node), '... after the port, although a backend still has that');
	ok((grep { Kvd::Redis->new($_->port)->call('INFO', 'replication') =~ /role:master/ } @others),
		'... and after the hand-over');
	$slow->close;
	delete $node->{watcher};
	$point->release;
	is($node->wait_end(60), 0, 'the node exits');
	$cluster->start_node($node);
	$cluster->wait_settled;
}
unlike($_->log, qr/cannot accept/, 'no process complains of the closed port') for $cluster->nodes;
$cluster->stop_node($_) for $cluster->running;

say_why('only the consensus worker gets the notice, so its end does not come');
for my $pools (3, 0) {
	my $node = Kvd::Test->new("rests$pools")->init(pool_backends => $pools, stop_notice => '1ms')->start;
	my ($worker, $producer) = map { Kvd::Redis->new($node->port) } 1, 2;
	page($node, '/readyz') for 1, 2;
	kill 'URG', @{ $node->wait_titles->children->{consensus} };
	poll_until(sub { page($node, '/readyz') == 503 }, 60, 'the notice');
	select undef, undef, undef, 0.002; # longer than stop_notice
	is($producer->call(qw(RPUSH jobs a)), 1, 'at the end of the notice, a job is taken');
	$worker->send_bytes("PING\r\nBRPOP jobs 0\r\n");
	$worker->line;
	$node->stop($pools ? 'fast' : 'smart');
	like(eval { $worker->line } // $@, qr/has ended/, '... but not handed out');
	is(Kvd::Redis->new($node->start->port)->call(qw(LLEN jobs)), 1, '... so it stays');
	$node->stop;
}

for my $pools (tls_missing() ? () : (3, 0)) {
	Kvd::Tls->new('ca')->issue('node');
	my $port = keep_port();
	my $node = Kvd::Test->new("starts$pools")->init(port => $port, pool_backends => $pools, tls_settings('node'));
	my $tunnel = tunnel($port, 'ca');
	my $point = Kvd::StopPoint->new(start => 'any');
	$node->start(no_wait => 1);
	$point->wait_held;
	my @clients = map { Kvd::Redis->new($tunnel) } 1 .. 3;
	$_->send_bytes("PING\r\n") for @clients;
	my $unread = sprintf ':%04X \S+ 01 \w+:0*[1-9A-F]', $port;
	poll_until(sub { 3 == (() = slurp('/proc/net/tcp') =~ /$unread/g) }, 60, 'the handshakes to begin');
	$point->release;
	is($_->line, '+PONG', "a node that starts serves a TLS client later, with $pools pool backends") for @clients;
	$node->stop;
}
done_testing;
