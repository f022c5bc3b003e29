#!/usr/bin/perl
#
# least_right.t - a user with only --backup makes complete backups of a cluster and of shards that have a secret.
#
# Why so: whoever has the secret may do everything, so a backup must not need it. The follower that is copied from is
# cut off first: only if kvctl learns the leader's position does it wait for the newest write.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(WNOHANG);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Cluster;
use Kvd::Shards;

$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
my $dir = test_dir();
my $secret = "$dir/secret";
run_command(kvd_bin('kvd'), '--make-secret', $secret);

sub admin { my $node = shift; return run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '50s', @_) }

# The start of a command that runs kvctl as a new user with these rights.
sub as_user
{
	my ($node, $name, @rights) = @_;
	chomp(my $password = admin($node, 'user', 'add', $name, @rights)->{out});
	return ('env', "KVD_USER=$name", "KVD_PASSWORD=$password", kvd_bin('kvctl'), '--timeout', '50s');
}

sub restored_value
{
	my ($backups, $key) = @_;
	my $r = $backups->restore;
	return $r->{err} if $r->{code} != 0;
	my $value = admin($r->{node}->start, 'get', $key)->{out};
	$r->{node}->stop;
	return $value;
}

say_why('three nodes with a secret');
my $cluster = Kvd::Cluster->new(nodes => 3, settings => { peer_secret_file => $secret })->start;
$cluster->wait_voters(qw(n1 n2 n3));
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
my @saver = as_user($leader, 'saver', '--backup');
my @reader = as_user($leader, 'reader', '=r', '--monitor');
as_user($leader, 'boss', '--admin');
is(admin($leader, qw(auth required))->{code}, 0, 'logins are required');
poll_until(sub { run_command(@reader, '-p', $follower->port, 'ping')->{code} == 0 }, 60, 'the follower to know users');
my $backups = Kvd::Backup->new('cluster');
my $r = run_command(@reader, '-p', $leader->port, 'backup', $backups->dir);
like($r->{err}, qr/needs the permission backup/, 'a user without the right gets nothing');

$cluster->isolate($follower);
is(admin($leader, qw(put k acknowledged))->{code}, 0, 'a write that the follower lacks');
my $pid = start_command({ err => "$dir/err" }, @saver, '-p', $leader->port, 'backup', $backups->dir, '--node',
	$follower->name);
my $ended;
poll_until(sub { -e $backups->dir . '/backups/unfinished/LIST' || ($ended = waitpid($pid, WNOHANG)) }, 60, 'its start');
$cluster->heal;
waitpid $pid, 0 if !$ended;
is($?, 0, 'a backup from that follower, without the secret');
is(slurp("$dir/err"), '', '... gives no warning');
is(restored_value($backups, 'k'), 'acknowledged', '... and has the write');
admin($leader, qw(put k archived));
is(run_command(@saver, '-p', $follower->port, 'archive', $backups->dir, '--once')->{err}, '', 'the archive');
is(restored_value($backups, 'k'), 'archived', '... has the next one');
ok(poll_until(sub { admin($leader, qw(stats backup))->{out} =~ /archived_ms\t[1-9].*last_ms\t[1-9]/s }, 60, 'metrics'),
	'the cluster was told of both');
admin($leader, qw(put k secret));
is(run_command(kvd_bin('kvctl'), '-p', $follower->port, 'backup', $backups->dir, '--secret-file', $secret)->{err}, '',
	'the secret without a login works, too');
is(restored_value($backups, 'k'), 'secret', '... and has the newest write');
like(run_command(@saver, '-p', $leader->port, 'backup', $backups->dir, '--drill', "$dir/drill")->{err},
	qr/a drill compares .* permission monitor/, 'a refused drill says why it needs more than a backup');
my @driller = as_user($leader, 'driller', '--backup', '--monitor');
is(run_command(@driller, '-p', $leader->port, 'backup', $backups->dir, '--drill', "$dir/drill")->{err}, '',
	'a drill needs --monitor besides');
$cluster->stop_node($_) for $cluster->running;

say_why('two shards with a secret');
my $shards = Kvd::Shards->new(2, peer_secret_file => $secret)->start;
my ($home, $other) = $shards->nodes;
@saver = as_user($home, 'saver', '--backup');
as_user($home, 'boss', '--admin');
is(admin($home, qw(auth required))->{code}, 0, 'logins are required');
poll_until(sub { run_command(@saver, '-p', $other->port, 'ping')->{code} == 0 }, 60, 'shard b to know the user');
for my $job ([ 'backup', "$dir/shards" ], [ 'archive', "$dir/shards", '--once' ]) {
	$r = run_command(@saver, '-p', $home->port, @$job);
	is("$r->{code} $r->{err}", '0 ', "$job->[0] gives no warning");
}
is(Kvd::Backup->new("shards/$_")->restore->{code}, 0, "shard $_ is restored") for $shards->names;
$r = run_command(@saver, '-p', $home->port, 'backup', "$dir/shards", qw(--node elsewhere));
like("$r->{code} $r->{err}", qr/^2 .*no shard has a node "elsewhere"/, 'a --node that no shard has');
$_->stop for $shards->nodes;

say_why('a secret that was named on the command line of the server');
my $single = Kvd::Test->new('single')->init->start(args => [ '-c', "peer_secret_file=$secret" ]);
like($single->kvctl('backup', "$dir/single-backups")->{err}, qr/has a secret/, 'without a login it is needed');
is(run_command(kvd_bin('kvctl'), '-D', $single->dir, '-p', $single->port, 'backup', "$dir/single-backups")->{err}, '',
	'-D finds it');
$single->stop;
done_testing();
