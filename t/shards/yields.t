#!/usr/bin/perl
#
# yields.t - a move whose range is written faster than it is copied, and one that takes long.
#
# Why so: a copy that never gets shorter rounds would never end, so writes have to wait for it a little. And a source
# keeps range deletions for the copy, but has room for so many only: clients must not meet that, however long it takes.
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

use constant { KEYS => 50, RANGES => 400 };    # metadata_size has room for 181

my $shards = Kvd::Shards->new(2, metadata_size => '1MB', snapshot_retention => '100ms')->start;
my ($a, $b) = $shards->nodes;
my $key = $shards->key_of('a');
my $slot = Kvd::Shards::slot($key);

sub shard
{
	my $r = $a->kvctl('shard', @_);
	is($r->{code}, 0, "kvctl shard @_") or diag $r->{err};
	return;
}

sub mover { my $pid; poll_until(sub { ($pid) = @{ $b->children->{mover} || [] } }, 60, 'a mover'); return $pid }
sub slowed { return $a->client->stats('write')->{'write.slowed'} }

sub wait_moves
{
	my ($like, $what) = @_;
	return poll_until(sub { $a->kvctl('--format', 'table', 'shard', 'moves')->{out} =~ $like }, 60, $what);
}

# --- a long copy, under many range deletions ---------------------------------------------------------

my $c = $a->client(forwarded => 1);
is($c->put("{$key}k$_", 'x')->{status}, 'OK', "put $_") for 1 .. 3;
Kvd::Shards::without_movers($b);
shard('move', 'b', "$slot-$slot");
poll_until(sub { $a->kvctl('shard', 'moves')->{out} =~ /moving/ }, 60, 'the move to be given out');
shard('pause');
poll_until(sub { $b->client(forwarded => 1)->call($NODE_CMD{SHARD_MAP}, "\0" x 8)->{payload} =~ /^\d+\thashed\t1\t/m },
	60, 'b to hear of it');
kill 'CONT', mover();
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

sub in_background
{
	my ($what) = @_;
	my ($pid, $stop) = (fork // die, 0);
	return $pid if $pid;
	local $SIG{TERM} = sub { $stop = 1 };
	$what->() until $stop;
	POSIX::_exit(0);
}

my $parent = $$;
my @writers = map {
	my ($i, $client) = ($_ * 1000, undef);
	in_background(sub {
		POSIX::_exit(2) if getppid() != $parent;
		$client ||= $a->client(timeout => 60);
		my $r = $client->put("{$key}" . $i++ % KEYS, $large);
		return if $r->{status} eq 'OK';
		print STDERR "# a write failed: $r->{status} $r->{text}\n";
		POSIX::_exit(1);
	});
} 1 .. 4;
my $pid = mover();
my $slow = in_background(sub {    # the copy gets little of the time
	POSIX::_exit(2) if getppid() != $parent;
	kill 'STOP', $pid;
	select undef, undef, undef, 0.15;
	kill 'CONT', $pid;
	select undef, undef, undef, 0.005;
});
shard('move', 'b', "$slot-$slot");
wait_moves(qr/writes to the range are slowed down/, 'writes to be slowed');
poll_until(sub { my @done = $b->log =~ /this shard has the range now/g; @done == 2 }, 120, 'the move to end');
for my $child (@writers, $slow) {
	kill 'TERM', $child;
	waitpid $child, 0;
	is($?, 0, $child == $slow ? 'the copy was slow' : 'no write failed');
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
