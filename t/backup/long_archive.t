#!/usr/bin/perl
#
# long_archive.t - a running archive goes on while servers restart, move to other ports, and go away.
#
# Why so: an archive that stalls keeps running, so no service manager restarts it. Each case changes something, writes
# a key, and waits until a restore has that key.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Shards;

my $dir = test_dir();
my $writes = 0;

sub kvctl { my $node = shift; return run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '50s', @_) }

sub start_archive
{
	my ($node, $folder) = @_;
	return start_command({ err => "$dir/$folder.err", out => "$dir/$folder.out" },
		kvd_bin('kvctl'), '-D', $node->dir, qw(--timeout 2s archive), "$dir/$folder", qw(--every 200ms));
}

# Writes the key, and waits until the folder can restore a time after that.
sub is_archived
{
	my ($node, $folder, $key, $name) = @_;
	my $value = 'value' . ++$writes;
	poll_until(sub { kvctl($node, 'put', $key, $value)->{code} == 0 }, 60, 'the write');
	my $tried = time;
	my $r;
	# Each second is tried once: one that is close to a handover can never be restored.
	my $restores = sub {
		return 0 if time - 1 <= $tried;
		$tried = time - 1;
		return ($r = Kvd::Backup->new($folder)->restore('--time', "\@$tried"))->{code} == 0;
	};
	poll_until($restores, 60, "the archive: $name");
	if ($folder =~ m{/}) {
		open my $file, '>', $r->{node}->dir . '/kvd.apart' or die "kvd.apart: $!\n";
		close $file;
	}
	is(kvctl($r->{node}->start, 'get', $key)->{out}, $value, $name);
	$r->{node}->stop;
	return;
}

sub end_archive { my ($pid) = @_; kill 'TERM', $pid; waitpid $pid, 0; return }

say_why('a restart rewrites the key that -D logs in with');
my $single = Kvd::Test->new('single')->init(port => keep_port())->start;
kvctl($single, qw(user add boss --admin));
is(kvctl($single, qw(auth required))->{code}, 0, 'logins are required');
my $pid = start_archive($single, 'one');
is_archived($single, 'one', 'key', 'a single server');
$single->stop;
is_archived($single->start, 'one', 'key', '... and after its restart');
end_archive($pid);
$single->stop;

my $shards = Kvd::Shards->new(2)->start;
my ($home, $other) = $shards->nodes;
my ($home_key, $other_key) = map { $shards->key_of($_) } $shards->names;
$pid = start_archive($home, 'all');
is_archived($home, 'all/a', $home_key, 'two shards');
$home->stop;
is_archived($home->start, 'all/a', $home_key, '... and after a restart');

say_why('a shard is lost, and restored on another port');
$other->stop;
my $r = Kvd::Backup->new('all/b')->restore;
is($r->{code}, 0, 'the restore');
$other = $r->{node};
$other->append_conf(port => keep_port());
is_archived($other->start, 'all/b', $other_key, 'the archive follows it');

say_why('a shard that was restored with --apart has only some ranges, for good');
my $apart = Kvd::Backup->new('all/b')->restore('--apart')->{node}->start;
is(kvctl($apart, 'backup', "$dir/apart")->{code}, 0, 'its backup is complete');
$apart->stop;
$apart = Kvd::Backup->new('apart/b')->restore('--apart')->{node}->start;
is(kvctl($apart, 'get', $other_key)->{out}, "value$writes", '... and restores');
$apart->stop;

say_why('the folder of one shard is named by mistake');
for my $job ([ 'backup', "$dir/all/b" ], [ 'archive', "$dir/all/b/.", '--once' ]) {
	$r = kvctl($home, @$job);
	like("$r->{code} $r->{err}", qr/^2 .*is the folder of one shard/, "$job->[0] refuses it");
}
is(Kvd::Backup->new('all/b')->restore->{code}, 0, '... so it still restores');

say_why('the node that the archive was started with is removed');
poll_until(sub { kvctl($other, qw(shard remove a))->{out} =~ /is no longer a shard/ }, 60, 'the removal');
$home->stop;
is_archived($other, 'all/b', $home_key, 'the archive goes on without it');
end_archive($pid);
$other->stop;
done_testing();
