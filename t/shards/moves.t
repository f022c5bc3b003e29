#!/usr/bin/perl
#
# moves.t - ranges go to another shard and come back while clients read, write and delete in them.
#
# Why so: a move has to be invisible but for a moment in which writes wait. What could go wrong shows later: a key
# that was deleted lives again, one is there twice, one has lost its deadline. So contents are compared exactly, and
# each range goes both ways: what is left behind only does harm when it meets what comes back. One side has three nodes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Shards;

use constant { KEYS => 3000, VALUE => 'v' x 200 };

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $secret = test_dir() . '/secret'; # by which the shards know each other
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0);
my $port = keep_port();
my $list = 'a=' . join(',', map {"127.0.0.1:$_->{client_port}"} $cluster->nodes) . " b=127.0.0.1:$port";
$_->{settings} = { shards => $list, shard => 'a', peer_secret_file => $secret } for $cluster->nodes;
my $single = Kvd::Test->new('b');
$single->init(port => $port, shards => $list, shard => 'b', peer_secret_file => $secret)->start;
$cluster->start;
my $leader = $cluster->wait_leader;
Kvd::Shards::wait_founded($leader, $cluster->followers, $single);

my $slot = Kvd::Shards::slot('bar');
my ($first, $last) = ($slot - 1000, $slot + 1000);
my %expected = map { ("k$_" => VALUE . $_) } 1 .. KEYS;

sub ctl
{
	my $r = $single->kvctl(@_);
	is($r->{code}, 0, join ' ', 'kvctl', map { $_ // () } @_[ 0 .. 3 ]) or diag $r->{err};
	return $r->{out};
}

sub moves_to
{
	my ($shard) = @_;
	ctl('shard', 'move', $shard, "$first-$last");
	return;
}

# Until nothing moves, and the shard has the range.
sub wait_moved
{
	my ($shard) = @_;
	Kvd::Shards::wait_moves($single);
	poll_until(sub {
		my $r = $single->kvctl('shard', '--format', 'tsv');
		return $r->{code} == 0 && ($r->{out} =~ /^b\t.*\b$first-$last\b/m ? 'b' : 'a') eq $shard;
	}, 60, "the range to be with $shard");
	return;
}

sub contents_are_exact
{
	my ($when) = @_;
	my ($all, %found) = ctl('scan', '--prefix', 'k', '--format', 'tsv');
	$found{$1} .= $2 while $all =~ /^(\S+)\t(\S+)$/mg;
	is_deeply([ scalar(keys %found), grep { ($found{$_} // '') ne $expected{$_} } sort keys %expected ],
		[ scalar keys %expected ], "$when: each key is there once, with its value");
	return;
}

my $file = test_dir() . '/records.tsv';
spew($file, join '', map {"$_\t$expected{$_}\n"} sort keys %expected);
ctl('load', $file);
ctl('put', "{bar}gone$_", 'x') for 1 .. 3;

# --- there and back under writes ---------------------------------------------------------------------
my @of_range = grep { my $s = Kvd::Shards::slot($_); $s >= $first && $s <= $last } sort keys %expected;
my $history = Kvd::Shards->of($cluster->nodes, $single)
	->record('h', '-p', '{bar}h', '-c', 4, '-r', 400, { uri => 'timeout=50s' });

for my $shard (qw(b a b)) {
	moves_to($shard);
	my @deleted = splice @of_range, 0, 20;
	ctl('del', @deleted);
	delete @expected{@deleted};
	ctl('del', '--prefix', '{bar}gone', '--yes');
	wait_moved($shard);
	is(ctl('count', '--prefix', '{bar}gone'), "0\n", 'what was deleted as a range stays away');
	contents_are_exact("with $shard");
	ctl('put', "{bar}gone$_", 'x') for 1 .. 3;
}

my $r = $history->finish;
cmp_ok($r->{ok}, '>', 0, 'clients read and wrote meanwhile');
is($r->{unknown}, 0, 'no request was left in doubt');
is_deeply([ grep { /^code\./ && !/NOT_FOUND|CONDITION_FAILED|NOT_INTEGER/ } keys %$r ], [], '... or failed');
note "slowest request: $r->{slowest_ms} ms";
$history->check_history('their history is linearizable', '--moves');

$r = $leader->kvctl('--timeout', '90s', 'cluster', 'check');
is($r->{code}, 0, 'the replicas that a range was copied to have the same') or diag $r->{out}, $r->{err};

# --- a move that is cancelled ------------------------------------------------------------------------
sub leader_ctl
{
	my $r = $leader->kvctl('shard', @_);
	is($r->{code}, 0, "kvctl shard @_") or diag $r->{err};
	return $r->{out};
}

sub wait_logged
{
	my ($line) = @_;
	return poll_until(sub { scalar grep { $_->log =~ $line } $cluster->nodes }, 60, "a node to log $line");
}

my $begun = 3;
sub begin_with_b_still    # so that the move does not end before
{
	my ($range) = @_;
	$cluster->stop($single);
	leader_ctl('move', 'a', $range);
	$begun++;
	wait_logged(qr/move $begun: receiving a range from shard 2/);
	return;
}

begin_with_b_still('15900-15999');
leader_ctl('pause');
$cluster->cont($single);
poll_until(sub { $leader->kvctl('--format', 'table', 'shard', 'moves')->{out} =~ /\| paused/ }, 60, 'the move to rest');
like(ctl('shard', '--format', 'tsv'), qr/^b\t.*-16383\b/m, 'the range stays with its shard while moves are paused');
leader_ctl('resume');
wait_logged(qr/move $begun: this shard has the range now/);

begin_with_b_still('16000-16383');
leader_ctl('move', 'a', '15800-15809');
is($leader->kvctl('shard', 'cancel', $begun + 1)->{code}, 4, 'no other move is taken for the one that was named');
leader_ctl('cancel', $begun);
is($leader->kvctl('shard', 'cancel', '15805')->{code}, 4, '... and a number no slot');
leader_ctl('cancel', '15805-15805');
$cluster->cont($single);
Kvd::Shards::wait_moves($leader);
like(ctl('shard', '--format', 'tsv'), qr/^b\t.*-16383\b/m, 'the range stays where it was');
ok(wait_logged(qr/move $begun was cancelled/), '... and the log says so');
contents_are_exact('after a cancelled move');

# --- a mover that is killed ----------------------------------------------------------------------------
my $killed = $single->kill9('mover');
poll_until(sub { my $now = ($single->children->{mover} || [])->[0]; $now && $now != $killed }, 60, 'another mover');
unlike($single->log, qr/restarting the node/, 'it costs nobody else anything');

is($single->stop, 0, 'b stops');
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
