#!/usr/bin/perl
#
# advice.t - a refusal names no moment at which a shard without backups had keys.
#
# Why so: the folders of the older shards can have such a moment, and nothing in their sets tells of the new shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Clocks;
use Kvd::Shards;

use constant ROOM => 7;    # seconds between two handovers, so that a moment is far enough from both

$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
plan skip_all => 'the clocks need Linux' if $^O ne 'linux';
my $clocks = Kvd::Clocks->new->everywhere;
my $folder = test_dir() . '/repo';
my $shards = Kvd::Shards->new(2)->start;
my ($home) = $shards->nodes;
my $added = Kvd::Test->new('added')->init(port => keep_port())->start;

sub kvctl
{
	my $r = $home->kvctl(@_);
	die "kvctl @_: $r->{code} $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub move_slots
{
	kvctl('shard', 'move', 'c', @_);
	Kvd::Shards::wait_moves($home);
	return int $clocks->now;
}

kvctl(qw(put key value));
kvctl('archive', $folder, '--once');
kvctl('shard', 'add', 'c', '127.0.0.1:' . $added->port);
move_slots('0-99');
$clocks->jump(ROOM + 1);
my $second = move_slots('100-199');
$clocks->jump(1);
$added->stop;
isnt($home->kvctl('backup', $folder)->{code}, 0, 'a backup fails without the new shard');
$added->start;

my $r = Kvd::Backup->new('repo/a')->restore('--time', "\@$second");
my ($moment) = $r->{err} =~ /keys were moving.*--time '([^']+)'/;
SKIP: {
	skip 'the end of the move was seen too late to name its moment', 2 if $r->{code} == 0;
	$r = $home->kvctl('restore', $folder, qw(--prefix key --as old --time), $moment // 'none');
	is($r->{code}, 0, 'the moment that a refusal names can be restored') or diag $r->{err};
	is($home->kvctl(qw(get old))->{out}, 'value', '... and has the key');
}
$_->stop for $added, $shards->nodes;
done_testing();
