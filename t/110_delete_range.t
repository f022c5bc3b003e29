#!/usr/bin/perl
#
# 110_delete_range.t - a range of any size is deleted by one small write: for all readers at once, for good, and the
# space comes back by itself.
#
# Why so: what makes it cheap is that nobody looks at the keys, so everything that later meets them has to know: reads
# from memory and from tables, snapshots that are older, a server that was killed, another node that got the log or the
# tables. Cost is told by what the server counts (operations, bytes of log), not by the clock.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);

use constant { MANY => 1_000_000, PAGE => 4000, RANGES => 64, MB => 1024 * 1024 };

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init;
$node->append_conf(snapshot_retention => '1min', memtable_size => '32MB', table_size => '4MB');
$node->start;
my $c = $node->client(timeout => 60);

sub status_of { return $_[0]{status} }

sub op_range
{
	my ($start, $end, %o) = @_;
	return op(kind => 'delete_range', key => $start, value => $end, %o);
}

sub keys_of
{
	my ($client, %o) = @_;
	return join ' ', map { $_->{key} } @{ $client->scan_all(keys_only => 1, %o) };
}

# --- what is refused, and bounds -----------------------------------------------------------------------
{
	my $longest = 'k' x 65_536;
	is(status_of($c->drop_range('b', 'a')), 'BAD_REQUEST', 'start behind end');
	is(status_of($c->drop_range('a', 'a')), 'BAD_REQUEST', 'start is the end');
	is(status_of($c->drop_range('a', "a\0")), 'OK', 'the shortest range there is');
	is(status_of($c->drop_range('', '')), 'OK', 'neither start nor end');
	is(status_of($c->drop_range('a', $longest)), 'OK', 'the longest key as end');
	is(status_of($c->drop_range('a', $longest . 'k')), 'KEY_TOO_LARGE', 'one byte more');
	is(status_of($c->drop_range($longest, '')), 'OK', 'as start');
	is(status_of($c->drop_range($longest . 'k', '')), 'KEY_TOO_LARGE', 'one byte more');
	is(status_of($c->batch([ op_range('a', 'b', if => 'present') ])), 'BAD_REQUEST', 'no conditions');
	is(status_of($c->batch([ op_range('a', 'b', ttl => 5) ])), 'BAD_REQUEST', 'no TTL');
	is(status_of($c->call($CMD{PUT}, write_prefix() . op_range('a', 'b'))), 'BAD_REQUEST', 'a PUT is none');
	is(status_of($c->call($CMD{INCR}, write_prefix() . op_range('a', 'b'))), 'BAD_REQUEST', 'nor is INCR');
	is(status_of($c->batch([ map { op_range("a$_", 'b') } 1 .. $_->[0] ])), $_->[1], "$_->[0] of them in a batch")
		for [ RANGES - 1, 'OK' ], [ RANGES, 'OK' ], [ RANGES + 1, 'BATCH_TOO_LARGE' ];
}

# --- in a batch, and behind one another in a pipeline ---------------------------------------------------
$c->put($_, 'old') for qw(a b c d);
is(status_of($c->batch([ op(kind => 'put', key => 'b', value => 'lost'), op_range('b', 'd'),
			op(kind => 'put', key => 'c', value => 'new') ])), 'OK', 'a range and puts in one batch');
is(keys_of($c), 'a c d', 'the later operation wins');
is(status_of($c->batch([ op_range('a', ''), op(kind => 'put', key => 'a', value => 'x', if => 'absent') ])),
	'CONDITION_FAILED', 'judged by the state before the batch');
is(keys_of($c), 'a c d', '... and then nothing is deleted');
is(status_of($c->drop_range('b', 'd', ack => 'none')), 'OK', 'without waiting');
is(keys_of($c), 'a d', 'this connection sees it');
is($node->kvctl('delete', '--range', 'a', 'b')->{code}, 0, 'kvctl delete --range');
is($node->kvctl('delete', '--range', 'x', 'x')->{code}, 2, 'an empty range is a slip');
is(keys_of($c), 'd', 'done');
is($c->get('a')->{status}, 'NOT_FOUND', 'and GET says so');

# --- a million keys -----------------------------------------------------------------------------------
{
	my $file = test_dir() . '/many.tsv';
	open my $f, '>', $file or die "$file: $!\n";
	printf $f "many-%07d\tvalue-%07d-%s\n", $_, $_, 'v' x 40 for 1 .. MANY;
	close $f or die "$file: $!\n";
	is($node->kvctl('load', $file)->{code}, 0, 'a million keys loaded');
	unlink $file;
}
$c->put('lot', 'before');
$c->put('more', 'behind');
is($node->kvctl('checkpoint')->{code}, 0, 'they are in tables');

sub table_bytes
{
	my $s = $node->client->stats('level.');
	my $sum = 0;
	$sum += $s->{$_} for grep {/bytes/} keys %$s;
	return $sum;
}

sub figure { my ($name) = @_; return $node->client->stats($name)->{$name} }

my $first = $c->scan_page(start => 'many-', end => 'many.', limit => PAGE, keys_only => 1);
is(scalar @{ $first->{entries} }, PAGE, 'a page of them');
my $full = table_bytes();
cmp_ok($full, '>', 30 * MB, "$full bytes in tables");
my ($operations, $log) = (figure('write.operations'), figure('log.inserted'));
is($node->kvctl('delete', '--prefix', 'many-')->{code}, 0, 'kvctl delete --prefix');
cmp_ok(figure('write.operations') - $operations, '<=', 3, 'one operation, perhaps one of its session');
cmp_ok(figure('log.inserted') - $log, '<', 4096, 'and little log');
is($c->count(start => 'many-', end => 'many.')->{count}, 0, 'all are gone');
is(keys_of($c, start => 'l', end => 'n'), 'lot more', 'what stands beside them is not');
is(keys_of($c, start => 'l', end => 'n', reverse => 1), 'more lot', '... seen from behind');
my $next = $c->scan_page(start => $first->{entries}[-1]{key}, after => 1, end => 'many.', limit => PAGE, keys_only => 1,
	snapshot => $first->{snapshot});
is($next->{status}, 'OK', 'a page at the old snapshot');
is($next->{entries}[0]{key}, sprintf('many-%07d', PAGE + 1), 'goes on where the first one ended');
is(scalar @{ $next->{entries} }, PAGE, '... with as many');
is($c->put('many-0000005', 'again')->{status}, 'OK', 'a new key in the range');

# killed before anything of it is in tables
is(figure('ranges.tables_dropped'), 0, 'no table has gone: the old snapshot may still be asked for');
$node->kill9('postmaster');
$node->append_conf(snapshot_retention => '5s', history_retention => '5s')->start;
$c = $node->client(timeout => 60);
is(keys_of($c, start => 'l', end => 'n'), 'lot many-0000005 more', 'killed and started: the same');
ok(poll_until(sub { table_bytes() < $full / 10 }, 60, 'space'), 'space comes back without a command');
cmp_ok(figure('ranges.tables_dropped'), '>', 0, 'tables went without being read');
ok(poll_until(sub { figure('ranges.kept') == 0 }, 60, 'ranges.kept'), 'range deletions are worked off');
is(keys_of($c, start => 'l', end => 'n'), 'lot many-0000005 more', 'nothing came back with it');
is($c->scan(start => 'many-', end => 'many.', limit => 5, snapshot => $first->{snapshot})->{status}, 'SNAPSHOT_GONE',
	'the old snapshot is gone by now');
is($node->stop, 0, 'stops');
is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--check')->{code}, 0, 'all is whole');

# --- on other nodes: by the log, and by tables --------------------------------------------------------
my $cluster = Kvd::Cluster->new(nodes => 3, election => 400, proxy => 0,
	settings => { wal_keep_max => '1MB', history_max_size => '1MB',
		snapshot_retention => '10min', follower_requests => 'forward' })->start;
my ($late, $other) = $cluster->followers;

sub local_keys { my ($n) = @_; return keys_of($n->client(timeout => 30), read => 'local') }

for my $key (qw(a b c d e)) {
	$cluster->by_leader(sub { $_[0]->put($key, 'x') });
}
$cluster->wait_same;
ok(poll_until(sub { status_of($other->client->drop_range('b', 'd')) eq 'OK' }, 60, 'drop_range'),
	'asked of a follower');
$cluster->wait_same;
is(local_keys($_), 'a d e', $_->name . ' has deleted') for $cluster->nodes;
$cluster->kill9($late);
$cluster->wait_leader;
is(status_of($cluster->by_leader(sub { $_[0]->drop_range('d', 'e') })), 'OK', 'while one is away');
for my $i (1 .. 15) {
	$cluster->by_leader(sub { $_[0]->put("filler-$i", 'f' x 300_000) });
}
$cluster->by_leader(sub { $_[0]->drop_range('filler-', 'filler.') });
$cluster->wait_same; # who lags at its checkpoint keeps log, and might give that
for my $n (grep { $_ != $late } $cluster->nodes) {
	is($n->kvctl('checkpoint')->{code}, 0, 'in tables of ' . $n->name);
	$cluster->stop_node($n);
	$cluster->start_node($n);
}
$cluster->wait_leader;
$cluster->start_node($late, no_wait => 1);
$cluster->wait_for(sub { $late->log =~ /fetching tables in/ }, 60, 'tables to be fetched');
# Seconds after the last one range deletions are worked off, on a slow machine before they are fetched.
my ($giver) = $late->log =~ /fetching tables and log from (n\d) /;
my $had = $giver && (($cluster->stats($cluster->node($giver), 'ranges.') || {})->{'ranges.kept'} || 0) >= 3;
$late->wait_ready;
$cluster->wait_same;
like($late->log, qr/installed the tables/, 'the one that was away got tables');
SKIP: {
	skip 'range deletions were worked off before', 1 if !$had;
	my $ranges = $late->client->stats('ranges.'); # some may be worked off by now
	cmp_ok($ranges->{'ranges.kept'} + $ranges->{'ranges.retired'}, '>=', 3, '... and range deletions with them');
}
is(local_keys($_), 'a e', $_->name . ' shows the same') for $cluster->nodes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
