#!/usr/bin/perl
#
# move_faults.t - ranges move to and fro while processes of both sides are killed, stand still or are cut
# off. All that clients were told is true, and in the end each key is there once.
#
# Why so: a move has a dozen steps in two logs, and each may be the last one of who takes it. What was done by half
# shows when the next one goes on, or when the range comes back. One shard has three nodes, the other has one; faults
# come at random while a move is under way. KVD_SOAK=1 makes them 200.
#
# Watchers follow the keys: one those of the history, which all move, and one those of the journal, which are in all
# slots. A third one sleeps through all moves, and then catches up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time sleep);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Shards;
use Kvd::Watcher;

use constant {
	FAULTS => $ENV{KVD_SOAK} ? 200 : 12,
	KEYS => 2000, # some megabytes: several pages
	KINDS => [qw(mover mapper backend walwriter consensus replay notifier)],
};

my $seed = seed();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=60s';
my $cluster = Kvd::Cluster->new(nodes => 3, election => 300);
my $port = keep_port();
my $list = 'a=' . join(',', map {"127.0.0.1:$_->{client_port}"} $cluster->nodes) . " b=127.0.0.1:$port";
$_->{settings} = { shards => $list, shard => 'a' } for $cluster->nodes;
my $single = Kvd::Test->new('b')->init(port => $port, shards => $list, shard => 'b')->start;
$cluster->start;
Kvd::Shards::wait_founded($cluster->wait_leader, $cluster->followers, $single);

my $slot = Kvd::Shards::slot('bar');
my ($first, $last) = ($slot - 1000, $slot + 1000);
my @tags = grep { my $s = Kvd::Shards::slot($_); $s >= $first && $s <= $last } map {"t$_"} 1 .. 200;
my %expected = map { ("{$tags[$_ % @tags]}k$_" => "v$_" x 300) } 1 .. KEYS;
my $r = $single->kvctl({ stdin => join '', map {"put $_ $expected{$_}\n"} sort keys %expected });
is($r->{code}, 0, 'put') or diag $r->{err};

# --- faults --------------------------------------------------------------------------------------------

sub nap { my ($most) = @_; sleep rand $most; return }
sub leader { return $cluster->leader || ($cluster->nodes)[ rand 3 ] }

sub process_killed
{
	my ($node) = @_;
	$node->kill9(KINDS->[ rand @{ +KINDS } ]);
	return;
}

sub paused
{
	my ($node) = @_;
	$cluster->stop($node);
	nap(1);
	$cluster->cont($node);
	return;
}

# One that goes on as if nothing had happened: with what it has judged, or asked for, before.
sub process_paused
{
	my ($node) = @_;
	my $kids = $node->children;
	my @kind = grep { $kids->{$_} } qw(mover mover backend backend replay mapper);
	my @pids = @kind ? @{ $kids->{ $kind[ rand @kind ] } } : ();
	kill 'STOP', @pids;
	nap(1);
	kill 'CONT', @pids;
	return;
}

my @faults = (
	[ 'a process of a' => sub { process_killed(leader()) } ],
	[ 'a process of b' => sub { process_killed($single) } ],
	[ 'the mover of a' => sub { leader()->kill9('mover') } ],
	[ 'the mover of b' => sub { $single->kill9('mover') } ],
	[ 'the leader of a' => sub { my $l = leader(); $cluster->kill9($l); nap(0.3); $cluster->start_node($l) } ],
	[ 'a hands over' => sub { $cluster->isolate(leader()); nap(1); $cluster->heal } ],
	[ 'processes of a stand still' => sub { process_paused(leader()) } ],
	[ 'processes of b stand still' => sub { process_paused($single) } ],
	[ 'a stands still' => sub { paused(leader()) } ],
	[ 'b stands still' => sub { paused($single) } ],
);

# --- rounds --------------------------------------------------------------------------------------------

my $all = Kvd::Shards->of($cluster->nodes, $single);
my %watched = (history => '{bar}h', journal => 'j-', asleep => '{bar}h');
my %watcher = map { $_ => Kvd::Watcher->start({ shards => 1 }, $_, $all->uri('timeout=20s'), '--prefix', $watched{$_}) }
	sort keys %watched;
$watcher{asleep}->stop if !$ENV{KVD_SOAK}; # a soak lasts longer than the history
my $history = $all->record('h', '-p', '{bar}h', '-c', 5, '-k', 4, '-r', 300, { uri => 'timeout=20s' });
my $journal = $all->journal('j', writers => 2, rate => 100, uri => 'timeout=60s');
$journal->wait_progress;

sub table { return $single->kvctl('shard', @_, '--format', 'tsv')->{out} }
sub is_with_b { return table() =~ /^b\t.*\b$first-$last\b/m ? 1 : 0 }

# Each fault meets a move, as far as it lasts.
my ($moves, $to) = (0, 'b');
for my $i (1 .. FAULTS) {
	my ($name, $fault) = @{ $faults[ ($i + $seed) % @faults ] };
	if (table('moves') eq '') {
		$to = is_with_b() ? 'a' : 'b';
		$moves++ if $single->kvctl('shard', 'move', $to, "$first-$last")->{code} == 0;
	}
	nap(0.3);
	note sprintf '%s, on the way to %s', $name, $to;
	$fault->();
	nap(0.5);
}
$cluster->heal;
Kvd::Shards::wait_moves($single);
$journal->wait_progress;
cmp_ok($moves, '>', 0, "$moves moves");

# --- what is there -------------------------------------------------------------------------------------

$r = $history->finish;
cmp_ok($r->{ok}, '>', 0, "clients: $r->{ok} requests answered, $r->{unknown} in doubt");
$history->check_history('their history is linearizable', '--moves');
$journal->finish;
$journal->verify;
$watcher{asleep}->resume if !$ENV{KVD_SOAK};
$watcher{$_}->check('at the end', $_ eq 'journal' ? $journal : $history) for sort keys %watcher;
$_->stop for values %watcher;
$r = $single->kvctl('scan', '--prefix', '{t', '--format', 'tsv');
ok(join(' ', sort split /\n/, $r->{out}) eq join(' ', sort map {"$_\t$expected{$_}"} keys %expected),
	'each key is there once, with its value') or diag $r->{err};

is($single->stop, 0, 'b stops');
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
