#!/usr/bin/perl
#
# disk_account.t - the claims on the disks of three nodes with TLS, whose volumes are three quarters full.
#
# Why so: the volumes really fill up, and the tables are a 64th of their usual size. What happens beside writers that
# run freely depends on the speed of the machine. So those cases need KVD_SOAK=1, and a simulated disk tries them
# otherwise (src/test/unit/storage/test_simulated_disk.c).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Mix;
use Kvd::Production;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, ROOM => (128 - 36) << 20, RECALL_S => 10 };

Kvd::Production->or_skip;
Kvd::Volume->or_skip;
srand 1;

my $cluster = Kvd::Production->new(spare => 1, all_links => 1, election => 3000, steady => 1, settings => {
	table_size => '1MB', memtable_flush_size => '1MB', disk_reserve => '36MB', compression => 'none', wal_keep => 0,
	history_max_size => '4MB', wal_keep_max => '64MB' });
my %volume = map { $_->name => Kvd::Volume->new($_->dir, 256) } $cluster->nodes;
$cluster->start;
my ($leader, $follower, $other) = ($cluster->wait_leader, $cluster->followers);
my $redis = Kvd::Redis->new($leader->port);
my $mix = Kvd::Mix->new('4kB', 0.75 * ROOM, patience => scaled_timeout(60));
$mix->load($redis) or die "writes are refused\n";
$cluster->wait_settled;
compact_all();

sub figure { return $cluster->stats($leader)->{ $_[0] } }
sub compact_all { $_->kvctl({ timeout => 120 }, qw(checkpoint --compact --timeout 100s)) for $cluster->running; return }

subtest 'a member that returns' => sub {
	$cluster->stop_node($other, 'fast');
	$redis->ask(([ SET => missed => 'x' x 100_000 ]) x 30);
	compact_all();
	# After a restart no node has that log in memory, so the member has to fetch it over the links that are held below.
	$cluster->stop_node($_, 'fast') for $leader, $follower;
	$cluster->start_node($_, no_wait => 1) for $leader, $follower;
	($leader, $follower) = ($follower, $leader) if $cluster->wait_leader != $leader;
	$redis = Kvd::Redis->new($leader->port);
	poll_until(sub { figure('space.keeps.absent') > MB }, 60, 'log to be kept for it');

	my $unreported = Kvd::StopPoint->new('health-report', 'any');
	my @links = map { $other->name . '>>' . $_->name } $leader, $follower;
	$cluster->proxy->set(\@links, hold => 'back');
	$cluster->start_node($other, no_wait => 1);
	my $name = $other->name;
	poll_until(sub { $leader->kvctl('cluster')->{out} =~ /^$name\t(?!.*\bdown\b)/m }, 60, 'the leader to hear it');
	sleep 1; # nothing shows when the plan has taken that in
	cmp_ok(figure('space.keeps.absent'), '>', MB, 'its log stays before its first report');
	$unreported->release;
	$cluster->proxy->set(\@links, hold => '-');
	$cluster->wait_settled;
	unlike($other->log, qr/fetching its tables/, '... and it needs no tables');
};

$_->resize(128) for values %volume;

subtest 'history on a tight disk' => sub {
	my ($forwarded, $link) = (Kvd::Redis->new($follower->port), $follower->name . '>>' . $leader->name);
	compact_all();
	my $keep_tight = sub { $volume{ $leader->name }->leave_free(44 * MB); return 1 };
	poll_until(sub { $keep_tight->() && figure('space.tight') }, 60, 'a tight disk');
	is($forwarded->call(qw(INCR n)), 1, 'a follower forwards a write');

	my $began = Kvd::Test::now();
	$cluster->proxy->set($link, hold => 'back');
	$forwarded->send_bytes(Kvd::Redis::encoded(qw(INCR n)));
	poll_until(sub { $redis->call(qw(GET n)) == 2 }, 60, 'the write');
	$redis->ask(([ SET => busy => 'x' x 100_000 ]) x 15);
	my $end = figure('log.applied');
	poll_until(sub { $keep_tight->() && figure('snapshot.floor') >= $end }, 60, 'the snapshots to be given up');
	$keep_tight->() && select undef, undef, undef, 0.1 for 1 .. 10; # history follows them
	$cluster->proxy->cut($link);
	$cluster->proxy->set($link, hold => '-');
	my $answer = $forwarded->answer;
	$volume{ $leader->name }->release;
	SKIP: {
		skip 'this machine is too slow', 1 if $answer =~ /\A-/ && Kvd::Test::now() > $began + RECALL_S - 2;
		is($answer, ":2\r\n", 'its lost answer is found behind more than a log file of other writes');
	}
};

subtest 'a backup under heavy writes' => sub {
	plan skip_all => 'it needs KVD_SOAK=1' if !$ENV{KVD_SOAK};
	$mix->overwrite($redis, 0.3) or die "writes are refused\n";
	my ($folder, $logged, $refused, $given) = (test_dir() . '/backups', $leader->log_size, $mix->refused, $mix->given);
	my $pid = start_command({ out => "$folder.out", err => "$folder.err" }, $cluster->under_administrator,
		kvd_bin('kvctl'), '-p', $leader->port, 'backup', $folder, qw(--rate 5MB));
	my $code;
	$mix->overwrite($redis, 0.002) or die "writes are refused\n" until defined($code = Kvd::Test::wait_for($pid, 0));
	note sprintf "%d MB were written meanwhile\n%s", ($mix->given - $given) / MB, slurp("$folder.err");
	is($code, 0, 'it ends');
	like($leader->log($logged), qr/slows fast writers until a backup has ended/, '... because the writers are slowed');
	is($mix->refused, $refused, '... and none is refused');
	is($leader->kvctl('backup', $folder, '--verify')->{code}, 0, '... and it is whole');
};

subtest 'a new member on a very slow link' => sub {
	plan skip_all => 'it needs KVD_SOAK=1' if !$ENV{KVD_SOAK};
	compact_all();
	my ($logged, $refused) = ($leader->log_size, $mix->refused);
	$cluster->proxy->set([ map { 'n4>>' . $_->name } $cluster->running ], rate => 100_000);
	my $new = $cluster->blank('n4');
	change_members(sub { $cluster->kvctl(@_) }, qr/already/, 'add', 'n4@' . $cluster->peer_address($new));
	my $write = sub { $mix->overwrite($redis, 0.002) or die "writes are refused\n" };
	poll_until(sub { $write->(); $leader->log($logged) =~ /releases the log and tables/ }, 180, 'the copy to give way');
	like($leader->log($logged), qr/copies so slowly that .* would hold the writers at \d+ kB/, 'the leader says why');
	my ($given, $until) = ($mix->given, Kvd::Test::now() + 20);
	$write->() while Kvd::Test::now() < $until;
	note sprintf '%d kB a second afterwards', ($mix->given - $given) / 20_000;
	is($mix->refused, $refused, 'no write is refused');
	$cluster->proxy->set([ map { 'n4>>' . $_->name } $leader, $follower, $other ], rate => 0);
	$cluster->joined('n4');
};

$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
