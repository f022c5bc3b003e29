#!/usr/bin/perl
#
# trace.t - a slow request has one id in the slow log of each node that it passes, and kvctl finds them all.
#
# Why so: each protocol reaches the leader in its own way, and a follower without a pool has further ones. Slow syncs
# make each write slow on both nodes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(proxy => 0, settings => { follower_requests => 'forward' })->start;
my ($leader, $pooled, $unpooled) = ($cluster->leader, $cluster->followers);
$cluster->stop_node($unpooled);
$unpooled->{settings}{pool_backends} = 0;
$cluster->start_node($unpooled);
$cluster->wait_settled;
$cluster->slow_disk($_, 20) for $cluster->nodes;

sub entries
{
	my ($node, @options) = @_;
	return map { decode_json($_) } $node->kvctl(qw(--format json slow), @options)->{out} =~ /(\{.*\})/g;
}

# The nodes that the request has passed. A batch of requests may have further entries, which name no key.
sub way_of
{
	my ($trace) = @_;
	my @entries;
	poll_until(sub { (@entries = grep { $_->{key} } entries($pooled, '--trace', $trace)) > 1 }, 60, 'two entries');
	return join ', ', map { join ' ', @$_{qw(hop node key)}, $_->{next_node} || ($_->{sync_us} && 'sync') } @entries;
}

sub wanted { my ($node, $key) = @_; return sprintf '0 %s %s %s, 1 %3$s %2$s sync', $node->name, $key, $leader->name }

for my $node ($pooled, $unpooled) {
	my ($redis, $http, $etcd, $kv) = ((map { $_->new($node->port) } qw(Kvd::Redis Kvd::Http Kvd::Etcd)), $node->client);
	my %writes = (
		redis => sub { $redis->call('SET', $_[0], 1) },
		http => sub { $http->ask(PUT => "/v1/kv/$_[0]", body => 1) },
		borrowed => sub { $http->ask(PUT => "/v1/kv/$_[0]", body => 'v' x 1_100_000) },
		binary => sub { $kv->put($_[0], 1) },
		etcd => sub { $etcd->put($_[0], 1) },
	);
	for my $kind (sort keys %writes) {
		$http = Kvd::Http->new($node->port);
		$writes{$kind}->("$kind$_") for 1 .. 3;
		my ($entry) = grep { ($_->{key} // '') eq "${kind}2" } entries($node);
		is(way_of($entry->{trace}), wanted($node, "${kind}2"), $node->name . ": $kind");
	}
	my $id = sprintf '4bf92f3577b34da6%016x', $node->port;
	$http = Kvd::Http->new($node->port);
	$http->ask(PUT => '/v1/kv/traced', body => 1, fields => ["traceparent: 00-$id-00f067aa0ba902b7-01"]);
	is($http->ask(PUT => '/v1/kv/next', body => 1, fields => ['traceparent: nonsense'])->{code} < 300, 1,
		'a malformed traceparent is ignored');
	is(way_of($_), wanted($node, 'traced'), "HTTP's traceparent, as $_") for $id, "00-$id-00f067aa0ba902b7-01";
}

my ($shown) = $pooled->kvctl(qw(--format table slow))->{out} =~ /redis2 +\| (\w{8})$/m;
$cluster->stop_node($unpooled);
my $r = $leader->kvctl(qw(--format table slow --trace), $shown);
note $r->{out};
like($r->{out}, qr/^${\ $pooled->name} +\| SET .*\| ${\ $leader->name}\n${\ $leader->name} +\| SET /m,
	'the digits of the table suffice');
like($r->{err}, qr/slow log of ${\ $unpooled->name} is missing/, '... and a node that cannot be asked is named');
is($leader->kvctl(qw(slow --trace xyz))->{code}, 2, 'a malformed trace is a mistake of usage');
done_testing;
