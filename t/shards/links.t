#!/usr/bin/perl
#
# links.t - at each step of a move the link between the shards fails, or a process of either side dies.
#
# Why so: whoever has asked for a step and hears nothing does not know whether it was done. So a request, or its answer,
# is stopped on its way, something goes wrong, and what was stopped arrives after all, late, or never. Clients read and
# write meanwhile. In the end all that they were told is true, and each key is there once.
#
# KVD_SOAK=1: three nodes in each shard, each fault at each step, and then each two nodes are parted at each step.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time sleep);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Passed;
use Kvd::Shards;

use constant { NODES => $ENV{KVD_SOAK} ? 3 : 1, KEYS => 500 };
use constant KINDS => (qw(mover mapper backend walwriter consensus replay compactor),
	NODES > 1 ? qw(fetcher checker) : ());

my $seed = seed();
my ($links, %cluster) = Kvd::Shards::clusters({ election => 300 }, a => NODES, b => NODES);
my @all = map { $_->nodes } @cluster{qw(a b)};
my $both = Kvd::Shards->of(@all);

# Any node of any shard does.
sub ctl
{
	my (@command) = @_;
	my $o = ref $command[0] ? shift @command : {};
	return run_command($o, kvd_bin('kvctl'), '-u', $both->uri('timeout=60s'), @command);
}

my $slot = Kvd::Shards::slot('bar');
my ($first, $last) = ($slot - 1000, $slot + 1000);
my @tags = grep { my $s = Kvd::Shards::slot($_); $s >= $first && $s <= $last } map {"t$_"} 1 .. 200;
my %expected = map { ("{$tags[$_ % @tags]}k$_" => "v$_" x 300) } 1 .. KEYS;
my $r = ctl({ stdin => join '', map {"put $_ $expected{$_}\n"} sort keys %expected });
is($r->{code}, 0, 'put') or diag $r->{err};

# --- where a move is stopped -----------------------------------------------------------------------------
# What the new shard asks of the old one: type of the request, and kind of the step.
my @steps = ([ OUT => '23 2' ], [ 'a page' => '24 -' ], [ FREEZE => '23 8' ], [ GONE => '23 10' ], [ DROP => '23 12' ]);
my @gates = map { my $s = $_; map { [ ($_ eq 'ask' ? 'before ' : 'after ') . $s->[0], "$_ $s->[1]" ] } qw(ask answer) }
	@steps;

my ($from, $to) = qw(a b);
sub across { my ($x, $y) = @_; return Kvd::Cluster->between([ $cluster{$x}->nodes ], [ $cluster{$y}->nodes ]) }
sub both_ways { return [ across(qw(a b)), across(qw(b a)) ] }

# --- what goes wrong there -------------------------------------------------------------------------------
sub nap { my ($most) = @_; sleep rand $most; return }
sub leader { my ($shard) = @_; return $cluster{$shard}->leader || ($cluster{$shard}->nodes)[0] }

sub process_dies
{
	my ($shard, $kind) = @_;
	poll_until(sub { leader($shard)->kill9($kind) }, 60, "a process $kind of $shard");
	return;
}

sub leader_dies
{
	my ($shard) = @_;
	my $node = leader($shard);
	$cluster{$shard}->kill9($node);
	nap(0.5);
	$cluster{$shard}->start_node($node);
	return;
}

# Nothing that one says reaches the other, nor the other way if both are to be deaf.
sub parted
{
	my ($x, $y, $deaf) = @_;
	my @cut = ($x->name . '>' . $y->name, $deaf ? $y->name . '>' . $x->name : ());
	$links->set(\@cut, state => 'blocked');
	my ($same) = grep { my %has = map { $_ => 1 } $_->links; $has{ $cut[0] } } map { $_->proxy } @cluster{qw(a b)};
	$same->set(\@cut, state => 'blocked') if $same;
	nap(1.5);
	return;
}

my @faults = (
	[ 'it is late' => sub { nap(0.3) } ],
	[ 'it is lost' => sub { $links->cut($links->at_gate) } ],
	[ 'it is lost, and who asked dies' => sub { process_dies($to, 'mover'); $links->cut($links->at_gate) } ],
	[ 'the link is cut' => sub { $links->set(both_ways(), state => 'blocked'); nap(0.5) } ],
	[ 'connections break' => sub { $links->set(both_ways(), state => 'reset'); nap(0.3) } ],
	[ 'answers are lost' => sub { $links->set(both_ways(), hold => 'back'); nap(0.5); $links->cut(@{ both_ways() }) } ],
	(map { my $kind = $_; ([ "the old shard's $kind dies" => sub { process_dies($from, $kind) } ],
			[ "the new shard's $kind dies" => sub { process_dies($to, $kind) } ]) } KINDS),
	[ "the old shard's leader dies" => sub { leader_dies($from) } ],
	[ "the new shard's leader dies" => sub { leader_dies($to) } ],
);

# --- rounds ----------------------------------------------------------------------------------------------
# The worst that can happen to some steps is always tried, others take turns.
my %worst = ('after GONE' => "the new shard's leader dies", 'before DROP' => 'it is lost, and who asked dies');
my @cases = map {
	my $always = $worst{ $gates[$_][0] } || '';
	[ $gates[$_], (grep { $_->[0] eq $always } @faults)[0] || $faults[ ($seed + $_ * 8) % @faults ] ];
} 0 .. $#gates;
if ($ENV{KVD_SOAK}) {
	@cases = map { my $gate = $_; map { [ $gate, $_ ] } @faults } @gates;
	for my $i (0 .. $#all) {
		for my $k (grep { $_ != $i } 0 .. $#all) {
			my ($x, $y, $deaf) = (@all[ $i, $k ], $i < $k);
			my $name = $x->name . ($deaf ? ' and ' : ' does not reach ') . $y->name . ($deaf ? ' are parted' : '');
			push @cases, map { [ $_, [ $name => sub { parted($x, $y, $deaf) } ] ] } @gates;
		}
	}
}

# Of each write whose outcome nobody knows, a checker has to try when it was done: so a long run is several histories.
use constant CASES_A_HISTORY => 50;
my ($history, $passed, $histories) = (undef, undef, 0);

sub begin_histories
{
	my $n = ++$histories;
	$history = $both->record("h$n", '-p', "{bar}h$n-", '-c', 5, '-k', 4, '-r', 300, { uri => 'timeout=20s' });
	$passed = Kvd::Passed->start("p$n-", 4, @all);
	return;
}

sub end_histories
{
	my $report = $history->finish;
	cmp_ok($report->{ok}, '>', 0, "clients: $report->{ok} requests answered, $report->{unknown} in doubt");
	$history->check_history('their history is linearizable', '--moves');
	my $errors = $passed->finish;
	note explain $errors;
	$passed->check_history('... and that of clients whose requests are passed on', '--moves');
	return;
}

begin_histories();
my $journal = $both->journal('j', writers => 2, rate => 100, uri => 'timeout=60s');
$journal->wait_progress;

sub is_moved
{
	my $r = ctl('shard', 'moves', '--format', 'tsv');
	return 0 if $r->{code} != 0 || $r->{out} ne '';
	return (ctl('shard', '--format', 'tsv')->{out} =~ /^b\t.*\b$first-$last\b/m ? 'b' : 'a') eq $to;
}

# Its entries are deleted, too, whoever died before he had asked for that.
sub is_dropped
{
	my $r = eval {
		Kvd::Shards::step(leader($from)->client, 'KEEP', move => 0, other => 1, slots => [ $first, $last + 1 ]);
	};
	return $r && $r->{state} eq 'GONE' && $r->{flags} & 2;
}

my ($met, $done) = (0, 0);
for my $case (@cases) {
	if ($done++ > 0 && $done % CASES_A_HISTORY == 0) {
		end_histories();
		begin_histories();
	}
	my ($gate, $fault) = @$case;
	my $began = time;
	$links->set([ across($to, $from) ], gate => $gate->[1]);
	$r = ctl('shard', 'move', $to, "$first-$last");
	is($r->{code}, 0, "to $to: $gate->[0], $fault->[0]") or diag $r->{err};
	poll_until(sub { $links->at_gate || is_moved() }, 60, "the move to come to where it is: $gate->[0]");
	$met++ if $links->at_gate;
	$fault->[1]->();
	$_->heal for $links, @cluster{qw(a b)};
	poll_until(\&is_moved, 120, 'the move to end');
	poll_until(\&is_dropped, 120, 'the old shard to delete what has gone') if $gate->[0] eq 'before DROP';
	note sprintf '%.1f s', time - $began;
	($from, $to) = ($to, $from);
}
is($met, scalar @cases, 'each move was stopped where it should be');
$journal->wait_progress;

# --- what is there ---------------------------------------------------------------------------------------
end_histories();
$journal->finish;
$journal->verify;
$r = ctl('scan', '--prefix', '{t', '--format', 'tsv');
ok(join(' ', sort split /\n/, $r->{out}) eq join(' ', sort map {"$_\t$expected{$_}"} keys %expected),
	'each key is there once, with its value') or diag $r->{err};
for my $c (@cluster{qw(a b)}) {
	$c->no_crashes;
	is($c->stop_node($_, 'fast'), 0, $_->name . ' stops') for $c->nodes;
}
done_testing;
