#!/usr/bin/perl
#
# last_answers.t - a connection that ends inside a pipeline first gets an answer to each request (rule O13): when the
# node restarts after a crash, at an immediate or a fast stop, and after CLIENT KILL.
#
# Why so: ioredis repeats the requests without an answer, and redis-py the whole pipeline. All consensus workers are
# frozen, so the writes stay in doubt, and the leader keeps its lead however slow the machine is.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

my $UNKNOWN = qr/-ERR outcome unknown: .*\n/;
my $ERROR = qr/-.*\n/;
my $letter = 'a';

sub send_lines
{
	my ($c, @lines) = @_;
	return $c->send_bytes(join '', map { Kvd::Redis::encoded(split) } @lines);
}

sub until_closed
{
	my ($c) = @_;
	my $all = '';
	while (defined(my $answer = eval { $c->answer })) { $all .= $answer }
	return $all;
}

sub connected
{
	my ($node) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->ask([qw(DEL none)]);
	return $c;
}

my %END = (
	'a crash' => sub { $_[0]->kill9('walwriter') },
	'an immediate stop' => sub { kill 'QUIT', $_[0]->pid },
	# The postmaster would first wait for the frozen consensus worker to hand over, and then send this signal.
	'a fast stop' => sub { kill 'TERM', @{ $_[0]->children->{pool} } },
);

# The pipeline's first write is in the leader's log afterwards.
sub send_pipeline
{
	my ($c, $observer) = @_;
	my $before = $observer->stats('log.')->{'log.inserted'};
	send_lines($c, 'ECHO known', 'INCR a', 'GET a', 'INCR b', 'CLIENT GETNAME', 'INCR c');
	return poll_until(sub { $observer->stats('log.')->{'log.inserted'} > $before }, 60, 'the write to be in the log');
}

sub in_doubt
{
	my ($pool, $how) = @_;
	my $cluster = Kvd::Cluster->new(letter => $letter++, election => 30_000, steady => 1,
		settings => { pool_backends => $pool })->start;
	my %node = (leader => $cluster->wait_leader, follower => ($cluster->followers)[0]);
	my %clients = map { my $node = $node{$_}; ($_ => [ map { connected($node) } 1 .. 4 ]) } keys %node;
	my %killed = map { ($_ => $clients{$_}[1]->call(qw(CLIENT ID))) } keys %node;
	my ($blocked, $has_written) = map { connected($node{leader}) } 1, 2;
	my $observer = $node{leader}->client;
	send_lines($blocked, 'BRPOP none 0');
	send_lines($has_written, 'DEL none', 'BRPOP none 0');
	poll_until(sub { $clients{leader}[3]->call(qw(INFO clients)) =~ /^blocked_clients:2/m }, 60, 'blocked workers');
	my @frozen = map { @{ $_->children->{consensus} } } $cluster->followers, $node{leader};
	kill 'STOP', @frozen;
	send_pipeline($_, $observer) for map { @$_[ 0, 1 ] } values %clients;

	my $answers = qr/\A(?:\$5\r\nknown\r\n|$UNKNOWN)$UNKNOWN$ERROR$ERROR(?:\$-1\r\n|$ERROR)$ERROR\z/;
	for my $role (qw(follower leader)) {
		my ($pipeline, $killed, $idle, $killer) = @{ $clients{$role} };
		send_lines($killer, "CLIENT KILL ID $killed{$role}");
		$killer->answer;
		my $after_kill = $pool ? until_closed($killed) : undef; # a backend of its own first finishes its wait
		$END{$how}->($node{$role});
		like($after_kill // until_closed($killed), $answers, "$role: after CLIENT KILL, each request has an answer");
		like(until_closed($pipeline), $answers, "$role: after $how, each request has an answer");
		is(until_closed($idle), '', "$role: an idle client gets nothing");
	}
	is(until_closed($blocked), '', 'a blocked worker gets no error');
	like(until_closed($has_written), qr/\A:0\r\n$ERROR\z/, '... unless its pipeline has written');
	kill 'CONT', @frozen;
	$cluster->kill9($_) for $cluster->nodes;
	return;
}

subtest "$_, in the pool" => \&in_doubt, 1, $_ for sort keys %END;
subtest 'a crash, without the pool' => \&in_doubt, 0, 'a crash';

subtest 'a crash while a request runs' => sub {
	my $node = Kvd::Test->new('running')->init(pool_backends => 1)->start;
	my $c = connected($node);
	my $point = Kvd::StopPoint->new(transaction => 'any');
	send_lines($c, 'INCR a', 'CLIENT GETNAME', 'APPEND b x', 'PING');
	$point->wait_held;
	$node->kill9('walwriter');
	like(until_closed($c), qr/\A:1\r\n\$-1\r\n$UNKNOWN$UNKNOWN\z/, 'the known answers come first');
	$point->release;
	$node->wait_restart(1);
	$node->stop;
};

subtest 'a smart stop between two requests' => sub {
	my $node = Kvd::Test->new('stopping')->init(pool_backends => 1)->start;
	my $c = connected($node);
	my $point = Kvd::StopPoint->new(insert => $node->children->{pool}[0]);
	send_lines($c, 'SET b x', 'FLUSHDB', 'PING');
	$point->wait_held;
	kill 'USR2', $point->pid; # the postmaster's signal, which must have come before the release
	kill 'TERM', $node->pid;
	$point->release;
	like(until_closed($c), qr/\A\+OK\r\n(?:-ERR not done: .*\r\n){2}\z/,
		'the rest of a pipeline that has written is refused');
	$node->stop('smart');
};

# The next piece is sent when the close of an idle connection shows that the stop has reached the pool.
sub stop_between_pieces
{
	my ($mode, $signal) = @_;
	my $node = Kvd::Test->new("pieces_$mode")->init(pool_backends => 1)->start;
	my ($c, $idle) = map { connected($node) } 1, 2;
	my $began = clock_gettime(CLOCK_MONOTONIC);
	$c->ask(([qw(INCR n)]) x 300);
	kill $signal, $node->pid;
	until_closed($idle);
	local $SIG{PIPE} = 'IGNORE';
	eval { send_lines($c, ('INCR n') x 300) };
	SKIP: {
		skip 'this machine has paused between the pieces', 1 if clock_gettime(CLOCK_MONOTONIC) - $began > 0.9;
		my $answer = $mode eq 'smart' ? qr/:\d+\r\n/ : qr/:\d+\r\n|$ERROR/; # A fast stop has a time limit.
		like(until_closed($c), qr/\A(?:$answer){300}\z/, "a $mode stop waits for the rest of a pipeline");
	}
	$node->stop($mode);
	return;
}
stop_between_pieces(smart => 'TERM');
stop_between_pieces(fast => 'INT');

# BullMQ pauses a worker in this way, and would report an error to the application.
subtest 'a worker that ends its connection during a try' => sub {
	my $cluster = Kvd::Cluster->new(letter => 'w', settings => { pool_backends => 1 })->start;
	my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
	my ($worker, $other) = map { connected($follower) } 1, 2;
	send_lines($worker, 'BZPOPMIN marker 0');
	poll_until(sub { $other->call(qw(INFO clients)) =~ /^blocked_clients:1\r/m }, 60, 'the worker to block');
	$cluster->stop($follower);
	connected($leader)->call(qw(ZADD marker 0 job));
	my $point = Kvd::StopPoint->new(transaction => $leader->children->{pool}[0]);
	$cluster->cont($follower);
	$point->wait_held;
	shutdown $worker->socket, 1;
	is(until_closed($worker), '', 'it gets no error');
	$point->release;
	$cluster->stop_node($_) for $cluster->nodes;
};
done_testing;
