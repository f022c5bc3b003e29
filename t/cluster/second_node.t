#!/usr/bin/perl
#
# second_node.t - the writers of a single node keep their connections when a second node is added.
#
# Why so: the WAL writer of a single node sends the answers. With slow syncs, some are due while the gate is closed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Test;

$ENV{KVD_TEST_PATHS} = 'busy';
my $cluster = Kvd::Cluster->new(nodes => 1, spare => 1, proxy => 0, steady => 1)->start;
my ($first, $second) = ($cluster->wait_leader, $cluster->blank('n2'));
my $log = test_dir() . '/writers';
$cluster->slow_disk($first, 50);
my $writers = start_command({ out => $log, err => $log }, kvd_bin('kvbench'), '-p', $first->port,
	qw(-c 20 --rate 150 -T 900 overwrite));
poll_until(sub { $cluster->stats($first)->{'path.delegate'} > 100 }, 120, 'answers by the WAL writer');

change_members(sub { $cluster->kvctl(@_) }, qr/already/, 'add', 'n2@' . $cluster->peer_address($second));
my $before = $cluster->stats($first)->{'write.operations'};
# A write that meets the closed gate may get NOT_LEADER, after which libkv repeats it.
my $ENDED = qr/closed|operations in/;
poll_until(sub { slurp($log) =~ $ENDED || $cluster->stats($first)->{'write.operations'} > $before + 100 }, 120,
	'further writes');
unlike(slurp($log), $ENDED, 'the writers continue');
kill 'KILL', $writers;
waitpid $writers, 0;

$cluster->slow_disk($first, 0);
poll_until(sub { $cluster->kvctl('cluster')->{out} =~ /^n2\tfollower\t/m }, 120, 'the second node to vote');
$cluster->stop($second);
isnt($first->client->put('k', 'v', deadline => 1000)->{status}, 'OK',
	'the first node no longer commits alone (rule G7)');
$cluster->cont($second);
done_testing;
