#!/usr/bin/perl
#
# remote_shards.t - backups and the archive of several shards in a remote of rclone.
#
# Why so: each shard has a process of its own there, and a restore reads the folders of the other shards.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(make_path);
use Kvd::Test;
use Kvd::Backup;
use Kvd::ObjectStore;
use Kvd::Shards;

Kvd::ObjectStore::program('rclone') or plan skip_all => 'rclone is not installed: make test-deps';
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
Kvd::ObjectStore::isolate($dir);
Kvd::ObjectStore::add_remote('store', type => 'alias', remote => "$dir/store");
my $shards = Kvd::Shards->new(2)->start;
my ($home) = $shards->nodes;
my $remote = 'rclone:store:kvd';
make_path($ENV{TMPDIR} = "$dir/tmp");

sub kvctl
{
	my $r = $home->kvctl(@_);
	die "kvctl @_: $r->{code} $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub write_all
{
	my $text = join '', map {"k$_\t$_[0]\n"} 10 .. 49;
	spew("$dir/load", $text);
	kvctl('load', "$dir/load");
	return $text;
}

kvctl(qw(shard move b 0-8191));
Kvd::Shards::wait_moves($home);
write_all('first');
my ($id, $same) = kvctl('backup', $remote) =~ /^(\d{8}T\d{6}Z)/mg;
is($same, $id, 'both shards have a backup with one ID');
my $second = write_all('second');
kvctl('archive', $remote, '--once');
like(Kvd::Backup->at("$remote/a")->restore->{out}, qr/each of these shards with the same options: a b\n/, 'a set');
kvctl('restore', $remote, qw(--prefix k --as r:k));
is(join('', sort map {s/^r://r} split /^/, kvctl(qw(scan r: --format tsv))), $second, 'kvctl restore has all keys');
like($home->kvctl('export', "$dir/x.rdb", qw(--database 3))->{err}, qr/shards have only database 0/,
	'an export of another database is refused with the cause');

say_why('shard b is replaced: its folder has the backups of another cluster');
my $stranger = Kvd::Test->new('stranger')->init->start;
run_command('rm', '-r', "$dir/store/kvd/b");
$stranger->kvctl('backup', "$dir/store/kvd/b");
like($home->kvctl('backup', $remote)->{err}, qr/are now in "$remote\/b\+old1"/, 'they are set aside');
like(kvctl('backup', "$remote/b+old1", '--verify'), qr/every byte is as it was written/, '... whole');
kvctl('backup', $remote, qw(--expire 1ms));
is(scalar(() = glob "$dir/store/kvd/[ab]/backups/*"), 2, '--expire leaves one backup of each shard');
is(scalar(() = kvctl('backup', $remote, '--verify') =~ /every byte is as/g), 3, '--verify reads all folders');
is_deeply([ glob "$dir/tmp/* $dir/store/kvd/*/.lock*" ], [], 'no temporary file and no lock is left');

done_testing;
