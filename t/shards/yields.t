#!/usr/bin/perl
#
# yields.t - a move whose range is written faster than it is copied, and one that takes long.
#
# Why so: a copy that never gets shorter rounds would never end, so writes have to wait for it a little. And a source
# keeps range deletions for the copy, but has room for so many only: clients must not meet that, however long it takes.
# A slow link makes the copy slow: it carries ten values a second, which the writers exceed on a busy machine, too.
#
use strict;
use warnings;
use POSIX ();
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Shards;

use constant RANGES => 400;    # metadata_size has room for 181
use constant { WRITERS => 4, LINK_RATE => 1_000_000, GONE => 10 };

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $shards = Kvd::Shards->new(2, metadata_size => '1MB', snapshot_retention => '100ms');
my $links = Kvd::Shards::links($shards->nodes);
my ($a, $b) = $shards->start->nodes;
my $key = $shards->key_of('a');
my $slot = Kvd::Shards::slot($key);

sub shard
{
	my $r = $a->kvctl('shard', @_);
	is($r->{code}, 0, "kvctl shard @_") or diag $r->{err};
	return;
}

sub slowed { return $a->client->stats('write')->{'write.slowed'} }

sub wait_moves
{
	my ($like, $what) = @_;
	return poll_until(sub { $a->kvctl('--format', 'table', 'shard', 'moves')->{out} =~ $like }, 60, $what);
}

# --- a long copy, under many range deletions ---------------------------------------------------------

my $c = $a->client(forwarded => 1);
is($c->put("{$key}k$_", 'x')->{status}, 'OK', "put $_") for 1 .. 3;
my $mover = Kvd::Shards::hold($b, 'mover');
shard('move', 'b', "$slot-$slot");
poll_until(sub { $a->kvctl('shard', 'moves')->{out} =~ /moving/ }, 60, 'the move to be given out');
shard('pause');
poll_until(sub { $b->client(forwarded => 1)->call($NODE_CMD{SHARD_MAP}, "\0" x 8)->{payload} =~ /^\d+\thashed\t1\t/m },
	60, 'b to hear of it');
kill 'CONT', $mover;
wait_moves(qr/\| paused/, 'the move to rest');
my $busy = 0;
for my $n (1 .. RANGES / 20) {
	my @ops = map { op(kind => "delete_range", key => "{$key}r$_", value => "{$key}r${_}z") }
		980 + $n * 20 .. 999 + $n * 20;
	poll_until(sub {
		my $status = $c->batch(\@ops)->{status};
		$busy++ if $status eq 'BUSY';
		die $status if $status !~ /OK|BUSY/;
		return $status eq 'OK';
	}, 60, 'range deletions to be taken while the move lasts');
}
note "$busy times there was no room";
my $own = $shards->key_of('b');
is($b->client(forwarded => 1)->batch([ op(kind => 'delete_range', key => "{$own}a", value => "{$own}b") ])->{status},
	'OK', 'what comes leaves room for range deletions of the new shard');
wait_moves(qr/\| paused/, 'it to rest still');
shard('resume');
poll_until(sub { $b->log =~ /this shard has the range now/ }, 60, 'it to go on');
is($b->kvctl('get', "{$key}k3")->{out}, 'x', 'the keys are there');

# --- writers that are faster than the copy -----------------------------------------------------------

$key = $shards->key_of('a');
$slot = Kvd::Shards::slot($key);
my $large = 'v' x 100_000;

sub start_writer
{
	my ($i) = @_;
	my ($parent, $stop) = ($$, 0);
	local $SIG{TERM} = sub { $stop = 1 };
	my $pid = fork // die "cannot fork: $!\n";
	return $pid if $pid;
	Kvd::Test::die_with_parent($parent);
	my $client = $a->client;
	until ($stop) {
		my $r = $client->put("{$key}$i", $large);
		next if $r->{status} eq 'OK';
		print STDERR "# a write failed: $r->{status} $r->{text}\n";
		POSIX::_exit(1);
	}
	POSIX::_exit(0);
}

# The last step of the move is held. If the writers paused and the mover came so far, a write ends its freeze.
my @hold_switch = ('b>a', hold => '-', gate => "ask $NODE_CMD{SHARD_STEP} " . GONE);
my @writers = map { start_writer($_) } 1 .. WRITERS;
$links->set(@hold_switch, rate => LINK_RATE);
shard('move', 'b', "$slot-$slot");
poll_until(sub {
	$links->set(@hold_switch) if $links->at_gate && $c->put("{$key}0", 'x')->{status} eq 'OK';
	return $a->kvctl('--format', 'table', 'shard', 'moves')->{out} =~ /writes to the range are slowed down/;
}, 60, 'writes to be slowed');
$links->set('b>a', hold => '-', gate => '-');
poll_until(sub { my @done = $b->log =~ /this shard has the range now/g; @done == 2 }, 120, 'the move to end');
for my $writer (@writers) {
	kill 'TERM', $writer;
	waitpid $writer, 0;
	is($?, 0, 'no write failed');
}

# --- the source slows writes to the range, for as long as it is asked to -----------------------------

$key = $shards->key_of('a');
$slot = Kvd::Shards::slot($key);
my $other = $shards->key_of('a');
my @move = (move => 1000, attempt => 100, other => 2, slots => [ $slot, $slot + 1 ]);
Kvd::Shards::step($c, 'OUT', @move);    # a number that no other move has, so this comes last
my $before = slowed();
Kvd::Shards::step($c, 'PACE', @move, position => 1_000_000);
is($c->put($other, $large)->{status}, 'OK', 'a write beside the range');
is(slowed(), $before, '... does not wait');
poll_until(sub {
	Kvd::Shards::step($c, 'PACE', @move, position => 1_000_000);    # it lasts for seconds
	$c->put($key, $large);
	return slowed() > $before;
}, 60, 'writes to the range to wait');
Kvd::Shards::step($c, 'END', @move);

is($_->stop, 0, $_->name . ' stops') for $a, $b;
done_testing;
