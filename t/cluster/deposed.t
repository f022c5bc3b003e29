#!/usr/bin/perl
#
# deposed.t - a leader that is deposed gives its own clients their true answers (rules G3, G9 and G10).
#
# Why so: each pipeline first runs on a healthy cluster with other keys, which gives the answers to expect. A cut of the
# followers' answers leaves records that the next leader commits. A cut of both directions leaves records that it drops.
# If it writes enough, its own records then have their positions.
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

use constant LEADER_WAIT_S => 10; # A Redis client's write waits this long for the next leader.

my $SCRIPT = has_lua() ? "EVAL return(redis.call('INCR',KEYS[1])) 1 %s" : 'INCR %s';

# The requests before the cut, those during it, and those after it. Each % stands for a prefix of the keys.
my %PIPELINES = (
	'a plain write' => [ [], ['INCR %n'], ['GET %n'] ],
	'a collection' => [ ['RPUSH %l a b c'], ['LPOP %l'], ['LRANGE %l 0 -1'] ],
	'a blocking pop' => [ ['RPUSH %l a b c'], ['BRPOP %l 0'], ['LRANGE %l 0 -1'] ],
	'a script' => [ [], [$SCRIPT], ['GET %s'] ],
	'an EXEC whose MULTI came earlier' =>
		[ [ 'WATCH %w', 'MULTI', 'INCR %n', 'SELECT 2', 'INCR %n' ], ['EXEC'], [ 'GET %n', 'SELECT 0', 'GET %n' ] ],
	'an EXEC with a command on the connection' =>
		[ [], [ 'MULTI', 'INCR %n', 'CLIENT SETNAME x', 'EXEC' ], [ 'GET %n', 'CLIENT GETNAME' ] ],
	'a DEL and a read' => [ ['MSET %a 1 %b 2'], [ 'DEL %a %b %c', 'GET %a', 'SETNX %a 3', 'GET %a' ], ['GET %a'] ],
	'a pipeline that selects' => [ [],
		[ 'INCR %n', 'SELECT 1', 'INCRBY %n 10', 'GET %n', 'PING', 'SELECT 2', 'RPUSH %n a', 'NOSUCH', $SCRIPT ],
		[ 'LLEN %n', 'SELECT 0', 'GET %n' ] ],
	'several transactions' => [ [],
		[ 'HINCRBY %h f 1', ('MULTI', 'INCR %n', 'RPUSH %l a', 'EXEC') x 2, 'MULTI', 'INCR %n', 'DISCARD', 'MULTI',
			'INCR %n' ], [ 'EXEC', 'LLEN %l', 'HGET %h f' ] ],
	'a write that spoils its own WATCH' =>
		[ ['WATCH %n'], [ 'INCR %n', 'MULTI', 'INCR %n', 'EXEC', 'INCR %m' ], [ 'GET %n', 'GET %m' ] ],
);

sub requests { my ($prefix, $lines) = @_; return map { [ split ' ', s/%/$prefix:/gr ] } @$lines }
sub send_all { my ($c, @requests) = @_; return $c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests) }
sub answers { my ($c, $n) = @_; return eval { join '', map { $c->answer } 1 .. $n } // $@ }
sub inserted { my ($cluster, $node) = @_; return ($cluster->stats($node) // {})->{'log.inserted'} // 0 }

sub settled_leader
{
	my ($cluster) = @_;
	$cluster->wait_settled;
	return $cluster->wait_leader;
}

sub depose
{
	my ($cluster, $leader, $overwrites) = @_;
	my $next = $cluster->wait_leader(not => [$leader]);
	$next->client->put(filler => 'f' x 30_000) if $overwrites;
	return $cluster->heal;
}

sub try_pipelines
{
	my ($cluster, $fate, $cut) = @_;
	my $leader = settled_leader($cluster);
	my (%client, %wanted, %got);
	for my $name (sort keys %PIPELINES) {
		my ($healthy, $key) = (Kvd::Redis->new($leader->port), "cut $fate $name" =~ tr/ /_/r);
		$wanted{$name} = join '', map { $healthy->ask(requests($key =~ s/cut/fit/r, $_)) } @{ $PIPELINES{$name} };
		$wanted{$name} =~ s/fit_/cut_/g;
		$client{$name} = Kvd::Redis->new($leader->port);
		$got{$name} = join '', $client{$name}->ask(requests($key, $PIPELINES{$name}[0]));
	}
	my $http = Kvd::Http->new($leader->port);
	$cut->($leader);
	send_all($client{$_}, requests("cut $fate $_" =~ tr/ /_/r, $PIPELINES{$_}[1])) for keys %client;
	$http->send_request(POST => '/v1/kv/' . ($fate =~ tr/ ,/__/r) . '?incr=1&forward');
	depose($cluster, $leader, $fate =~ /overwritten/ ? 1 : 0);
	for my $name (sort keys %PIPELINES) {
		my (undef, $during, $after) = @{ $PIPELINES{$name} };
		$got{$name} .= answers($client{$name}, scalar @$during);
		send_all($client{$name}, requests("cut $fate $name" =~ tr/ /_/r, $after));
		is($got{$name} . answers($client{$name}, scalar @$after), $wanted{$name}, "$fate: $name");
	}
	is($http->answer->{body}, 1, "$fate: an increment by HTTP");
	return;
}

sub try_each_fate
{
	my ($cluster, $how) = @_;
	try_pipelines($cluster, "committed $how", sub { $cluster->one_way([ $cluster->others($_[0]) ], $_[0]) });
	try_pipelines($cluster, "$_ $how", sub { $cluster->isolate($_[0]) }) for qw(dropped overwritten);
	return;
}

# The client's node takes the lead, and is cut off while the client writes.
sub write_during_cut
{
	my ($cluster, $node, $client) = @_;
	$cluster->wait_for(sub {
		return 1 if settled_leader($cluster) == $node;
		$cluster->kvctl(qw(cluster transfer), $node->name);
		return 0;
	}, 60, $node->name . ' to lead');
	$client->call(qw(GET lasting));
	$cluster->isolate($node);
	send_all($client, [qw(INCR lasting)]);
	depose($cluster, $node);
	return answers($client, 1);
}

my %OPTIONS = (election => 1000, steady => 1);
my $cluster = Kvd::Cluster->new(%OPTIONS, settings => { pool_backends => 1 })->start;
my $first_leader = settled_leader($cluster);
my $lasting = Kvd::Redis->new($first_leader->port);
is(write_during_cut($cluster, $first_leader, $lasting), ":1\r\n", 'a connection outlasts a cut');
my $first_wait_ends = Kvd::Test::now() + LEADER_WAIT_S;
try_each_fate($cluster, 'in the pool');

subtest 'only the second half of a pipeline is dropped' => sub {
	my $leader = settled_leader($cluster);
	my ($c, @followers) = (Kvd::Redis->new($leader->port), $cluster->followers);
	$c->call('PING');
	my ($point, $before) = (Kvd::StopPoint->new(transaction => 'any'), inserted($cluster, $leader));
	send_all($c, requests('half', [ 'INCR %n', 'SELECT 3', 'MULTI', 'INCR %n', 'EXEC', 'SELECT 0', 'INCR %n' ]));
	$point->wait_held;
	poll_until(sub { !grep { inserted($cluster, $_) <= $before } @followers }, 60, 'the first record');
	$cluster->isolate($leader);
	$point->release;
	depose($cluster, $leader);
	is(answers($c, 7) =~ tr/\r\n/ /sr, ':1 +OK +OK +QUEUED *1 :1 +OK :2 ', 'each write is done once');
};

subtest 'the send buffers are full when the log is truncated' => sub {
	my $leader = settled_leader($cluster);
	my ($c, $point) = (Kvd::Redis->new($leader->port), Kvd::StopPoint->new(insert => 'any'));
	send_all($c, [ MSETNX => map { ("large:$_" => 'v' x 50_000) } 1 .. 160 ]);
	$point->wait_held;
	$cluster->isolate($leader);
	$point->release;
	my $next = $cluster->wait_leader(not => [$leader]);
	$cluster->proxy->set($next->name . '>' . $leader->name, state => 'open');
	$cluster->proxy->set($leader->name . '>' . $next->name, state => 'open');
	is(answers($c, 1), ":1\r\n", 'the old leader keeps its client');
	$cluster->heal;
};

sleep 1 while Kvd::Test::now() < $first_wait_ends;
is(write_during_cut($cluster, $first_leader, $lasting), ":2\r\n", 'a later cut gives it the whole time again');

$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;

$cluster = Kvd::Cluster->new(%OPTIONS, letter => 'p', settings => { pool_backends => 0 })->start;
try_each_fate($cluster, 'without a pool');
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
