#!/usr/bin/perl
#
# recall_bounds.t - a recall has its own time, and a request that leaders do not survive is given up (rule N6).
#
# Why so: a kill at a stop point stands for a crash that the request causes. Five nodes outlast two of them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep);
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Large;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

my @SCRIPT = (EVAL => 'return redis.call("INCR", KEYS[1])', 1);

my $cluster = Kvd::Cluster->new(nodes => 5, election => 1500, steady => 1, settings => { pool_backends => 1 })->start;

sub follower_and_client
{
	$cluster->wait_settled;
	my ($follower) = $cluster->followers;
	my $c = Kvd::Redis->new($follower->port);
	$c->call(qw(DEL nothing));
	return ($follower, $c);
}

# The request is a command, or the body for /v1/call.
# The client's node lacks the end of each leader's log, so it is not elected.
sub answer_after_two_kills
{
	my (@request) = @_;
	my ($follower, $c) = follower_and_client();
	my %direct = map { $_->name => $_->client } $cluster->nodes;
	my @killed;
	my $point = Kvd::StopPoint->new(transaction => 'any');
	if (@request > 1) {
		$c->send_bytes(Kvd::Redis::encoded(@request));
	} else {
		$c = Kvd::Http->new($follower->port);
		$c->send_request(POST => '/v1/call', body => $request[0], fields => ['Content-Type: application/json']);
	}
	for my $kill (1, 2) {
		$point->wait_held;
		push @killed, $cluster->leader;
		$cluster->one_way($killed[-1], $follower);
		$direct{ $killed[-1]->name }->put(ahead => $kill);
		$cluster->stop($killed[-1]);
		$point->release;
		$point = Kvd::StopPoint->new(transaction => 'any') if $kill == 1;
		$cluster->kill9($killed[-1]);
	}
	my $answer = $c->answer;
	$cluster->heal;
	$cluster->start_node($_) for @killed;
	return ($answer, $c);
}

my ($answer, $c) = answer_after_two_kills(@SCRIPT, 'script');
like($answer, qr/\A-ERR two leaders in a row .* nothing was done/, 'a script is not sent to a third leader');
is($c->call(@SCRIPT, 'script'), 1, '... it has done nothing, and the connection may send it again');
($answer) = answer_after_two_kills(q{["EVAL","return redis.call('INCR', KEYS[1])","1","called"]});
like($answer->{body}, qr/two leaders in a row/, 'nor is one that comes by HTTP');
is((answer_after_two_kills(qw(RPUSH list a)))[0], ":1\r\n", 'two failovers in a row cost an ordinary write nothing');

subtest 'only the backend ends, again and again' => sub {
	my (undef, $c) = follower_and_client();
	my $point = Kvd::StopPoint->new(transaction => 'any');
	$c->send_bytes(Kvd::Redis::encoded(DEL => map {"many:$_"} 1 .. 70_000));
	for my $kill (1 .. 6) {
		my $pid = $point->pid;
		kill 'STOP', $pid;
		$point->release;
		$point = Kvd::StopPoint->new(transaction => 'any') if $kill < 6;
		kill 'KILL', $pid;
	}
	like($c->answer, qr/\A-ERR .* lost six times.* nothing was done/, 'the error does not blame a missing leader');
};

subtest 'the leader freezes after a long wait for a large write' => sub {
	my (undef, $c) = follower_and_client();
	my $leader = $cluster->wait_leader;
	my $held = hold_large_write($leader, chain => large_write());
	$c->send_bytes(Kvd::Redis::encoded(qw(INCR waited)));
	sleep 7.5;
	$cluster->stop($leader);
	$cluster->proxy->set([ $cluster->proxy->links ], state => 'blocked');
	sleep 3.5; # so the next leader comes only after the time for the write itself
	$cluster->heal;
	is($c->answer, ":1\r\n", 'the recall still has its time');
	$held->{point}->release;
	$cluster->cont($leader);
};

$cluster->wait_settled;
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
