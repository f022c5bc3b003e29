#!/usr/bin/perl
#
# large_writes_disk.t - a committed large write waits for the space of its tables, and other clients are told so.
#
# Why so: a file of the suite fills a small file system, after the write has checked the free space.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Large;
use Kvd::Redis;
use Kvd::Test;

if (!$ENV{KVD_HAS_OWN_MOUNTS}++) {
	plan skip_all => 'no namespace with a mount of its own'
		if system('unshare -rm sh -c "mount -t tmpfs none /mnt" >/dev/null 2>&1') != 0;
	exec 'unshare', '-rm', $^X, $0 or die "unshare: $!\n";
}
plan skip_all => 'kvd was built without Lua' if !has_lua();

my $dir = test_dir() . '/small';
mkdir $dir or die "$dir: $!\n";
system(qw(mount -t tmpfs -o size=250m none), $dir) == 0 or die "mount: $?\n";
my $node = Kvd::Test->new('small')
	->init(disk_reserve => '16MB', compression => 'none', memtable_size => '32MB', stuck_timeout => '10min')->start;
wait_for_channels($node);
my $c = Kvd::Redis->new($node->port);
$c->call(large_write());

my $held = hold_large_write($node, chain_end => large_write(SPILLS));
poll_until(sub { my $s = $node->client->stats;
	$s->{'log.commit'} == $s->{'log.inserted'} && !$s->{'memtable.frozen'} });
system "cat /dev/zero >'$dir/other' 2>/dev/null";
truncate "$dir/other", (-s "$dir/other") - 2_000_000 or die "truncate: $!\n";
$held->{point}->release;
poll_until(sub { $node->log =~ /trying again.*No space/ }, 120, 'a failed flush');
like($c->call(qw(DEL big:7)), qr/a large write waits for space/, 'a deletion is refused, and does not hang');
is(state_of($c), 1, 'readers see none of the write');

unlink "$dir/other";
is(value_of($held->{client}->answer) . ' ' . state_of($c), '2 2', 'all of it is there when the space is');
$node->stop;
system 'umount', $dir;
done_testing;
