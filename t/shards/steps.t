#!/usr/bin/perl
#
# steps.t - a range leaves a shard while clients read and write.
#
# Why so: what a client is told to be done must not be in a range that was given away before. So writes wait while the
# last changes are on their way (LEAVING), and are then done here or refused, never both.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Shards;

my $shards = Kvd::Shards->new(2)->start;
my ($n1, $n2) = $shards->nodes;
my $c = $n1->client(forwarded => 1);
my $mover = $n1->client(forwarded => 1);

# The slots of a quarter of this shard go to the other one, by move 1.
sub step
{
	my ($kind, $position) = @_;
	my %move = (move => 1, attempt => 5, other => 2, slots => [ 1000, 3000 ]);
	return Kvd::Shards::step($mover, $kind, %move, position => $position);
}

my (@moving, @staying);
for my $i (0 .. 400) {
	my $slot = Kvd::Shards::slot("key$i");
	push @{ $slot >= 1000 && $slot < 3000 ? \@moving : \@staying }, "key$i" if $slot < 8192;
}
is($c->put($_, 'old')->{status}, 'OK', "put $_") for @moving[ 0, 1 ], $staying[0];

is(step('OUT')->{state}, 'OWNED', 'another shard may copy');
is($c->put($moving[0], 'while it is copied')->{status}, 'OK', 'writes go on');

# --- frozen: reads are answered, writes wait -------------------------------------------------------------
my $frozen = step('FREEZE');
is($frozen->{state}, 'LEAVING', 'the range leaves');
cmp_ok($frozen->{fence}, '>', $frozen->{position}, 'a record behind it was written');
is($c->get($moving[0])->{value}, 'while it is copied', 'it is read');
is($c->put($staying[0], 'new')->{status}, 'OK', 'other ranges are written');
is(step('BACK', 8)->{state}, 'LEAVING', 'a late step changes nothing');
is(step('BACK', $frozen->{position})->{state}, 'OWNED', 'the range stays after all');
is($c->put($moving[0], 'again')->{status}, 'OK', '... and is written');

$frozen = step('FREEZE');
is($c->put($moving[0], 'waited')->{status}, 'OK', 'a write does not wait for ever if nobody ends a freeze');
is($c->get($moving[0])->{value}, 'waited', '... it is done here');
is(step('GONE', $frozen->{position})->{state}, 'OWNED', '... and the range is not given away by that freeze');

step('FREEZE');
my $slot = pack 'v', Kvd::Shards::slot($moving[1]);
my $steps = write_prefix() . pack('VVVV', 0, 4 | 16, 0, 0) . $slot x 2;
poll_until(sub { $c->call($CMD{DELETE_RANGE}, $steps)->{status} eq 'OK' }, 30, 'DELETE_RANGE to be done');
pass('DELETE_RANGE does not wait for ever either');
is($c->put($moving[1], 'old')->{status}, 'OK', 'put it again');

# --- gone: one of several writes that wait together ---------------------------------------------------------
my @ids;
do { # if this machine is slow, the freeze has ended before
	$c->answer($_, $CMD{PUT}) for @ids;
	$frozen = step('FREEZE');
	@ids = map { $c->request($CMD{PUT}, put_payload($_, 'too late')) } $staying[0], $moving[0], $staying[1];
} until step('GONE', $frozen->{position})->{state} eq 'GONE';
is(join(' ', map { $c->answer($_, $CMD{PUT})->{status} } @ids), 'OK WRONG_SHARD OK', 'each write is judged for itself');
my $r = $c->get($moving[0]);
is("$r->{status} $r->{detail}", 'WRONG_SHARD 1', 'reads are sent on, with the number of the move');
is($c->batch([ map { op(kind => 'put', key => $_, value => 'x') } $moving[0], $staying[0] ])->{status}, 'CROSS_SHARD',
	'a batch over both parts');
is(step('DROP')->{state}, 'GONE', 'its entries are deleted');
is($c->get($staying[0])->{value}, 'too late', '... no others');

# --- what a start finds ----------------------------------------------------------------------------------------
$n1->kill9('walwriter');
$n1->wait_restart(1);
$c = $n1->client(forwarded => 1);
is($c->get($moving[1])->{status}, 'WRONG_SHARD', 'after a crash the range has still gone');
is($c->get($staying[0])->{value}, 'too late', '... and the rest is here');

# --- bad input ---------------------------------------------------------------------------------------------------
$mover = $n1->client(forwarded => 1);
is($mover->call($NODE_CMD{SHARD_STEP}, $_)->{status}, 'BAD_REQUEST', 'refused: ' . unpack 'H*', $_)
	for '', "\2" . "\0" x 7, "\1" . "\0" x 7, "\1" . "\0" x 7 . "\x63" . "\0" x 40, "\0" x 8;
is($c->ping('x')->{payload}, 'x', 'the server goes on');

is($_->stop, 0, 'stop') for $n1, $n2;
done_testing;
