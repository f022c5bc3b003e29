#!/usr/bin/perl
#
# last_writes.t - a stopped archive has the newest writes, and a backup through rclone to a local disk is synced.
#
# Why so: the archive's next round is an hour away, so only the last round can have copied the keys.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Cwd qw(realpath);
use Kvd::Shards;
use Kvd::Test;

my $dir = realpath(test_dir());

sub stop_after_write
{
	my ($node, $folder, $key) = @_;
	my $pid = start_command({}, kvd_bin('kvctl'), '-p', $node->port, 'archive', $folder, qw(--every 1h));
	poll_until(sub { $node->client->stats('backup.')->{'backup.archived_ms'} }, 120, 'the first round');
	poll_until(sub { () = glob "$folder/b/sets/*" }, 120, 'the first set') if -d "$folder/b";
	$node->kvctl('put', $key, 'last');
	kill 'TERM', $pid;
	waitpid $pid, 0;
	return is($?, 15, 'the archive ends by the signal');
}

sub restored_value
{
	my ($name, $folder, $key, @options) = @_;
	my $copy = Kvd::Test->new($name);
	my $r = run_command(kvd_bin('kvd'), '-D', $copy->dir, '--restore', $folder, @options);
	return $r->{err} if $r->{code} != 0;
	$copy->append_conf(%Kvd::Test::SMALL);
	return $copy->start->client->get($key)->{value};
}

my $node = Kvd::Test->new('main')->init->start;
stop_after_write($node, "$dir/srv/backups/one", 'k');
is(restored_value('one', "$dir/srv/backups/one", 'k'), 'last', '... with the last write');

my $shards = Kvd::Shards->new(2)->start;
my $key = $shards->key_of('b');
stop_after_write(($shards->nodes)[1], "$dir/mnt/backups/two", $key);
is(restored_value('two', "$dir/mnt/backups/two/b", $key, '--apart'), 'last', '... also of a shard');

SKIP: {
	skip 'rclone or strace is missing', 2 if run_command('sh', '-c', 'command -v rclone && strace true')->{code} != 0;
	local @ENV{qw(RCLONE_CONFIG RCLONE_CONFIG_DISK_TYPE RCLONE_CONFIG_DISK_REMOTE)} =
		('/dev/null', 'alias', "$dir/disk");
	$node->kvctl('checkpoint');
	run_command(qw(strace -y -e trace=fsync -o), "$dir/calls", kvd_bin('kvctl'), '-p', $node->port,
		qw(backup rclone:disk:kvd));
	my %synced = map { $_ => 1 } slurp("$dir/calls") =~ /<(.*)>\) += 0/g;
	my @made = glob "$dir/disk/kvd/{files,files/*,backups,backups/*,backups/*/*}";
	ok(scalar(grep {/BACKUP\z/} @made), 'a backup through rclone');
	is_deeply([ grep { !$synced{$_} } "$dir/disk", @made ], [], '... has synced its files and folders');
}
done_testing;
