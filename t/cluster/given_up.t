#!/usr/bin/perl
#
# given_up.t - a write that was given up does not take effect when it arrives at last (rule G8).
#
# Why so: it would overwrite what its client has written since. A proxy keeps the forwarded writes of each protocol
# until they are given up. Another write waits in the socket of a stopped backend.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use MIME::Base64;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Idle;
use Kvd::Test;

# Nodes forward to the advertised addresses. They cannot go around the proxy, since 127.0.0.2 takes no clients.
plan skip_all => 'there is no address 127.0.0.2' if !IO::Socket::INET->new(LocalAddr => '127.0.0.2', Listen => 1);
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { follower_requests => 'forward' });
my $links = Kvd::Proxy->start(map { ($_->name => "127.0.0.1:$_->{client_port}") } $cluster->nodes);
$_->{settings} = { advertise_address => '127.0.0.1:' . $links->port($_->name) } for $cluster->nodes;
$_->{host} = '127.0.0.2' for $cluster->nodes;
my ($leader, $follower) = ($cluster->start->wait_leader, $cluster->followers);
wait_for_etcd_api($leader, $follower);
my $direct = Kvd::Redis->new($leader->port);
$direct->call('PING');

subtest 'a proxy keeps forwarded writes' => sub {
	my ($redis, $binary) = (Kvd::Redis->new($follower->port), $follower->client);
	my ($http, $etcd) = map { Kvd::Http->new($follower->port) } 1, 2;
	my $etcd_put = sub { return (POST => '/v3/kv/put', body => sprintf '{"key":"%s","value":"%s"}',
		map { encode_base64($_, '') } 'etcd', $_[0]) };

	is($redis->call(qw(SET redis old)), 'OK', 'the links are open');
	is($binary->put('binary', 'old')->{status}, 'OK', '... for the binary protocol');
	cmp_ok($http->ask(PUT => '/v1/kv/http', body => 'old')->{code}, '<', 300, '... for HTTP');
	is($etcd->ask($etcd_put->('old'))->{code}, 200, "... and for etcd's API");
	my $slow = Kvd::Redis->new($follower->port);
	$slow->call(qw(SET slow old));
	$links->set($leader->name, state => 'blocked');
	$etcd->send_request($etcd_put->('old'));
	like(($slow->ask(['MULTI'], [qw(SET slow given-up)], ['EXEC']))[-1], qr/\A-ERR outcome unknown/,
		'silence ends a slow write early');
	cmp_ok($etcd->answer->{code}, '>=', 500, '... and a call that has no deadline');
	$direct->call(qw(SET slow newer));
	$links->heal;
	$slow->call(qw(GET slow));
	$redis->call(qw(GET redis));
	$http->ask(GET => '/v1/kv/http');
	$etcd->ask($etcd_put->('old'));
	$links->set($leader->name, state => 'blocked');
	$etcd->send_request($etcd_put->('given up'));
	is($binary->put('binary', 'given up', deadline => 500)->{status}, 'OUTCOME_UNKNOWN', 'the follower gives up');
	close $etcd->socket;
	$http->send_request(PUT => '/v1/kv/http', body => 'given up');
	like(($redis->ask([ 'SET', 'redis', 'given up' ]))[0], qr/\A-ERR outcome unknown/, '... for Redis');
	like($http->answer->{body}, qr/OUTCOME_UNKNOWN/, '... and for HTTP');

	my @keys = qw(redis binary http etcd);
	$direct->call(SET => $_, 'newer') for @keys;
	$links->heal;
	wait_idle($leader, clients => 2, only => 'backends');
	is($direct->call(GET => $_), 'newer', "$_: the newer write stays") for @keys, 'slow';
	is($redis->call(qw(SET redis newest)), 'OK', 'forwarding goes on');
};

subtest 'the cutoff' => sub {
	my $node = Kvd::Redis->new($leader->port);
	my $set_cutoff = sub { return unpack 'Q<', $node->call('KVD', 'AUTH', pack 'CCx2Q<', 4, 4, $_[0]) };

	$node->call(qw(KVD PASSED));
	poll_until(sub { $set_cutoff->(1) >= 1 }, 60, "the connection's clock to pass the cutoff");
	is($node->call(qw(GET redis)), 'newest', 'a read does not mind it');
	like($_, qr/\A-(?:MASTERDOWN|READONLY) /, 'a late write is refused, and so is a read after it')
		for $node->ask([qw(SET redis late)], [qw(GET redis)]);
	$set_cutoff->(3_600_000);
	is($node->call(qw(SET redis timely)), 'OK', 'a later cutoff lets writes in again');
};

subtest 'libkv gives up on a stopped backend' => sub {
	my $fifo = test_dir() . '/commands';
	POSIX::mkfifo($fifo, 0600) or die "mkfifo: $!\n";
	open my $commands, '+<', $fifo or die "$fifo: $!\n";
	$commands->autoflush(1);
	my $out = test_dir() . '/kvctl.out';
	my $pid = start_command({ stdin => $fifo, out => $out, err => $out }, kvd_bin('kvctl'), '-u',
		'kv://127.0.0.1:' . $leader->port, '--timeout', '2s');
	print $commands "redis SET stopped old\n";
	poll_until(sub { ($direct->call(qw(GET stopped)) // '') eq 'old' }, 60, 'the first write');
	my @backends = @{ $leader->children->{backend} };
	kill 'STOP', @backends;
	print $commands "redis SET stopped given-up\n";
	ok(Kvd::Test::wait_for($pid, 60), 'kvctl fails');
	Kvd::Redis->new($leader->port)->call(qw(SET stopped newer));
	kill 'CONT', @backends;
	wait_idle($leader, clients => 2, only => 'backends');
	is($direct->call(qw(GET stopped)), 'newer', 'the newer write stays');
};

$cluster->no_crashes;
done_testing();
