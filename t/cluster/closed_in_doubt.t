#!/usr/bin/perl
#
# closed_in_doubt.t - no connection is closed before each of its writes in doubt has got "outcome unknown" (rule O13).
#
# Why so: a library sends the requests of a closed connection again. All clients here count as workers of a queue, which
# an outage closes most readily. Each case runs at the leader and at a follower, while no node hears another one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep);
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

my $UNKNOWN = qr/-ERR outcome unknown: .*\n/;

my $cluster =
	Kvd::Cluster->new(all_links => 1, election => 2000, steady => 1, settings => { pool_backends => 1 })->start;

sub send_lines
{
	my ($c, @lines) = @_;
	return $c->send_bytes(join '', map { Kvd::Redis::encoded(split) } @lines);
}

sub answers { my ($c, $n) = @_; return join '', map { eval { $c->answer } // 'closed' } 1 .. $n }

# A connection of a worker, whose node has its link to the leader open.
sub worker
{
	my ($node) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->ask([qw(BLPOP none 0.001)], [qw(DEL none)]);
	return $c;
}

sub roles
{
	$cluster->wait_settled;
	return (leader => $cluster->wait_leader, follower => ($cluster->followers)[0]);
}

sub cut_all { return $cluster->proxy->set([ $cluster->proxy->links ], state => 'blocked') }

# CLIENT LIST shows the last command of each connection.
sub wait_until_read
{
	my ($observer, $command) = @_;
	return poll_until(sub { $observer->call(qw(CLIENT LIST)) =~ / cmd=$command /m }, 60, "the node to read $command");
}

# This case comes first, while no node has seen a blocking command.
subtest 'Celery reconnects' => sub {
	my %node = roles();
	my %clients = map { my $node = $node{$_}; ($_ => [ map { Kvd::Redis->new($node->port) } 1 .. 4 ]) } keys %node;
	$_->call(qw(DEL none)) for map {@$_} values %clients;
	my $release = $clients{leader}[0]->call(qw(SCRIPT LOAD), 'return redis.call("del", KEYS[1])');
	$clients{leader}[0]->call(SET => "$_:held:unacked_mutex", 'token') for keys %node;
	$cluster->wait_settled;
	cut_all();
	for my $role (keys %node) {
		my ($takes, $releases, $declares, $other) = @{ $clients{$role} };
		my $observer = Kvd::Redis->new($node{$role}->port);
		send_lines($takes, "SET $role:unacked_mutex token PX 300000 NX");
		send_lines($releases, "EVALSHA $release 1 $role:held:unacked_mutex token");
		wait_until_read($observer, $_) for qw(set evalsha);
		send_lines($declares, 'MULTI', 'LLEN celery', 'LLEN celery3', 'EXEC');
		send_lines($other, "SET $role:lock token PX 300000 NX");
	}
	like(answers($clients{$_}[3], 1), qr/\A(?:$UNKNOWN|closed)/, "$_: another lock does not wait") for sort keys %node;
	$cluster->heal;
	for my $role (sort keys %node) {
		my ($takes, $releases, $declares) = @{ $clients{$role} };
		like(answers($takes, 1), qr/\A(?:\+OK\r\n|closed)\z/, "$role: Celery's lock gets none");
		like(answers($releases, 1), qr/\A(?::1\r\n|closed)\z/, '... nor does its release');
		unlike(answers($declares, 4), qr/^-/m, '... nor the MULTI that counts its jobs');
	}
};

subtest 'a borrowed backend ends during a write' => sub {
	my %node = roles();
	my $c = worker($node{leader});
	$c->ask(['MULTI'], [qw(INCR borrowed)], [qw(CLIENT SETNAME borrows)]);
	my $point = Kvd::StopPoint->new(insert => 'any');
	send_lines($c, 'EXEC');
	kill 'KILL', $point->pid;
	$point->release;
	like(answers($c, 1), qr/\A$UNKNOWN/, 'its client is told');
};

subtest 'no leader in time' => sub {
	my %node = roles();
	my %clients = map { my $node = $node{$_}; ($_ => [ map { worker($node) } 1 .. 11 ]) } keys %node;
	my %killed = map { ($_ => $clients{$_}[4]->call(qw(CLIENT ID))) } keys %node;
	$clients{leader}[0]->call(RPUSH => "jobs:$_", qw(last first)) for keys %node;
	$clients{$_}[6]->ask(['MULTI'], [ ZADD => "index:$_", 1, 'job' ], [ HSET => "taken:$_", qw(job 1) ]) for keys %node;
	# Just after an election, a PUBLISH waits in a borrowed backend until the followers have told their subscribers.
	$clients{leader}[0]->call(qw(PUBLISH nobody hello));
	cut_all();
	for my $role (keys %node) {
		my ($single, $pipeline, $pop, undef, $killed) = @{ $clients{$role} };
		send_lines($single, "INCR $role");
		send_lines($pipeline, "INCR $role", "GET $role", "RPUSH list:$role a");
		send_lines($pop, "BRPOP jobs:$role 0");
		send_lines($killed, "DECR $role");
		send_lines($clients{$role}[6], 'EXEC');
		send_lines($clients{$role}[7], "SADD bindings:$role queue");
		send_lines($clients{$role}[10], "ZADD scores:$role INCR 1 member");
		send_lines($clients{$role}[8], 'MULTI', "ZREM index:$role other", "HDEL taken:$role other", 'EXEC');
		send_lines($clients{$role}[9], 'MULTI', "SETEX celery-task-meta-$role 600 done",
			"PUBLISH celery-task-meta-$role done", 'EXEC');
	}
	for my $role (sort keys %node) {
		my ($killed, $killer) = @{ $clients{$role} }[ 4, 5 ];
		wait_until_read($killer, 'decr');
		$killer->call(qw(CLIENT KILL ID), $killed{$role});
		like(answers($killed, 2), qr/\A${UNKNOWN}closed\z/, "$role: CLIENT KILL closes after the error");
	}
	poll_until(sub { !$cluster->leader }, 60, 'the leader to step down');
	send_lines($clients{$_}[3], 'INCR later') for keys %node;
	for my $role (sort keys %node) {
		my ($single, $pipeline, undef, $later) = @{ $clients{$role} };
		like(answers($single, 1), qr/\A$UNKNOWN/, "$role: a worker's write gets the error");
		like(answers($clients{$role}[10], 1), qr/\A$UNKNOWN/, "$role: so does one that an option makes count");
		like(answers($pipeline, 3), qr/\A$UNKNOWN-ERR not done: .*\n$UNKNOWN/,
			"$role: so does each write of a pipeline");
		is(answers($later, 1), 'closed', "$role: a write that has done nothing still closes a worker");
	}
	$cluster->heal;
	is(answers($clients{$_}[2], 1) =~ s/\A.*\n(\w+)\r\n\z/$1/sr, 'first', "$_: a blocking pop outlasts the outage")
		for sort keys %node;
	like(answers($clients{$_}[6], 1), qr/\A(?:\*2\r\n:1\r\n:1\r\n|closed)\z/,
		"$_: a worker that takes a job as Celery does gets no error") for sort keys %node;
	like(answers($clients{$_}[7], 1), qr/\A(?::1\r\n|closed)\z/, "$_: nor does one that declares its queue")
		for sort keys %node;
	unlike(answers($clients{$_}[8], 4), qr/^-/m, "$_: nor does one whose MULTI comes together with its EXEC")
		for sort keys %node;
	unlike(answers($clients{$_}[9], 4), qr/^-/m, "$_: nor does one that stores a job's result") for sort keys %node;
};

subtest 'a library gives up while its first write waits' => sub {
	my %node = roles();
	my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
	my ($c, $observer, @followers) = (worker($gateway), $gateway->redis, $cluster->followers);
	my $id = $c->call(qw(CLIENT ID));
	my $stepped_down = sub { scalar(() = $node{leader}->log =~ /no longer leads/g) };
	my $before = $stepped_down->();
	$cluster->stop($_) for @followers;
	send_lines($c, 'HSET waits f 1');
	poll_until(sub { $stepped_down->() > $before }, 60, sub { "the leader to step down:\n" . $node{leader}->log });
	send_lines($c, 'INCR behind');
	sleep 0.5;    # A close within 200 ms of a request does not count as a timeout.
	close $c->socket;
	$cluster->cont($_) for @followers;
	$cluster->wait_settled;
	poll_until(sub { $observer->call(qw(CLIENT LIST)) !~ /^id=$id /m }, 60, 'the connection to end');
	is(Kvd::Redis->new($cluster->wait_leader->port)->call(qw(INCR behind)), 1, 'the write behind it is dropped');
	$gateway->stop;
};

subtest 'a node stops' => sub {
	my %node = roles();
	my %clients = map { ($_ => [ worker($node{$_}), worker($node{$_}) ]) } keys %node;
	cut_all();
	send_lines($clients{$_}[0], 'INCRBY stopped 1') for keys %node;
	wait_until_read($clients{$_}[1], 'incrby') for keys %node;
	kill 'INT', map { $_->pid } values %node;
	like(answers($clients{$_}[0], 2), qr/\A${UNKNOWN}closed\z/, "$_: a stop closes after the error")
		for sort keys %node;
};

$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
