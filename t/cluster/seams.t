#!/usr/bin/perl
#
# seams.t - the consensus worker stores the vote that Raft has cast, and tells Raft only of synced log (rules L2, L8).
#
# Why so: the simulator runs Raft's core alone, but these rules also depend on the lines between the core and the disk.
# The syncs are held until the suite releases them, so a slow machine cannot fail it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Cluster;
use Kvd::Preload;
use Kvd::Redis;
use Kvd::Test;

use constant HELD_S => 1; # several heartbeats, at each of which a node reports its log

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { stuck_timeout => '600s' });
my @preload = preload('volatile_log');
sub disk_of { my ($node) = @_; return $node->dir . '.disk' }
for my $node ($cluster->nodes) {
	mkdir disk_of($node) or die 'cannot make ' . disk_of($node) . ": $!\n";
	$cluster->start_node($node, no_wait => 1, under => [ @preload, 'KVD_TEST_VOLATILE_LOG=' . disk_of($node) ]);
}
$_->wait_ready for $cluster->nodes;
$cluster->wait_settled;
my ($leader, @followers) = ($cluster->leader, $cluster->followers);

# doc/dev/formats-vote.md has the offsets.
my $vote = join ' ', $cluster->term($leader), unpack 'x44 Q<', slurp($leader->dir . '/vote.0');
for my $file (qw(vote.0 vote.1)) {
	my @voters = grep { $vote eq join ' ', unpack 'x24 Q< Q<', slurp($_->dir . "/$file") } $cluster->nodes;
	cmp_ok(scalar @voters, '>=', 2, "a majority has its vote for the leader in $file");
}

sub write_while_stalled
{
	my ($key, @stalled) = @_;
	my $writer = Kvd::Redis->new($leader->port);
	$writer->call(SET => $key, 'old');
	$cluster->wait_settled;
	for my $node (@stalled) {
		poll_until(sub { my $s = $cluster->stats($node); $s->{'log.durable'} == $s->{'log.inserted'} }, 60, 'a sync');
		unlink disk_of($node) . '/stalled';
	}
	spew(disk_of($_) . '/stall', '') for @stalled;
	$writer->send_bytes(Kvd::Redis::encoded(SET => $key, 'new'));
	poll_until(sub { !grep { !-e disk_of($_) . '/stalled' } @stalled }, 60, 'the syncs to begin');
	sleep HELD_S;
	my $values = sub { join ' ', map { $_->client->get($key, read => 'local')->{value} } $cluster->nodes };
	is($values->(), 'old old old', "no node commits a write that only $key has synced");
	my $answer = IO::Select->new($writer->socket)->can_read(0) ? $writer->answer : '';
	isnt($answer, "+OK\r\n", '... and it is not acknowledged');
	unlink map { disk_of($_) . '/stall' } @stalled;
	return ok(poll_until(sub { $values->() eq 'new new new' }, 60, 'the write'), '... until the other syncs end');
}

write_while_stalled('the leader', @followers);
write_while_stalled('one follower', $leader, $followers[0]);
$cluster->no_crashes;
done_testing;
