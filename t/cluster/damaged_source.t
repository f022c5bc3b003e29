#!/usr/bin/perl
#
# damaged_source.t - only another node's copy meets the damage in a table. That node still catches up.
#
use strict;
use warnings;
use Digest::SHA qw(sha512_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Damage;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { wal_keep_max => '1MB', history_max_size => '1MB' })->start;
my $bad = $cluster->wait_leader;
my ($late) = $cluster->followers;
$cluster->stop_node($late);
my ($first_log) = glob $bad->dir . '/wal/*.kvw';
$bad->client->put('filler', 'x' x 300_000) for 1 .. 20;
$bad->kvctl('checkpoint');
$bad->kvctl({ stdin => join '', map { "k$_\t" . sha512_hex($_) . "\n" } 1000 .. 9999 }, 'load');
$cluster->wait_settled;
poll_until(sub { !-e $first_log }, 60, 'the end of the old log');
$bad->kvctl('checkpoint');
$cluster->stop_node($bad); # its memory still has the old log
$cluster->start_node($bad);
$cluster->wait_for(sub { $cluster->kvctl(qw(cluster transfer), $bad->name); $cluster->wait_leader == $bad },
	60, 'the handover');
damage_largest_table($bad);
$cluster->start_node($late);
ok($cluster->wait_leader(not => [$bad]), 'the leader learns of its damage, and lets another node lead');
like($late->log, qr/was damaged on the other node/, '... because of the copy');
$cluster->wait_settled;
ok(poll_until(sub { $cluster->kvctl(qw(cluster repair), $bad->name)->{code} == 0 }, 60, 'the repair'),
	'it is repaired');
poll_until(sub { $bad->log =~ /all tables are copied/ }, 60, 'its new tables');
$cluster->wait_same;
done_testing;
