#!/usr/bin/perl
#
# own_writes.t - a local read sees the earlier writes of its connection, and waits for none that is lost (rule A7).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::StopPoint;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Rdb qw(must);
use Kvd::Redis;

my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, settings => { follower_requests => 'forward' })->start;
my ($leader, $follower, $other) = ($cluster->leader, $cluster->followers);
my $redis = Kvd::Redis->new($leader->port);
my @json = (fields => ['Content-Type: application/json']);
poll_until(sub { ($redis->ask([qw(KVD LIMIT 0 c: CACHE 1000000 NOSYNC)]))[0] =~ /\A\+/ }, 60, 'the feature level');
must($redis, map { [ 'SET', $_, 'old' ] } qw(none local gone call c:call c:here binary));
must($redis, [qw(WAIT 2 0)]);
$cluster->wait_settled;

# Each row is a key, its value afterwards, and the request that writes it. The pids stop until the reads are sent.
sub read_after
{
	my ($node, $pids, @rows) = @_;
	my @http = map { Kvd::Http->new($node->port) } @rows;
	kill STOP => @$pids;
	for my $i (0 .. $#rows) {
		my ($key, undef, @write) = @{ $rows[$i] };
		$http[$i]->ask(@write)->{code} < 300 or die "the write of $key has failed\n";
		$http[$i]->send_request(GET => "/v1/kv/$key?freshness=local");
	}
	IO::Select->new($http[-1]{socket})->can_read(0.2); # a read that does not wait is answered by then
	kill CONT => @$pids;
	for my $i (0 .. $#rows) {
		my $r = $http[$i]->answer;
		is($r->{code} == 200 ? $r->{body} : $r->{code}, $rows[$i][1], "a local read sees the write of $rows[$i][0]");
	}
	return;
}

say_why('The follower forwards the writes, and applies nothing meanwhile.');
my $replay = $follower->children->{replay};
read_after($follower, $replay, (map { [ $_, 'new', PUT => "/v1/kv/$_?ack=$_", body => 'new' ] } qw(none local)),
	[ 'gone', 404, DELETE => '/v1/kv/gone?ack=none' ],
	map { [ $_, 'new', POST => '/v1/call', body => qq(["SET","$_","new"]), @json ] } qw(call c:call));

$cluster->wait_settled;
my $client = $follower->client;
kill STOP => @$replay;
is($client->put('binary', 'new', ack => 'none')->{version}, 0, 'a weak write of the binary protocol has no version');
is($client->get('binary', read => 'local', deadline => 100)->{status}, 'TIMEOUT', '... but a local read waits for it');
kill CONT => @$replay;
is($client->get('binary', read => 'local')->{value}, 'new', '... and then sees it');

# Only a node without a pool asks for the versions of a call in a second step.
$cluster->stop_node($follower);
$cluster->start_node($follower, under => [qw(env KVD_TEST_PATHS=no-pool)]);
$cluster->wait_settled;
$replay = $follower->children->{replay};

say_why("The leader's backend ends before it has told the versions of a call.");
my $http = Kvd::Http->new($follower->port);
$http->ask(GET => '/v1/kv/call');
my $point = Kvd::StopPoint->new('call-written' => 'any');
$http->send_request(POST => '/v1/call', body => '["SET","call","newer"]', @json);
$point->wait_held;
must($redis, [qw(CLIENT KILL TYPE normal)]);
$point->release;
like($http->answer->{body}, qr/OUTCOME_UNKNOWN/, 'the call is not confirmed, because a local read could miss it');

say_why('The leader answers a call before its sync.');
read_after($leader, [ map { @{ $_->children->{walwriter} } } $follower, $other ],
	[ 'c:here', 'new', POST => '/v1/call', body => '["SET","c:here","new"]', @json ]);

say_why('The leader hands over and leads again before it has told the versions of a call.');
$cluster->wait_settled;
$http = Kvd::Http->new($follower->port);
$http->ask(GET => '/v1/kv/call');
$point = Kvd::StopPoint->new('call-written' => 'any');
kill STOP => @$replay;
$http->send_request(POST => '/v1/call', body => '["SET","call","newest"]', @json);
$point->wait_held;
for my $next ($other, $leader) {
	$cluster->wait_for(sub {
		my $now = $cluster->wait_leader(not => [$follower]);
		return $now == $next || $now->kvctl(qw(cluster transfer), $next->name) && 0;
	}, 60, 'the handover to ' . $next->name);
}
$point->release;
my $called = $http->answer->{body};
$http->send_request(GET => '/v1/kv/call?freshness=local');
IO::Select->new($http->socket)->can_read(0.2);
kill CONT => @$replay;
like($called . $http->answer->{body}, qr/OUTCOME_UNKNOWN|newest\z/, 'if the call is confirmed, a local read sees it');

say_why('The next leader cuts off weak writes, and its log stays shorter.');
$cluster->wait_settled;
$client = $leader->client;
$client->get('none');
$cluster->isolate($leader);
$client->put('none', $_, ack => 'none') for 'x' x 100_000, 'lost';
$cluster->wait_leader(not => [$leader]);
$cluster->heal;
$cluster->wait_settled;
is($client->get('none', read => 'local')->{value}, 'new', 'a local read does not wait for them');

done_testing;
