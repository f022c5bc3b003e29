#!/usr/bin/perl
#
# standby_room.t - a standby without room for the leader's tables keeps its data until an operator decides (rule C18).
#
# Why so: its disk is a small file system that really fills up. A copy of its directory shows that it could take over.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, DATA_MB => 20, KEYS_PER_MB => 16 };

Kvd::Volume->or_skip;
my $cluster = Kvd::Cluster->new(proxy => 0, election => 1000, steady => 1, settings => { history_max_size => '1MB',
	compression => 'none', table_size => '2MB', memtable_flush_size => '2MB', snapshot_retention => 0,
	disk_reserve => '4MB', wal_keep_max => '1MB' });
my ($n1, $n2, $standby) = $cluster->nodes;
my $volume = Kvd::Volume->new($standby->dir, 32);

sub put_mb
{
	my ($at) = @_;
	my @sets = map { [ SET => "key$at:$_", 'v' x (MB / KEYS_PER_MB) ] } 1 .. KEYS_PER_MB;
	my @refused = grep { $_ ne "+OK\r\n" } Kvd::Redis->new($cluster->wait_leader->port)->ask(@sets);
	die "a write is refused: $refused[0]" if @refused;
	return $cluster->wait_settled;
}

sub output { my ($command) = @_; return $cluster->kvctl(qw(--format table), $command)->{out} }

# Waits until the standby has ended another attempt to copy, or has discarded its data. Returns true if it has kept it.
sub keeps_data
{
	my $logged = $standby->log_size;
	$cluster->wait_for(sub { $standby->log($logged) =~ /do not fit/ || $standby->log =~ /discard it\b/ }, 60,
		'an attempt to end');
	return $standby->log !~ /discard it\b/;
}

$cluster->start;
$cluster->wait_for(sub { $cluster->kvctl(qw(cluster transfer n1)); $cluster->wait_leader == $n1 }, 60, 'n1 to lead');
put_mb($_) for 1 .. DATA_MB;
$cluster->wait_for(sub { $cluster->kvctl(qw(cluster demote n3))->{code} == 0 }, 60, 'n3 to become a standby');
$cluster->wait_settled;
$cluster->stop_node($standby, 'fast');
put_mb(DATA_MB + $_) for 1 .. 3;
for my $voter ($n1, $n2) {
	$voter->kvctl(qw(checkpoint --timeout 60s));
	$cluster->stop_node($voter, 'fast');
}
$cluster->start_node($_, no_wait => 1) for $n1, $n2, $standby;
$cluster->wait_leader(of => [ $n1, $n2 ]);

ok(keeps_data() && keeps_data(), 'a standby keeps its data, although two other nodes are healthy');
like($standby->log, qr/is a spare copy, and keeps its old data.*kvctl cluster repair/, 'its log says what to do');
like(output($_), qr/n3 .*lacks the disk space.*kvctl cluster repair/, "... so does kvctl $_") for qw(cluster doctor);
like($cluster->kvctl(qw(cluster repair n3 --dry-run))->{out}, qr/would tell n3 to discard its data/, 'a dry run');
ok(keeps_data(), '... changes nothing');

$cluster->stop_node($standby, 'fast');
my $heir = Kvd::Test->new('heir');
is(run_command('cp', '-a', $standby->dir, $heir->dir)->{err}, '', 'its directory is copied');
is(run_command(kvd_bin('kvd'), '-D', $heir->dir, qw(--recover-alone --yes))->{code}, 0, 'that copy can take over');
$heir->start(args => [qw(-c peer_port=0)]);
is(Kvd::Redis->new($heir->port)->call('DBSIZE'), DATA_MB * KEYS_PER_MB, '... with the data that it had');
$heir->stop;

$cluster->start_node($standby, no_wait => 1);
$cluster->wait_for(sub { output('cluster') =~ /n3 .*kvctl cluster repair/ }, 60, 'it to report its lack of room again');
like($cluster->kvctl(qw(cluster repair n3))->{out}, qr/told n3 to discard its data/, 'the operator decides');
$cluster->wait_for(sub { $standby->log =~ /has discarded its data/ }, 60, 'it to discard its data');
$cluster->wait_for(sub { ($cluster->stats($standby) // return 0)->{'replication.recovering'} eq '0' }, 60,
	'it to catch up');
$cluster->wait_settled;
like($cluster->comparison->{out}, qr/3 of 3 nodes hold the same/, 'it has the same contents then');
$cluster->no_crashes;

done_testing;
