#!/usr/bin/perl
#
# cluster.t - backups of several nodes, of several shards, and of a cluster with a secret.
#
# Why so: a backup comes from a follower, which may be behind, and still has all that was acknowledged before. When the
# leader goes, archive and backup go on. Shards have a folder each, and are restored where they were.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Cluster;
use Kvd::Shards;

seed();

say_why('three nodes with a secret');
my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1000,
	settings => { peer_secret_file => $secret })->start;
my $backups = Kvd::Backup->new('cluster');
my @uri = ('-u', $cluster->uri);
my $written = 0;

sub put { is($cluster->by_leader(sub { $_[0]->put('key-' . ++$written, $written) })->{status}, 'OK', "write $written") }

sub kvctl { return run_command(kvd_bin('kvctl'), @uri, '--timeout', '30s', @_) }

sub restored_is
{
	my ($what) = @_;
	my $r = $backups->restore;
	is($r->{code}, 0, "$what: restore") or diag $r->{err};
	my $new = $r->{node}->start;
	is($new->kvctl('count')->{out}, "$written\n", '... has every write');
	return $new;
}

put() for 1 .. 5;
$cluster->wait_voters(qw(n1 n2 n3)); # only a follower that is in step is copied from
like(kvctl('backup', $backups->dir)->{err}, qr/secret/, 'who does not know the secret gets nothing');
my $r = kvctl('backup', $backups->dir, '--secret-file', $secret);
is($r->{code}, 0, 'who knows it gets a backup') or diag $r->{err};
cmp_ok(scalar(grep { $_->client->stats->{"command.snapshot_open"} } $cluster->followers), '>', 0,
	'... from a follower');
my $new = restored_is('a follower');
like($new->kvctl('cluster')->{out}, qr/^\S+\tleader\t/, 'it is a cluster of one');
$new->stop;

say_why('backups keep to the node whose files the folder has');
$cluster->wait_settled;
$_->client->checkpoint for $cluster->nodes;
is(kvctl('backup', $backups->dir, '--secret-file', $secret)->{code}, 0, 'a backup with tables');
my @files = glob $backups->dir . '/files/*';
for my $name (qw(n1 n2 n3)) {
	change_members(\&kvctl, qr/leads already/, 'transfer', $name);
	$cluster->wait_settled;
	$cluster->wait_voters(qw(n1 n2 n3));
	is(kvctl('backup', $backups->dir, '--secret-file', $secret)->{code}, 0, "a backup while $name leads");
	is_deeply([ glob $backups->dir . '/files/*' ], \@files, '... copies no file again');
}

say_why('the leader goes, and others go on with the archive');
is(kvctl('archive', $backups->dir, '--once', '--secret-file', $secret)->{code}, 0, 'archive');
my $leader = $cluster->wait_leader;
$cluster->kill9($leader);
$cluster->wait_leader(not => [$leader]);
put() for 1 .. 3;
$r = kvctl('archive', $backups->dir, '--once', '--secret-file', $secret);
is($r->{code}, 0, 'archive without it') or diag $r->{err};
is($r->{err}, '', '... without a gap');
restored_is('after a failover')->stop;
$cluster->stop_node($_) for $cluster->running;

say_why('three shards: a folder each, restored one by one to where they were');
my $shards = Kvd::Shards->new(3)->start;
my $folder = test_dir() . '/shards';
my $first = $shards->node('a');
is($first->kvctl('put', "key-$_", $_)->{code}, 0, "put $_") for 1 .. 12;
for my $command ([ 'backup', $folder ], [ 'archive', $folder, '--once' ]) {
	$r = $first->kvctl(@$command);
	is($r->{code}, 0, $command->[0]) or diag $r->{err};
}
is_deeply([ map { m{([^/]+)\z} } sort glob "$folder/*" ], [ $shards->names ], 'a folder for each shard');
is(scalar(() = $first->kvctl('backup', $folder, '--list')->{out} =~ /^2/mg), 3, 'the list has all');
is($first->kvctl('backup', $folder, '--verify')->{code}, 0, 'all are whole');

say_why('some keys come back into running shards: those of all, and from the backups, not from the shards of now');
is($first->kvctl('put', "key-$_", 'new')->{code}, 0, "key-$_ is written anew") for 1 .. 6;
is($first->kvctl('del', '--prefix', 'key-1')->{code}, 0, 'others are deleted');
my $map = $first->kvctl('shard', '--format', 'csv')->{out} =~ s/,\d+,\d+$//mgr; # without sizes
$r = $first->kvctl('restore', $folder, '--prefix', 'key-', '--as', 'old-');
is($r->{code}, 0, 'beside them') or diag $r->{err};
is($r->{out}, "12\n", '... says how many');
is_deeply([ map { $first->kvctl('get', "old-$_")->{out} } 1 .. 12 ], [ 1 .. 12 ], '... as they were');
$r = $first->kvctl('restore', $folder, '--prefix', 'key-', '--replace');
is($r->{code}, 0, 'in their place') or diag $r->{err};
is_deeply([ map { $first->kvctl('get', "key-$_")->{out} } 1 .. 12 ], [ 1 .. 12 ], '... as they were');
is($first->kvctl('shard', '--format', 'csv')->{out} =~ s/,\d+,\d+$//mgr, $map, 'the copies had no part in the shards');
is($first->kvctl('del', '--prefix', 'old-')->{code}, 0, 'the others go');
my $alone = Kvd::Test->new('alone');
mkdir $alone->dir or die "mkdir: $!\n";
$alone->append_conf(%Kvd::Test::SMALL);
is(run_command(kvd_bin('kvd'), '-D', $alone->dir, '--restore', "$folder/b", '--apart')->{code}, 0, 'one shard alone');
my $own = $alone->start->kvctl('count')->{out};
ok($own > 0 && $own < 12, "... has its own keys: $own");
$alone->stop;
my @by_position = (kvd_bin('kvd'), '-D', test_dir() . '/by_position', '--restore', "$folder/b", '--apart', '--lsn');
my ($last) = run_command(@by_position, 1 << 50)->{err} =~ /to (\d+)\. --lsn takes a log position, .* use --time/;
ok($last, 'a version that is no position of a shard is refused with the reason');
is(run_command(@by_position, $last // 1)->{code}, 0, '... any other is restored');
for my $name ($shards->names) {
	my $node = $shards->node($name);
	$node->stop;
	rename $node->dir, $node->dir . '.lost' or die "rename: $!\n";
	mkdir $node->dir or die "mkdir: $!\n";
	spew($node->dir . '/kvd.conf', slurp($node->dir . '.lost/kvd.conf'));
	$r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', "$folder/$name");
	like($r->{out}, qr/\A(?!.*name a new folder).*one of several shards/s, 'the backup folder of a set continues');
	is($r->{code}, 0, "restore of shard $name") or diag $r->{err};
}
$_->start for $shards->nodes;
is($first->kvctl('count')->{out}, "12\n", 'every key is there');
is($first->kvctl('get', 'key-7')->{out}, '7', '... where it belongs');
is($first->kvctl('put', 'key-7', 'new')->{code}, 0, '... and can be written');
$_->stop for $shards->nodes;

say_why('a server that was alone becomes one of several shards: its archive goes on with all of them');
my ($home, @more) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(s1 s2 s3);
is($home->kvctl('put', 'key', 'value')->{code}, 0, 'a key');
$folder = test_dir() . '/grows';
my $has_backup = sub { my ($dir) = @_; return scalar(() = glob "$dir/backups/2*") };
my $archiver = start_command({ err => test_dir() . '/grows.err' }, kvd_bin('kvctl'), '-p', $home->port, 'archive',
	$folder, '--every', '100ms');
ok(poll_until(sub { $has_backup->($folder) }, 60, 'its first backup'), 'one server');
for my $name (qw(s2 s3)) {
	my $new = shift @more;
	is($home->kvctl('shard', 'add', $name, '127.0.0.1:' . $new->port)->{code}, 0, "$name comes");
	ok(poll_until(sub { $has_backup->("$folder/$name") }, 60, "a backup of $name"), '... and is archived');
}
kill 'TERM', $archiver;
waitpid $archiver, 0;
is(scalar(() = $home->kvctl('backup', $folder, '--list')->{out} =~ /^2/mg), 4, 'the list has all, and the first one');
$r = run_command(kvd_bin('kvd'), '-D', test_dir() . '/new', '--restore', $folder);
like($r->{err}, qr/a folder for each of several shards/, 'the one from before is not taken for the newest data');
done_testing();
