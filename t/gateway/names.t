#!/usr/bin/perl
#
# names.t - a gateway needs no name server for nodes that it knows, and says why it cannot use an address.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Copy qw(copy);
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(proxy => 0);
$_->{settings}{advertise_address} = 'localhost:' . $_->port for $cluster->nodes;
$cluster->start->wait_leader;
my @addresses = map { 'localhost:' . $_->port } $cluster->nodes;
my ($service, $ca) = map { test_dir() . "/$_" } qw(lookup ca-of-gateway.pem);
copy($cluster->ca_file, $ca) or die "$ca: $!\n";

sub name_service { spew("$service.new", $_[0]); return rename "$service.new", $service }

sub start_gateway
{
	my ($name, @nodes) = @_;
	my $gateway = Kvd::Gateway->new($name, $cluster);
	$gateway->{uri} = 'kvs://' . join(', ', @nodes) . "/?sslrootcert=$ca";
	local $ENV{KVD_TEST_LOOKUP} = $service;
	return $gateway->start;
}

sub wait_for_page
{
	my ($gateway, $code, $text) = @_;
	my $page;
	return poll_until(sub { $page = $gateway->page('/readyz'); $page->{code} == $code && $page->{body} =~ $text },
		60, sub {"/readyz to match $text:\n$page->{body}" . $gateway->log});
}

sub move_lead
{
	my ($next) = $cluster->followers;
	$cluster->administer(qw(cluster transfer), $next->name);
	return $cluster->wait_leader;
}

my $gateway = start_gateway(gw => @addresses)->wait_ready;
my $redis = $gateway->redis;
my $count = 0;
ok(poll_until(sub { $gateway->metric('nodes_up') == 3 }, 60, 'all nodes'), 'spaces after the commas do no harm');

for my $case ([ 'is silent', 100_000 ], [ 'denies the names', '0 unknown' ], [ 'fails', '0 fail' ]) {
	name_service($case->[1]);
	move_lead();
	is(eval { $redis->call(qw(INCR n)) }, ++$count, "a write follows the lead while the name service $case->[0]");
}

subtest 'a node restarts meanwhile' => sub {
	my ($follower) = $cluster->followers;
	my $address = 'localhost:' . $follower->port;
	$cluster->stop_node($follower, 'fast');
	ok(wait_for_page($gateway, 200, qr/^\[!\]node $address: cannot connect: .*refused$/m), '/readyz names it, and why');
	like($gateway->log, qr/WARNING: +the node at $address cannot be used: cannot connect/, '... and so does the log');
	$cluster->start_node($follower);
	ok(wait_for_page($gateway, 200, qr/\A\[\+\]leader ok\n\z/), 'the gateway finds it again');
	$cluster->wait_settled;
};

subtest 'the leader answers, but takes no link for requests' => sub {
	spew($ca, "no certificate\n");
	move_lead();
	ok(wait_for_page($gateway, 503, qr/\A\[-\]leader .*no link for requests: localhost:\d+: .*\Q$ca/), 'not ready');
	copy($cluster->ca_file, $ca) or die "$ca: $!\n";
	ok(wait_for_page($gateway, 200, qr/leader ok/), 'it becomes ready without a request');
	is($redis->call(qw(INCR n)), ++$count, '... and serves');
};
$gateway->stop;

subtest 'names without an address' => sub {
	for my $case ([ '0 unknown', 'cannot resolve "localhost"' ], [ 100_000, 'the name service does not answer' ]) {
		my ($state, $why) = @$case;
		name_service($state);
		$gateway = start_gateway("gw $state" => $addresses[0]);
		ok(wait_for_page($gateway, 503, qr/^\[!\]node $addresses[0]: $why/m), "/readyz says: $why");
		like($gateway->log, qr/the node at $addresses[0] cannot be used: $why/, '... and so does the log');
		$gateway->stop;
	}
};

# In Kubernetes, the address of a pod that has lost its name may soon belong to another node.
subtest 'a name that has ceased to exist' => sub {
	unlink $service;
	$gateway = start_gateway(last => @addresses)->wait_ready;
	poll_until(sub { $gateway->metric('nodes_up') == 3 }, 60, 'all nodes');
	my ($follower) = $cluster->followers;
	name_service('0 unknown');
	$cluster->stop_node($follower, 'fast');
	ok(wait_for_page($gateway, 200, qr/:${\ $follower->port}: cannot resolve/), 'its address is forgotten');
	$gateway->stop;
};
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
