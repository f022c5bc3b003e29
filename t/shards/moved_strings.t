#!/usr/bin/perl
#
# moved_strings.t - a move sends only the changed chunks of a large string again (rule K11).
#
# Why so: a few SETBITs would otherwise keep it from ending. Heads arrive before their chunks, and no reader at the
# target may notice that.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::StopPoint;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my $shards = Kvd::Shards->new(2)->start;
my ($source, $target) = $shards->nodes;
wait_for_channels($_) for $source, $target;
my $r = Kvd::Redis->new($source->port);
my $slot = Kvd::Shards::slot('b');
my %want = ('{b}changed' => 'abc' x 2_000_000, '{b}same' => 'def' x 10_000);
$r->call('APPEND', $_, $want{$_}) for sort keys %want;

sub figure { return $_[0]->client->stats->{ $_[1] } }

my $logged = figure($target, 'log.bytes');
my $point = Kvd::StopPoint->new(insert => $target->children->{mover}[0]);
$source->kvctl(qw(shard move b), "$slot-$slot");
$point->wait_held;
while (figure($target, 'log.bytes') < $logged + 100_000) {
	$point->advance;
	$target->client->put($shards->key_of('b'), 'the page before this is applied');
}
$r->call(qw(SETRANGE {b}changed 0 x));
substr $want{'{b}changed'}, 0, 1, 'x';
$source->stop;
$point->release;

# Only a shard that runs apart from the others scans values in ranges that it does not have.
my $apart = $target->dir . '/kvd.apart';
spew($apart, '');
is($target->restart->client->scan(start => '{b}a', end => '{b}z')->{status}, 'OK', 'a scan skips half a string');
unlink $apart or die "$apart: $!\n";
$target->restart;
$source->start;
Kvd::Shards::wait_moves($source);
my $came;
poll_until(sub { ($came) = $target->log =~ /(\d+) kB came/ }, 60, 'the end of the move');
cmp_ok($came, '<', 5800, 'the next mover copies only the rest, and the change');
for my $key (sort keys %want) {
	ok($target->client->get($key)->{value} eq $want{$key}, "$key has arrived");
	ok($target->client->history($key)->{events}[0]{value} eq $want{$key}, '... also for history');
}

# A pace lasts for some seconds only, so it is renewed for each write.
my $c = $target->client(forwarded => 1);
my @move = (other => 1, move => 99, attempt => 1, slots => [ $slot, $slot + 1 ]);
Kvd::Shards::without_movers($source, $target);
Kvd::Shards::step($c, 'OUT', @move);
$r = Kvd::Redis->new($target->port);

sub pauses
{
	my ($version) = @_;
	my $before = figure($target, 'write.slowed');
	for (1 .. 3) {
		Kvd::Shards::step($c, 'PACE', @move, position => 100_000_000, version => $version);
		$r->call(qw(APPEND {b}changed x));
	}
	return figure($target, 'write.slowed') - $before;
}
is(pauses(~0), 0, 'a slowed writer pays for its chunks');
cmp_ok(pauses(0), '>', 0, '... or for the whole string, if the target takes no chunks');
Kvd::Shards::stop($source, $target);
done_testing;
