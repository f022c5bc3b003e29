#!/usr/bin/perl
#
# large_writes_disk.t - a large write that does not fit on a disk is refused. A committed one has its space.
#
# Why so: a file of the suite fills a small file system, after the write has checked the free space.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Large;
use Kvd::Redis;
use Kvd::Test;

if (!$ENV{KVD_HAS_OWN_MOUNTS}++) {
	plan skip_all => 'no namespace with a mount of its own'
		if system('unshare -rm sh -c "mount -t tmpfs none /mnt" >/dev/null 2>&1') != 0;
	exec 'unshare', '-rm', $^X, $0 or die "unshare: $!\n";
}
plan skip_all => 'kvd was built without Lua' if !has_lua();

sub mount_small
{
	my ($path) = @_;
	mkdir $path;
	system(qw(mount -t tmpfs -o size=250m -o mode=700 none), $path) == 0 or die "mount: $?\n";
	return $path;
}

my ($dir, $node, $c, $nodes);

sub is_committed { my $s = $_[0]->client->stats; return $s->{'log.commit'} == $s->{'log.inserted'} }

sub leave_free
{
	my ($bytes) = @_;
	system "cat /dev/zero >>'$dir/other' 2>/dev/null";
	truncate "$dir/other", (-s "$dir/other") - $bytes or die "truncate: $!\n";
	return;
}

# With no byte free, even a deletion is refused for the moment until the node has removed its old log.
sub takes_deletion { return poll_until(sub { $c->call(qw(DEL small)) eq '1' }) }

# Each case has a new node, which has no old log that it could delete to get space.
sub fill_at
{
	my ($point, $free, $before_release) = @_;
	my $name = $point . ++$nodes;
	$dir = mount_small(test_dir() . "/$name");
	$node = Kvd::Test->new($name)
		->init(disk_reserve => '16MB', compression => 'none', memtable_size => '32MB', stuck_timeout => '10min')->start;
	wait_for_channels($node);
	$c = Kvd::Redis->new($node->port);
	$c->call(@$_) for [ large_write() ], [qw(SET small v)];
	my $held = hold_large_write($node, $point => large_write(SPILLS));
	poll_until(sub { is_committed($node) && !$node->client->stats->{'memtable.frozen'} });
	leave_free($free // 2_000_000);
	$before_release->() if $before_release;
	$held->{point}->release;
	return $held;
}

for my $point (qw(chain_start chain chain_end)) {
	my $client = fill_at($point)->{client};
	like($client->answer, qr/\A-OOM .*nothing was changed/, "a disk that fills at $point refuses the write");
	ok(takes_deletion(), '... and takes deletions');
	$node->stop;
	$c = Kvd::Redis->new($node->start->port);
	is(state_of($c), 1, '... and a restart');
	unlink "$dir/other";
	poll_until(sub { $c->call(qw(SET small v)) eq 'OK' });
	$node->stop;
	system 'umount', $dir;
}

sub kill_node
{
	my @children = map {@$_} values %{ $node->children };
	kill 'KILL', $node->pid, @children;
	waitpid $node->pid, 0;
	$node->forget(-9);
	poll_until(sub { my $all = Kvd::Test::processes(); !grep { $all->{$_} } @children });
	return;
}

sub check_recovered
{
	my ($when) = @_;
	is(state_of($c), 2, "all of the write is there, although the disk has filled $when");
	ok(takes_deletion(), '... and deletions are taken');
	ok(poll_until(sub { $c->call(qw(SET small v)) eq 'OK' }), '... and other writes, once its log is gone');
	ok(!-e "$dir/kvd.reserved", '... and no space stays reserved');
	$node->stop;
	system 'umount', $dir;
	return;
}

my $held = fill_at('chain_fits', 0);
poll_until(sub { state_of($c) eq '2' }, 60, 'the write to take effect');
is(value_of($held->{client}->answer), 2, 'a write that has passed its last check has its space');
check_recovered('after that check');

fill_at('chain_fits', 0, sub { kill 'STOP', $node->children->{compactor}[0] });
poll_until(sub { -e "$dir/kvd.reserved" && is_committed($node) && $node->client->stats->{'memtable.frozen'} });
kill_node();
$c = Kvd::Redis->new($node->start->port);
check_recovered('before a crash');

# The tables of the void write are gone, and the space with them. A start meets its log again.
my $client = fill_at('chain_end', 2_000_000, sub { kill 'STOP', $node->children->{compactor}[0] })->{client};
like($client->answer, qr/\A-OOM .*nothing was changed/, 'a write is refused at its end');
kill_node();
unlink glob "$dir/values/*";
leave_free(2_000_000);
$c = Kvd::Redis->new($node->start->port);
is(state_of($c), 1, 'a start needs no space for a write that is void');
$node->stop;
system 'umount', $dir;

my $cluster = Kvd::Cluster->new(proxy => 0,
	settings => { disk_reserve => '16MB', compression => 'none', memtable_size => '32MB' });
my $follower = $cluster->node('n3');
$cluster->node($_)->{settings}{disk_reserve} = '200MB' for qw(n1 n2);
$dir = mount_small($follower->dir);
my $leader = $cluster->start->wait_leader;
if ($leader == $follower) {
	$cluster->kvctl(qw(cluster transfer n1));
	$leader = $cluster->wait_leader;
}
wait_for_channels($cluster->nodes);
$c = Kvd::Redis->new($leader->port);

# A node reports a new priority at once, and its space with it.
sub report_free
{
	my ($bytes) = @_;
	leave_free($bytes);
	# The node may have looked while the disk was quite full.
	poll_until(sub { my $free = $cluster->stats($follower)->{'space.free'};
		$free < $bytes + 100_000 && $free > $bytes - 3_000_000 });
	my $priority = 1 + $bytes / 1_000_000;
	$_->kvctl(qw(config set leader_priority), $_ == $leader ? 99 : $priority) for $leader, $follower;
	poll_until(sub { $leader->kvctl(qw(--format table cluster))->{out} =~ /, priority $priority\b/ }, 60, 'the report');
	return;
}

report_free(40_000_000);
like($c->call(large_write(SPILLS)), qr/\AOOM .*a follower's disk/, 'a write that would fill a follower is refused');
like($c->call(large_write(43_000)), qr/\AOOM .*a follower's disk/, '... or take most of its reserve');
is($c->call(large_write()), 1, '... but not one that fits, although the leader has a larger reserve');
$cluster->kvctl(qw(cluster demote n3));
$cluster->wait_voters(qw(n1 n2));
report_free(39_000_000);
like($c->call(large_write(SPILLS)), qr/\AOOM .*a follower's disk/, 'a write that would fill a standby is refused');
$cluster->kvctl(qw(cluster promote n3));
$cluster->wait_voters(qw(n1 n2 n3));
report_free(5_000_000);
ok(poll_until(sub { $c->call(large_write()) eq '2' }), 'a follower that is full already holds no write back');
$cluster->stop_node($_) for $cluster->nodes;
system 'umount', $dir;
done_testing;
