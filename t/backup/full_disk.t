#!/usr/bin/perl
#
# full_disk.t - disks that are full or read-only, under a backup and under a restore.
#
# Why so: the disk fills while the command is at work, with a different rest each time, so that each stage meets it.
# What it says has to name the cause, nothing half-made may be taken for whole, and the same command succeeds once there
# is room.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

seed();

# A mount of our own goes with our name space, however this ends.
if (!$ENV{KVD_TEST_UNSHARED}) {
	plan(skip_all => 'no name space with a mount of its own (unshare -rm mount -t tmpfs)')
		if system('unshare -rm sh -c "mount -t tmpfs none /mnt" >/dev/null 2>&1') != 0;
	$ENV{KVD_TEST_UNSHARED} = 1;
	exec 'unshare', '-rm', $^X, $0 or die "unshare: $!\n";
}

my $disk = test_dir() . '/disk';
mkdir $disk or die "mkdir: $!\n";

sub mount_disk
{
	my ($mb) = @_;
	system('mount', '-t', 'tmpfs', '-o', "size=${mb}m", 'none', $disk) == 0 or die "mount: $?\n";
	return;
}

sub unmount { system('umount', $disk) == 0 or die "umount: $?\n" }
sub remount { my ($how) = @_; system('mount', '-o', "remount,$how", $disk) == 0 or die "remount: $?\n" }

# What runs while the disk has room for so many KB, what it has written already among them, from the moment on at which
# there is such a file: it stands still while the disk is filled.
my $runs = 0;

sub filled
{
	my ($from, $room, @command) = @_;
	my $said = test_dir() . '/said.' . ++$runs;
	my $pid = start_command({ out => "$said.out", err => "$said.err" }, @command);
	poll_until(sub { return scalar grep { -e } glob $from }, 60, $from);
	kill 'STOP', $pid;
	my ($size) = `df --output=size -k $disk` =~ /(\d+)\s*\z/;
	open my $filler, '>', "$disk/filler" or die "filler: $!\n";
	syswrite $filler, "\0" x (1024 * ($size - $room)); # or as much as still fits
	close $filler;
	kill 'CONT', $pid;
	my $code = Kvd::Test::wait_for($pid, 60) // die "@command does not end; it said: " . slurp("$said.err");
	unlink "$disk/filler";
	return { code => $code, out => slurp("$said.out"), err => slurp("$said.err") };
}

my $node = Kvd::Test->new('main')->init(compression => 'none')->start;
my $c = $node->client;
$c->put("key-$_", join '', map { chr 32 + rand 90 } 1 .. 100_000) for 1 .. 60;
is($node->kvctl('checkpoint')->{code}, 0, 'tables with 6 MB');
$c->put("late-$_", 'x' x 10_000) for 1 .. 100;

say_why('a backup');
my $repo = "$disk/repo";
mount_disk(4);
my $r = $node->kvctl('backup', $repo);
is($r->{code}, 4, 'a disk that is too small');
like($r->{err}, qr/no room for this backup: \d+ MB are free, \d+ MB are needed/, '... is told first');
unmount();
mount_disk(24);
for my $room (0, 300, 3000) {
	$r = filled("$repo/incoming/*", $room, kvd_bin('kvctl'), '-p', $node->port, 'backup', $repo, '--rate',
		'8MB');
	is($r->{code}, 4, "a disk that has room for $room KB");
	like($r->{err}, qr/(?:No space left|no room).*free disk space there/, '... is the cause that it names');
	is_deeply([ glob "$repo/backups/2*" ], [], '... and there is no backup');
}
is($node->kvctl('backup', $repo)->{code}, 0, 'with room again');
is($node->kvctl('backup', $repo, '--verify')->{code}, 0, '... everything is whole');
remount('ro');
$r = $node->kvctl('backup', $repo);
like($r->{err}, qr/Read-only/, 'a disk that is read-only') or diag $r->{err};
my $good = test_dir() . '/repo';
run_command('cp', '-r', $repo, $good);
unmount();

say_why('a restore');
my $settings = "memtable_size = 32MB\nwal_segment_size = 1MB\ndisk_reserve = 16MB\n";
my @restore = (kvd_bin('kvd'), '-D', "$disk/new", '--restore', $good);

sub prepare { mount_disk($_[0]); mkdir "$disk/new" or die "mkdir: $!\n"; spew("$disk/new/kvd.conf", $settings); return }

prepare(5);
$r = run_command(@restore);
is($r->{code}, 1, 'a disk that is too small');
like($r->{err}, qr/does not fit here: \d+ MB are free, \d+ MB are needed/, '... is told at once');
unmount();
# The tables take 6 MB, their log 1, and the table that is made of the log 1.
for my $room (0, 3000, 7000, 7700, 11_000) {
	prepare(60);
	$r = filled("$disk/new/kvd.{restore,control}", $room, @restore); # It may have ended before the first look.
	if ($r->{code} != 0) {
		like($r->{err}, qr/space/i, "a disk that has room for $room KB is the cause that it names");
		like($r->{err}, qr/is incomplete.*run the same command again/, '... and it says what to do');
		unlike($r->{err}, qr/assert|PANIC/, '... and nothing else fails');
		isnt(run_command(kvd_bin('kvd'), '-D', "$disk/new", '-p', 0)->{code}, 0, '... no server starts there');
		$r = run_command(@restore);
	}
	is($r->{code}, 0, "with room again, after $room KB") or diag $r->{err};
	is(run_command(kvd_bin('kvd'), '-D', "$disk/new", '--check')->{code}, 0, '... everything is whole');
	unmount();
}
prepare(60);
remount('ro');
$r = run_command(@restore);
like($r->{err}, qr/cannot write "[^"]+": Read-only/, 'a disk that is read-only');
is($r->{out}, '', '... is told before the backup is read');
unmount();
$c->close;
is($node->stop, 0, 'the server ends well');
done_testing();
