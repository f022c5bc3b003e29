#!/usr/bin/perl
#
# idle_readers.t - on a well-filled disk, idle processes close deleted files, and their clients notice nothing.
#
# Why so: a deleted file takes space until the last process has closed it. client_timeout is so long here that no wait
# ends by itself, and the volume has room for the data only a few times.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { KEYS => 1000, VALUE => 4000, LARGE => 16_000_000 };

-d '/proc/self/fd' or plan skip_all => 'needs /proc to see what processes have open';
Kvd::Volume->or_skip;

my $node = Kvd::Test->new('main');
my $volume = Kvd::Volume->new($node->dir, 80);
$node->init(block_cache_size => '1MB', table_size => '1MB', memtable_flush_size => '1MB', wal_segment_size => '1MB',
	disk_reserve => '36MB', compression => 'none', wal_keep => 0, history_retention => 0, snapshot_retention => 0,
	client_timeout => '1h', pool_backends => 0)->start;
my ($writer, $refused) = ($node->client, 0);
my @keys = map {"k$_"} 1 .. KEYS;

sub replace_all
{
	my ($letter) = @_;
	$refused += grep { $writer->put($_, $letter x VALUE)->{code} != 0 } @keys;
	$writer->checkpoint(compact => 1, deadline => 60_000)->{status} eq 'OK' or die "the compaction has failed\n";
	return;
}

sub open_files { return scalar grep {m{/(?:tables|values)/}} map { readlink // '' } glob "/proc/$_[0]/fd/*" }

# Idle processes may hold a small part of the spare space, so one compaction need not be enough.
sub closes_files
{
	my ($pid, $who) = @_;
	my $has_closed = sub { replace_all('b'); !open_files($pid) };
	ok(eval { poll_until($has_closed, 30, 'the files to be closed') }, "$who closes the deleted files") or diag $@;
	return;
}

sub count_values { my ($letter, $get) = @_; return scalar grep { $get->($_) eq $letter x VALUE } @keys }

replace_all('a');
my ($idle, $waiter, $stalled) = ($node->client, map { Kvd::Redis->new($node->port) } 1, 2);
my ($idle_get, $waiter_get) = (sub { $idle->get($_[0])->{value} }, sub { $waiter->call(GET => $_[0]) });
is(count_values('a', $_), KEYS, 'a client reads all values')
	for $idle_get, $waiter_get, sub { $stalled->call(GET => $_[0]) };
my ($idle_pid, $waiter_pid, $stalled_pid) = map { $node->backend_of($_) } $idle, $waiter, $stalled;
cmp_ok(open_files($_), '>', 0, '... and its backend keeps files open') for $idle_pid, $waiter_pid, $stalled_pid;
$stalled->send_bytes(Kvd::Redis::encoded(ECHO => 'e' x LARGE));
$waiter->send_bytes(Kvd::Redis::encoded(qw(BLPOP queue 0)));
my $other = Kvd::Redis->new($node->port);
poll_until(sub { $other->call(qw(INFO clients)) =~ /^blocked_clients:1\b/m }, 60, 'BLPOP to wait');

closes_files($idle_pid, 'a backend that waits for its client');
closes_files($waiter_pid, 'a backend that waits for a change');
closes_files($stalled_pid, 'a backend whose client does not read');
is($refused, 0, 'no write is refused');

is($other->call(qw(RPUSH queue job)), 1, 'an element is pushed');
is(($waiter->lines(1))[0], 'queue job', '... and BLPOP has kept waiting for it');
is(length(($stalled->lines(1))[0]), LARGE, 'the unread answer comes whole');
is(count_values('b', $_), KEYS, 'the client reads the new values') for $idle_get, $waiter_get;
is($node->stop, 0, 'the node stops');
done_testing;
