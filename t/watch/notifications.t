#!/usr/bin/perl
#
# notifications.t - events whose order or existence depends on how a command is logged.
#
# Why so: a put whose deadline passes before it is applied leaves only a tombstone, and LMOVE reads its source first.
# The expected notifications are those of Redis 7.0.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
my $node = Kvd::Test->new('main')->init->start;
my ($c, $s) = map { Kvd::Redis->new($node->port) } 1, 2;
$c->call(qw(CONFIG SET notify-keyspace-events KA));
$s->call(qw(PSUBSCRIBE __keyspace@0__:*));

sub notified
{
	my ($command) = @_;
	my @all;
	$c->call(@$_) for [ split / /, $command ], [qw(SET end 1)];
	push @all, join ' ', map {s/.*://r} @{ value_of($s->answer) }[ 3, 2 ] until @all && $all[-1] eq 'set end';
	return join ', ', @all[ 0 .. $#all - 1 ];
}

is(notified('SET k v PXAT 5'), 'set k, expire k, expired k', 'a deadline in the past');
notified('RPUSH from a b');
is(notified('LMOVE from to LEFT LEFT'), 'lpush to, lpop from', 'LMOVE');
is(notified('RPOPLPUSH from to'), 'lpush to, rpop from, del from', '... of the last element');
is(notified('LMOVE to to LEFT RIGHT'), 'rpush to, lpop to', '... within one list');

# The puts of a pipeline share a record, which is stamped after the first deadlines have passed.
my $w = Kvd::Watch->start($node->client, prefix => 'short/', page => 4096);
my $filler = 'x' x 2000;
$c->ask(map { [ 'SET', "short/$_", $filler, qw(PX 1) ] } 1 .. 1000);
poll_until(sub { !$c->call(qw(EXISTS short/1000)) }, 60, 'the keys to expire');
my %events;
$events{ $_->[1] } .= "$_->[0] " for map { [ split /[ =]/ ] } split /[;,] /,
	$w->text_until($node->client->put('other', 1)->{version});
is(scalar(grep { $_ eq 'put expire ' } values %events), 1000, 'each SET with PX 1 has a put and an expiry');

done_testing();
