#!/usr/bin/perl
#
# join_given_up.t - a leader that slows writers for a member's copy still puts its clients first (rule C13).
#
# Why so: the volume really fills up, and the tables are a 64th of their usual size. The link stops the copy and stays
# open, as it does if the member hangs. The values are so large that no pause can hold the writers to the rate.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Mix;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, ROOM => (128 - 36) << 20, WRITERS => 4, ROUNDS => 25 };

Kvd::Volume->or_skip;
srand 1;

my $cluster = Kvd::Cluster->new(nodes => 1, spare => 1, all_links => 1, settings => {
	table_size => '1MB', memtable_flush_size => '1MB', disk_reserve => '36MB', wal_segment_size => '1MB',
	compression => 'none', wal_keep => 0, history_retention => 0, snapshot_retention => 0 });
my ($leader) = $cluster->nodes;
my $volume = Kvd::Volume->new($leader->dir, 128);
$cluster->start->wait_leader;
my @writers = map { Kvd::Redis->new($leader->port) } 1 .. WRITERS;
my $mix = Kvd::Mix->new('4kB', 0.7 * ROOM, patience => scaled_timeout(60));
# The log of all these writes does not fit on the volume, so the new node has to copy the tables.
$mix->load($writers[0]) && $mix->overwrite($writers[0], 0.6) or die "writes are refused\n";
$leader->kvctl(qw(checkpoint --compact --timeout 60s));

my $logged = $leader->log_size;
$cluster->proxy->set('n2>>n1', back_limit => 8 * MB);
my $new = $cluster->blank('n2');
change_members(sub { $cluster->kvctl(@_) }, qr/already/, 'add', 'n2@' . $cluster->peer_address($new));
$cluster->wait_for(sub { $cluster->proxy->counts('n2>>n1')->{back} >= 4 * MB }, 60, 'the copy to begin');
$cluster->stop($new);

my ($value, @refused) = join '', map { Kvd::Mix::value($_, 0, 20_000) } 1 .. 15;
for (1 .. ROUNDS) {
	$_->send_bytes(Kvd::Redis::encoded(SET => 'large', $value)) for @writers;
	push @refused, grep { !/\A\+OK/ } map { $_->answer } @writers;
}
like($leader->log($logged), qr/releases the log and tables/, 'the leader gives the copy up');
is_deeply(\@refused, [], '... and no write is refused') or diag $leader->log($logged);

$cluster->cont($new);
$cluster->proxy->set('n2>>n1', back_limit => 0);
$cluster->joined('n2');
$cluster->wait_voters(qw(n1 n2));
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
