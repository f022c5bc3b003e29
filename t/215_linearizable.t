#!/usr/bin/perl
#
# 215_linearizable.t - histories of concurrent clients under faults of all kinds: none is illegal, no
# acknowledged write is missing, all nodes hold the same in the end.
#
# Why so: each schedule of faults finds other mistakes, and mixtures find those that no single one does.
# Every schedule runs on one cluster that goes on living, so that what one leaves behind meets the next.
# Keys are few, so that clients meet; reads go to all nodes (libkv follows to the leader, whichever node it
# asked first, or that node passes them on: every other history). 10 histories of 4,500 operations in check; KVD_SOAK=1
# makes it 200 of 20,000.
#
# Behind each ten of them clients go by doc/dev/protocol.md alone (Kvd::Stamped), and the leader's backends, which serve
# them and the followers, stand still until somebody gives up. What was answered "not done" then must not be done later.
#
# Two watchers follow all of it: one the histories, and one the journal. They must see each acknowledged write once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Time::HiRes qw(time sleep);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Stamped;
use Kvd::Watcher;

use constant {
	HISTORIES => $ENV{KVD_HISTORIES} || ($ENV{KVD_SOAK} ? 200 : 10),
	OPERATIONS => $ENV{KVD_SOAK} ? 20_000 : 4_500,
	CLIENTS => 10,
	KEYS => 5,
	RATE => 2500,            # a history lasts longer than its faults
	MIX => 'get=4,lget=1,put=3,delete=1,cas=1,casv=1,incr=1',
	PATIENT => 'timeout=10s',
	IMPATIENT => 'timeout=150ms',
	ONCE => 'timeout=3s&retry=no',
	ELECTION_MS => 300,
	STANDSTILLS => $ENV{KVD_SOAK} ? 20 : 2,
};

my $seed = seed();
my $cluster = Kvd::Cluster->new(nodes => 3, election => ELECTION_MS)->start;
$cluster->wait_leader;
my %watcher = map { $_ => Kvd::Watcher->start($_, $cluster->uri(PATIENT), '--prefix', $_) } qw(h journal);
my $journal = $cluster->journal('journal', writers => 2, rate => 200);
$journal->wait_progress;

sub nap { my ($least, $more) = @_; sleep $least + rand($more || 0); return }

sub any { return (sort { rand() <=> 0.5 } $cluster->nodes)[0] }

sub leader_or_any { return $cluster->leader || any() }

sub killed
{
	my ($node) = @_;
	$cluster->kill9($node);
	nap(0, 0.5);
	$cluster->start_node($node);
	return;
}

sub paused
{
	my ($node) = @_;
	$cluster->stop($node);
	nap(0.2, 0.8);
	$cluster->cont($node);
	return;
}

# Name, one step, options of the clients (PATIENT); steps are repeated until the history is done. Impatient
# clients turn to another node while others stay, so that an old leader and a new one are asked at the same
# time. Clients that do not send writes again leave many in doubt.
my @schedules = (
	[ 'leaders killed' => sub { killed(leader_or_any()); nap(0.3, 0.4) } ],
	[ 'leaders killed, nothing sent again' => sub { killed(leader_or_any()); nap(0.2, 0.3) }, ONCE ],
	[ 'anyone killed' => sub { killed(any()); nap(0.2, 0.3) } ],
	[ 'leaders paused' => sub { paused(leader_or_any()); nap(0.2, 0.3) }, IMPATIENT ],
	[ 'leaders cut off' => sub { $cluster->isolate(leader_or_any()); nap(0.5, 0.6); $cluster->heal; nap(0.2, 0.2) },
		IMPATIENT ],
	[ 'one way' => sub {
			my ($leader, $other) = (leader_or_any(), any());
			$cluster->one_way(rand() < 0.5 ? ($leader, $other) : ($other, $leader));
			nap(0.3, 0.4);
			$cluster->heal if rand() < 0.5;
		}, ONCE ],
	[ 'bridges' => sub { $cluster->heal; $cluster->bridge(any()); nap(0.4, 0.6) } ],
	[ 'slow links' => sub {
			my @links = $cluster->proxy->links;
			$cluster->proxy->set($links[ rand @links ], delay => int rand 30);
			$cluster->proxy->cut($links[ rand @links ]) if rand() < 0.3;
			nap(0.05, 0.2);
		} ],
	[ 'processes killed' => sub {
			my $node = any();
			$_->kill9('notifier') for $cluster->nodes;
			$node->kill9((qw(consensus walwriter backend replay))[ rand 4 ]);
			$cluster->wait_for(sub { $cluster->stats($node) }, 30, 'the node to be ready again');
			nap(0.1, 0.4);
		} ],
	[ 'all of it' => sub {
			my $what = int rand 8;
			$cluster->heal if $what == 0 || $what > 5;
			$cluster->isolate(any()) if $what == 1;
			$cluster->one_way(any(), any()) if $what == 2;
			paused(any()) if $what == 3;
			killed(any()) if $what == 4;
			killed(leader_or_any()) if $what == 5;
			nap(0.1, 0.4);
		} ],
);

my ($operations, $unknown, @histories) = (0, 0);

# Do followers pass requests on?
sub forwarding
{
	my ($value) = @_;
	$cluster->wait_for(sub {
		return !grep { (eval { $_->client->config(set => "follower_requests=$value")->{rows}[0][1] } // '') ne $value }
			$cluster->nodes;
	}, 60, "follower_requests = $value");
	return;
}

# A follower waits for the deadline and a second more before it says that nothing came.
sub stamped_history
{
	my ($name) = @_;
	forwarding('forward');
	my $clients = Kvd::Stamped->start($cluster, $name, clients => CLIENTS);
	for (1 .. STANDSTILLS) {
		$clients->wait_for('ok');
		my @served = @{ $cluster->wait_leader->children->{backend} || [] };
		kill 'STOP', @served;
		$clients->wait_for('unknown|fail', 1);
		kill 'CONT', @served;
	}
	$clients->wait_for('ok');
	my $r = $clients->finish;
	$operations += $r->{operations};
	$unknown += $r->{unknown};
	$clients->check_history("$name, leaders' backends stopped: $r->{operations} operations, $r->{unknown} in doubt, "
		. 'linearizable');
	return;
}

for my $i (0 .. HISTORIES - 1) {
	forwarding(($i + int $i / @schedules) % 2 ? 'forward' : 'redirect');
	my ($name, $step, $options) = @{ $schedules[ $i % @schedules ] };
	my $history = $cluster->record("h$i", '-c', CLIENTS, '-k', KEYS, '-n', OPERATIONS, '-r', RATE, '-s', $seed + $i,
		'-m', MIX, { uri => $options || PATIENT });
	my $steps = 0;
	while (!defined $history->ended) {
		$step->();
		$steps++;
	}
	$cluster->heal;
	my $r = $history->finish(wait => 1);
	$operations += $r->{operations};
	$unknown += $r->{unknown};
	$history->check_history("$name ($steps steps): $r->{operations} operations, $r->{unknown} in doubt, linearizable");
	$cluster->wait_leader;
	push @histories, $history;
	$watcher{journal}->check_at_cursor($name) if $i % 5 == 2;
	stamped_history("s$i") if $i % @schedules == $#schedules;
}
$journal->wait_progress;
$journal->finish;
$journal->verify;
$watcher{h}->check('at the end', @histories);
$watcher{journal}->check('at the end', $journal);
$_->stop for values %watcher;
$cluster->wait_same;
note "$operations operations, $unknown of them in doubt";
cmp_ok($operations, '>=', HISTORIES * OPERATIONS, 'as many operations as there should be');
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
