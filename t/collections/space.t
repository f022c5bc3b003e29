#!/usr/bin/perl
#
# space.t - however a large collection goes, that takes one operation, and its space comes back.
#
# Why so: only the head is deleted, and the sweeper finds the parts later. It must find all that are dead and none that
# lives. So the parts that it deletes are counted, and collections next to the deleted ones are read afterwards. Their
# keys differ only in zero bytes, which the keys of parts escape.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

use constant RECORD_PARTS => 12_000;

$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,512,8,8,' . RECORD_PARTS;
my $node = Kvd::Test->new('main')->init(snapshot_retention => 0, history_retention => 0)->start;
my ($c, $r) = ($node->client, Kvd::Redis->new($node->port));
my @STAYING = ('k', "k\0\0", "k\0\1", "k\1");

sub figure { return $c->stats->{ $_[0] } }
sub parts { return $r->call('KVD', 'VERIFY', $_[0]) }
sub others_intact
{
	is_deeply([ map { contents($r, $_) } @STAYING ], [ (expected('set', 20)) x @STAYING ], 'the others are intact');
	return;
}

fill($r, 'set', $_, 20) for @STAYING;
is(wait_swept($node), 0, 'live parts stay');

my %ways = (
	DEL => sub { $r->call('DEL', $_[0]) },
	SET => sub { $r->call('SET', $_[0], 'x') },
	expiry => sub { $r->call('PEXPIRE', $_[0], 300) },
	range => sub { $c->drop_range($_[0], "$_[0]\0") },
	RENAME => sub { $r->call(qw(RENAME small), $_[0]) },
);
my ($dead, @types) = (0, @TYPES);
$r->call(qw(SET small x));
my $written = figure('collection.parts_written');
for my $way (sort keys %ways) {
	my $key = $way eq 'range' ? "k\0" : "k\0$way";
	fill($r, shift @types, $key, 300);
	$dead += parts($key);
	$written = figure('collection.parts_written');
	$ways{$way}->($key);
	is(figure('collection.parts_written'), $written, "$way writes no part");
}
poll_until(sub { figure('collection.parts_swept') >= $dead }, 60, 'the parts to go, although nothing is written');
is(wait_swept($node), $dead, 'the sweeper has deleted exactly their parts');
others_intact();

fill($r, 'list', 'trimmed', 6000);
$written = figure('collection.parts_written');
$r->call(qw(LTRIM trimmed 5000 5989));
cmp_ok(figure('collection.parts_written') - $written, '<', 5, 'a large trim writes few parts');
fill($r, 'list', 'trimmed', 6010, 5991);
is(wait_swept($node) - $dead, 5010 + 2, 'the sweeper deletes its elements and both trash parts');
is(contents($r, 'trimmed'), expected('list', 6010, 5001), '... and no others');

fill($r, 'list', 'huge', 2 * RECORD_PARTS);
fill($r, 'hash', 'left', 300);
$c->checkpoint;
my ($ops, $bytes) = (figure('write.operations'), $c->estimate(start => '', unbounded => 1)->{disk_bytes});
$r->call(qw(DEL huge));
wait_swept($node);
cmp_ok(figure('write.operations') - $ops, '<', 100, 'very many parts go by one range deletion');

$dead = parts('left');
$node->kill9('reaper');
$r->call(qw(DEL left trimmed));
$c->checkpoint;
($c, $r) = ($node->restart->client, Kvd::Redis->new($node->port));
wait_swept($node);
poll_until(sub {
	$c->put('tick', 1);
	$c->checkpoint(compact => 1);
	return $c->estimate(start => '', unbounded => 1)->{disk_bytes} < $bytes / 20;
}, 60, 'the space to come back');
pass('the space comes back, also if the node has restarted in between');
others_intact();

fill($r, 'hash', "flushed$_", 20) for 1 .. 20;
$r->call('MSET', map { ("string$_", 1) } 1 .. 1000);
my $swept = wait_swept($node);
$r->call('FLUSHDB');
is(wait_swept($node), $swept, 'FLUSHDB of many keys leaves nothing to the sweeper');
fill($r, 'set', 'k', 10);
is(contents($r, 'k'), expected('set', 10), 'a key can be used again');
$node->stop;
done_testing;
