#!/usr/bin/perl
#
# large_write_full_disk.t - a member whose disk fills up in a large write recovers by itself (rules V9 and C18).
#
# Why so: the write takes 40 MB as log, and as much in tables. The small disk has room for only one of both.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Test;
use Kvd::Large;
use Kvd::Production;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Volume;

Kvd::Production->or_skip;
Kvd::Volume->or_skip;
plan skip_all => 'kvd was built without Lua' if !has_lua();

my $cluster = Kvd::Production->new(proxy => 0, election => 1500, steady => 1,
	settings => { disk_reserve => '16MB', compression => 'none', snapshot_retention => 0, history_max_size => '1MB',
		stuck_timeout => '10min' });
my ($n1, $n2, $n3) = $cluster->nodes;
my $volume = Kvd::Volume->new($n3->dir, 250);
$cluster->start;
my $writes = 0;

sub lead
{
	my ($node) = @_;
	$cluster->wait_for(sub {
		return 1 if $cluster->wait_leader == $node;
		$cluster->kvctl(qw(cluster transfer), $node->name);
		return 0;
	}, 60, $node->name . ' to lead');
	return;
}

sub write_large
{
	my ($before_each_try) = (@_, sub { });
	my $answer;
	my $redis = Kvd::Redis->new($cluster->wait_leader->port);
	$cluster->wait_for(sub { $before_each_try->(); ($answer = $redis->call(large_write(SPILLS))) !~ /OOM/ }, 60,
		sub {"the leader to take the write: $answer"});
	return is($answer, ++$writes, 'the leader takes the write');
}

# The leader refuses the write until it has heard that the follower has room again.
sub hold_once_taken
{
	my ($leader, $where) = @_;
	await_first_members($leader);
	my ($point, $client) = (Kvd::StopPoint->new($where => 'any'), Kvd::Redis->new($leader->port));
	my $send = sub { $client->send_bytes(Kvd::Redis::encoded(large_write(SPILLS))) };
	$send->();
	$cluster->wait_for(sub {
		return 1 if $point->is_held;
		return 0 if !IO::Select->new($client->socket)->can_read(0.1);
		my $answer = $client->answer;
		die "the write ends before $where: $answer" if $answer !~ /OOM/;
		$send->();
		return 0;
	}, 60, "the write to reach $where");
	return { point => $point, client => $client };
}

sub delete_filler
{
	$cluster->administer(qw(del --prefix filler:));
	# A compaction that comes at once keeps the values, because a node's snapshots end only at its next tick.
	for my $node (@_) {
		$cluster->wait_for(sub {
			$node->kvctl(qw(checkpoint --compact --timeout 60s));
			return !grep { ((-s $_) // 0) > 1_000_000 } glob $node->dir . '/values/*';
		}, 60, $node->name . ' to free the space');
	}
	return;
}

sub wait_recovered
{
	my ($what) = @_;
	$cluster->wait_for(sub { ($cluster->members || {})->{n3}{state} =~ /\A(?:streaming|up)\z/ }, 60,
		'n3 to be in step');
	$cluster->wait_settled;
	return like($cluster->comparison->{out}, qr/3 of 3 nodes hold the same/, $what);
}

sub discards { return scalar(() = $n3->log =~ /has discarded its data/g) }

for my $role ([ leader => $n3, 'chain_fits' ], [ follower => $n1, 'chain_end' ]) {
	my ($name, $leader, $point) = @$role;
	subtest "another program fills the disk of the $name" => sub {
		lead($leader);
		my $held = hold_once_taken($leader, $point);
		$cluster->wait_for(sub { -e $n3->dir . '/kvd.reserved' && !$cluster->stats($n3)->{'memtable.frozen'} }, 60,
			'its first tables');
		$volume->leave_free(0);
		$held->{point}->release;
		my $answer = $held->{client}->answer; # the leader may hand over first
		wait_recovered('it recovers');
		is(state_of(Kvd::Redis->new($n1->port)), ++$writes, 'all of the write is there') or diag("its answer: $answer");
		is(discards(), 0, '... and the node has kept its data');
		$volume->release;
		lead($n1);
		delete_filler($cluster->nodes);
	};
}

subtest 'a follower that was down, and is restarted while it waits for space' => sub {
	$cluster->stop_node($n3, 'fast');
	$volume->leave_free(int((66 - 250 * $volume->used) * 2**20)); # its own files count
	write_large();
	my $logged = $n3->log_size;
	my $point = Kvd::StopPoint->new(discard => 'any');
	$cluster->start_node($n3, no_wait => 1);
	# If the log takes the last byte, no flush fails, and the node goes straight on to discard its data.
	$cluster->wait_for(sub { $n3->log($logged) =~ /trying again.*No space/ || $point->is_held }, 60,
		'its disk to fill');
	my $was_held = $point->is_held;
	$cluster->kill9($n3);
	if ($was_held) {
		$point->release;
		$point = Kvd::StopPoint->new(discard => 'any');
	}
	$cluster->start_node($n3, no_wait => 1);
	$point->wait_held;
	$volume->leave_free(0); # discarding needs no free byte
	$point->release;
	$cluster->wait_for(\&discards, 60, 'its data to be discarded');
	$volume->resize(250 + 28); # the other program has also taken what the failed flush had freed
	wait_recovered('it recovers');
	is(discards(), 1, '... with the tables of the leader');
	delete_filler($cluster->nodes);
};

subtest 'a follower that is full already' => sub {
	write_large(sub { $volume->leave_free(10_000_000) }); # the node may still be freeing the space of the last write
	my $shown;
	$cluster->wait_for(sub { ($shown = $n1->kvctl('doctor')->{out}) =~ /n3 has too little disk space/ }, 60,
		sub {"the doctor to name the lack of space:\n$shown"});
	like($n1->kvctl('cluster')->{out}, qr/^n3\t.*has too little disk space/m, 'kvctl cluster says so, too');
	is(discards(), 1, 'it keeps its own, since discarding that would not help');
	delete_filler($n1, $n2);
	wait_recovered('it recovers once the keys are deleted');
};

$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
