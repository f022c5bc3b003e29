#!/usr/bin/perl
#
# own_ports.t - ports of their own: http_port and redis_port speak one protocol, and lead back to their like.
#
# Why so: a firewall lets one port through, and a program insists on 8080 or 6379. What comes by such a port must not
# reach the other protocols, must count like any other client, and must be sent on to a port that is open to it, too.
# On one machine each node has other ports, so a follower can't guess its leader's.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;

my ($http_port, $redis_port) = (keep_port(), keep_port());
my $node = Kvd::Test->new('main')->init(http_port => $http_port, redis_port => $redis_port, protocols => '',
	max_connections => 10, reserved_connections => 1)->start;

# 1. One protocol each, also those that the common port does not speak.
my $http = Kvd::Http->new($http_port);
is($http->ask(PUT => '/v1/kv/a', body => 'x')->{code}, 204, 'HTTP on http_port');
my $redis = Kvd::Redis->new($redis_port);
is(join('', $redis->ask([ 'GET', 'a' ])), "\$1\r\nx\r\n", 'Redis on redis_port');
is(Kvd::Http->new($node->port)->ask(GET => '/livez')->{code}, 403, 'no HTTP on the common port');
my $client = $node->client;
is($client->get('a')->{value}, 'x', '... but what is always spoken there');
like($node->log, qr/^HTTP also on port $http_port$/m, 'the start tells of the ports');

# 2. They count, and HTTP does not keep the last places.
sub wait_connections
{
	my ($n) = @_;
	poll_until(sub {
		my %is = $http->ask(GET => '/metrics')->{body} =~ /^kvd_(\w+) (\d+)$/mg;
		return $is{connections} - $is{pool_borrowed_backends} + $is{pool_connections} == $n;
	}, 60, "all but $n clients to leave");
	return;
}
wait_connections(3);
my @others = map { $node->client } 1 .. 6;
my $last = Kvd::Http->new($http_port);
my $more = $last->ask(GET => '/v1/kv/a');
is("$more->{code} $more->{field}{connection}", '200 close', 'the last place is given back after one answer');
is($last->head, undef, '... at once');
undef $last;
push @others, Kvd::Client->new_patiently(port => $node->port);
$more = Kvd::Http->new($http_port);
is($more->ask(GET => '/livez')->{code}, 200, 'health checks are answered when all places are taken');
$more = Kvd::Http->new($http_port)->ask(GET => '/v1/kv/a');
is($more->{code}, 503, '... nothing else is');
like($more->{body}, qr/TOO_MANY_CONNECTIONS/, '... and why');
$_->close for $client, @others;
undef $redis;
wait_connections(1);

# 3. What is not of its protocol gets nowhere.
eval { Kvd::Client->new(port => $http_port, timeout => 30) };
like($@, qr/\Aanswer of \d+ bytes and type 32/, 'the binary protocol on http_port gets an answer of HTTP');
my $wrong = Kvd::Http->new($redis_port)->send_request(GET => '/v1/kv/a');
like(join('', readline $wrong->socket) . 'the end', qr/\A(?!HTTP)/, 'HTTP on redis_port');
is($http->ask(GET => '/v1/kv/a')->{body}, 'x', 'others go on');

# 4. A port that is taken ends the start, and is named.
my $other = Kvd::Test->new('other')->init(port => keep_port());
for my $setting (qw(http_port redis_port)) {
	my $r = $other->start(fails => 1, args => [ '-c', "$setting=$http_port" ]);
	isnt($r->{code}, 0, "$setting that another server has");
	like($r->{out}, qr/$setting: cannot listen on 127\.0\.0\.1 port $http_port/, '... is named');
}
my $same = keep_port();
my $r = $other->start(fails => 1, args => [ '-c', "port=$same", '-c', "http_port=$same" ]);
like($r->{out}, qr/http_port: cannot listen on 127\.0\.0\.1 port $same/, 'a port for two things');
is($node->stop, 0, 'stop');

# 5. A cluster: a follower sends clients to the port of the leader that is like the one they came by.
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0);
$_->{settings} = { http_port => keep_port(), redis_port => keep_port() } for $cluster->nodes;
$cluster->start;
my $leader = $cluster->wait_leader;
my ($follower) = grep { $_ != $leader } $cluster->nodes;
my $by_own = "http://127.0.0.1:$leader->{settings}{http_port}/v1/kv/a%2F?ttl=5s";
poll_until(sub {
	my $r = Kvd::Http->new($follower->{settings}{http_port})->ask(PUT => '/v1/kv/a%2F?ttl=5s', body => 'x');
	return $r->{code} == 307 && $r->{field}{location} eq $by_own;
}, 60, 'a follower to know where its leader speaks HTTP');
pass('from http_port to http_port');
is(Kvd::Http->new($follower->port)->ask(GET => '/v1/scan?prefix=a')->{field}{location},
	'http://127.0.0.1:' . $leader->port . '/v1/scan?prefix=a', 'from port to port');
like(Kvd::Http->new($follower->{settings}{http_port})->ask(GET => '/leader')->{body},
	qr/127\.0\.0\.1:$leader->{settings}{http_port}$/m, '/leader says the same');
for my $setting ('redis_port', 'port') {
	my $port = sub { my ($node) = @_; return $node->{settings}{$setting} || $node->port };
	my ($said) = Kvd::Redis->new($port->($follower))->ask([ qw(SENTINEL get-master-addr-by-name mymaster) ]);
	like($said, qr/\r\n127\.0\.0\.1\r\n\$\d+\r\n@{[$port->($leader)]}\r\n/,
		"Sentinel's clients: from $setting to $setting");
}

# 6. Where a protocol is not spoken on the common port, its own port is the place; without one, there is none.
my $set = sub {
	my ($value) = @_;
	is($leader->kvctl('config', 'set', 'protocols', $value)->{code}, 0, "protocols = '$value' on the leader");
	return;
};
my $leads_to = sub {
	my ($where, $why) = @_;
	poll_until(sub {
		my $r = Kvd::Http->new($follower->port)->ask(GET => '/v1/kv/a');
		return ($r->{field}{location} || $r->{code}) eq $where;
	}, 60, $why);
	return pass($why);
};
$set->('redis');
$leads_to->("http://127.0.0.1:$leader->{settings}{http_port}/v1/kv/a", 'the common port without HTTP: to http_port');
$set->('http,redis');
$leads_to->('http://127.0.0.1:' . $leader->port . '/v1/kv/a', 'with it again: from port to port');
$cluster->stop_node($_) for $cluster->nodes;

done_testing;
