#!/usr/bin/perl
#
# planned_work.t - programs behind HAProxy and by Sentinel get no error answer from a rolling restart, a transfer or a
# replaced node, and their workers outlive the loss of the majority.
#
# Why so: a library recovers from a closed connection, but hands an error answer to its program. Some libraries also
# fail the call whose connection was closed, as they do when Redis stops. Those calls are only counted. Each program has
# its own user, because a node tells workers by their user. HAProxy runs the recipe of the manual.
#
# KVD_SOAK=1 runs all twelve programs both ways, and outages of more than a minute.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(uniq);
use Kvd::HAProxy;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Steady;
use Kvd::Test;

# A request waits 10 seconds for a leader.
use constant { PATIENCE_S => 180, OUTAGE_S => $ENV{KVD_SOAK} ? 65 : 15 };

Kvd::HAProxy->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();

# The programs that run without KVD_SOAK, and those for let_workers_rest().
my %WAYS = ((map { ($_ => ['haproxy']) } qw(celery bullmq)),
	map { ($_ => ['sentinel']) } qw(rq sidekiq socketio django));
my %RESTS = (celery => 1, rq => 1);

my $CODE = qr/\b(?:READONLY|LOADING|MASTERDOWN|TRYAGAIN|NOPERM|NOAUTH|WRONGPASS|ERR)\b/;
my $ANSWER = qr/$CODE|(?:Response|Reply|Command|ReadOnly|Loading)Error|(?i:alert)|shutting down|is starting/;
# IndexError is what the asyncio client of redis-py 4 makes of a connection that is closed during its handshake.
my $CLOSED = qr/connect|No master found|ECONNRESET|EPIPE|socket|\bEOF\b|IndexError/i;

my $cluster = Kvd::Production->new(proxy => 0, spare => 1)->start;
my @ports = map { $cluster->node("n$_")->port } 1 .. 4;
my $balancer = Kvd::HAProxy->start(ports => \@ports, balance => 'roundrobin'); # all nodes get clients
my $front = $balancer->port;
my @running;

sub start_program
{
	my ($kind) = @_;
	push @running, Kvd::Steady->of_kind($kind, $cluster, name => "$kind-$_", port => $front, rests => $RESTS{$kind},
		sentinels => $_ eq 'sentinel' ? \@ports : [])
		for $ENV{KVD_SOAK} ? qw(haproxy sentinel) : @{ $WAYS{$kind} // [] };
	return;
}

# Celery and RQ need several requests to take a job, and to finish it. If the connection is closed between them, Celery
# may drop or repeat the job, and RQ exits, also with Redis. So these two wait for a job when their node leaves.
sub let_workers_rest
{
	my @queues = grep { $_->{rests} } @running;
	drain(@queues);
	my $c = Kvd::Redis->new($cluster->wait_leader->port);
	my @everywhere = map { Kvd::Redis->new($_->port) } $cluster->running;
	wait_for_each('the workers rest', sub {
		my $name = $_[0]->name;
		return $c->call(qw(HLEN unacked)) == 0 if $name !~ /\Arq/;
		$_->call('AUTH', $name, $cluster->password($name)) for @everywhere;
		return grep { $_->call(qw(CLIENT LIST)) =~ / flags=b / } @everywhere;
	}, @queues);
	return;
}

sub start_nodes
{
	my (@nodes) = @_;
	$cluster->start_node($_, no_wait => 1) for @nodes;
	$_->wait_ready for @nodes;
	$cluster->wait_settled;
	return;
}

sub check_programs { my ($when) = @_; return check_running($when, @running) }

sub transfer_to
{
	my ($node) = @_;
	$cluster->administer(qw(cluster transfer), $node->name) if $cluster->wait_leader != $node;
	$cluster->wait_settled;
	return;
}

sub restart_each_node
{
	for my $node ($cluster->followers, $cluster->wait_leader) {
		let_workers_rest();
		$cluster->stop_node($node);
		start_nodes($node);
		check_programs('a restart of ' . $node->name);
	}
	return;
}

# The old node keeps running for a while. It closes its clients at some time until its stop, so the workers rest.
sub replace
{
	my ($old) = @_;
	my $kvctl = sub { $cluster->kvctl(@_) };
	$cluster->blank('n4');
	change_members($kvctl, qr/is a member already/, 'add', 'n4@' . $cluster->peer_address('n4'));
	$cluster->joined('n4');
	$cluster->wait_voters(qw(n1 n2 n3 n4));
	check_programs('a new node');
	let_workers_rest();
	change_members($kvctl, qr/no member has the name/, 'remove', $old->name);
	$cluster->left($old->name);
	my @all = @running;
	@running = grep { !$_->{rests} } @all;
	check_programs('a removed node');
	@running = @all;
	$cluster->stop_node($old);
	check_programs('its stop');
	return;
}

sub check_reports
{
	drain(grep { $_->{queue} } @running);
	for my $program (@running) {
		my ($name, @errors) = ($program->name, $program->said('error'));
		my @answers = ((grep { /$ANSWER/ || !/$CLOSED/ } @errors), grep {/$ANSWER/} split /\n/, $program->log);
		# Sidekiq adds a job with two writes. If a stop comes between them, a close would make it repeat the first.
		@answers = grep { !/ERR not done: the server closes/ } @answers if $name =~ /\Asidekiq/;
		is(join("\n", uniq @answers), '', "$name gets no error answer");
		is(join(' ', $program->jobs_not_done, $program->jobs_done_twice), '', '... and runs each job once')
			if $program->{queue};
		note sprintf '%s: %d calls have succeeded, and %d have failed', $name, scalar $program->said('ok'), 0 + @errors;
		note "    $_" for uniq @errors;
	}
	return;
}

# The node that leads now remains, in this role. Celery writes as soon as it has reconnected, and exits if that write is
# in doubt. So the resting workers continue only when the node knows that it has no leader.
sub lose_majority
{
	my ($role) = @_;
	my ($remaining, @others) = ($cluster->wait_leader, $cluster->followers);
	my @resting = grep { $_->{rests} } @running;
	transfer_to($others[1]) if $role eq 'follower';
	wait_for_calls(@running);
	let_workers_rest();
	$_->signal('STOP') for @resting;
	$cluster->stop_node($_) for @others;
	poll_until(sub { !$cluster->stats($remaining)->{'replication.leader_known'} }, PATIENCE_S, 'the loss');
	$_->signal('CONT') for @resting;
	sleep OUTAGE_S;
	start_nodes(@others);
	check_programs("a $role without a majority");
	return;
}

wait_for_channels($cluster->nodes);
start_program($_) for Kvd::Steady->kinds;
check_programs('the start');

restart_each_node();
my $former_leader = $cluster->wait_leader;
transfer_to(($cluster->followers)[0]);
check_programs('a transfer');
replace($former_leader);
check_reports();

$_->stop for grep { !$_->{queue} && !$_->{listens} } @running;
@running = grep { $_->{queue} || $_->{listens} } @running;
lose_majority($_) for qw(leader follower);

$_->stop for @running;
$balancer->stop;
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->running;
done_testing;
