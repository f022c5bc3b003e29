#!/usr/bin/perl
#
# cold_apply.t - followers overlap the disk reads of apply, and writers wait for them if that is not enough.

use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(max);
use Test::More;
use Kvd::Cluster;
use Kvd::Disk;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant COUNTERS => 3000;

Kvd::Disk->or_skip;
my $cluster = Kvd::Cluster->new(proxy => 0, spare => 1, steady => 1, election => 30_000,
	settings => { hash_check_interval => 0, wal_keep_max => '1MB', history_max_size => '1MB' });
$_->{disk} = Kvd::Disk->new for $cluster->nodes;
my $leader = $cluster->start->wait_leader;
my @followers = $cluster->followers;
my $redis = Kvd::Redis->new($leader->port);

$redis->call('SET', 'filler', 'v' x 1_000_000) for 1 .. 70; # so a new node gets tables

# Each counter has a block of its own.
for my $from (map { 100 * $_ } 0 .. COUNTERS / 100 - 1) {
	$redis->call('MSET', map { my $key = sprintf 'n%04d', $_; ($key, 1, map { ("$key:$_", 'v' x 1000) } 1 .. 4) }
		$from .. $from + 99);
}
$cluster->wait_settled;
$_->client->checkpoint for $cluster->nodes;

my $used = 0;

sub increment
{
	my ($n) = @_;
	my @answers = $redis->ask(map { [ 'INCR', sprintf 'n%04d', $used++ * 7 % COUNTERS ] } 1 .. $n);
	die "INCR: @answers\n" if grep { $_ ne ":2\r\n" } @answers;
	return;
}

sub applied { my ($node) = @_; return $cluster->stats($node)->{'log.applied'} }

my $cost = $followers[0]{disk}->cost(sub { increment(200); $cluster->wait_settled });
ok($cost->{reads} >= 200 && $cost->{waits} <= 40, "a follower has $cost->{reads} reads in $cost->{waits} waits");

say_why('both followers need 0.2 s for a round, and the leader needs no time');
$_->{disk}->set(read_us => 10_000, depth => 1) for @followers;
my @ends;
for (1 .. 24) {
	increment(20);
	push @ends, applied($leader);
	select undef, undef, undef, 0.05; # bounds the rounds that fit into the lag that is allowed
}
my $reached = max(map { applied($_) } @followers);
cmp_ok(scalar(grep { $_ > $reached } @ends), '<=', 8, 'the writer is only a few rounds ahead of them');
$_->{disk}->set(read_us => 0) for @followers;
$cluster->wait_settled;

say_why('one follower needs minutes for what is written');
my ($slow) = @followers;
$slow->{disk}->forget->set(read_us => 100_000);
increment(100) for 1 .. 20;
cmp_ok(applied($slow), '<', applied($leader), 'the writer has not waited for it');
$leader->kvctl(qw(--timeout 2s cluster transfer), $slow->name);
poll_until(sub { $slow->log =~ /behind in applying the log: letting another node lead/ }, 60, 'it to hand the lead on');
is($cluster->by_leader(sub { $_[0]->incr('n0000', 0, deadline => 500) })->{status}, 'OK', 'another node serves');
cmp_ok(applied($slow), '<', applied($cluster->wait_leader), '... while the slow one is still applying');

say_why('a new node has the whole log, but needs long to apply it');
$slow->{disk}->set(read_us => 0);
$cluster->wait_settled;
my $new = $cluster->node('n4');
$new->{disk} = Kvd::Disk->new(read_us => 20_000, depth => 1, cache_bytes => 1 << 20);
$cluster->blank('n4');
change_members(sub { $cluster->kvctl(@_) }, qr/already/, 'add', 'n4@' . $cluster->peer_address($new));
my $end = applied($cluster->wait_leader);
poll_until(sub { (($cluster->stats($new) // {})->{'log.durable'} // 0) >= $end }, 60, 'it to have the log');
my $reads = $new->{disk}->counters->{reads};
poll_until(sub { $new->{disk}->counters->{reads} > $reads }, 60, 'it to read');
$cluster->kvctl(qw(--timeout 2s cluster promote n4));
like($cluster->kvctl('cluster')->{out}, qr/^n4\s+learner/m, 'it is not promoted');
$new->{disk}->set(read_us => 0);
$cluster->joined('n4');
$cluster->wait_voters(qw(n1 n2 n3 n4));
$cluster->kill9($_) for $cluster->running;

done_testing;
