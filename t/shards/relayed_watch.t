#!/usr/bin/perl
#
# relayed_watch.t - WATCH guards its transaction while the key leaves a shard that takes no links.
#
# Why so: a borrowed backend then relays WATCH and EXEC, and the key may move between any two steps. Each client changes
# the key that it watches, so no EXEC may succeed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(uniq);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { CLIENTS => 8, ROUNDS => 5, MOVES => $ENV{KVD_SOAK} ? 40 : 6 };

my @nodes = map { Kvd::Test->new("s$_")->init(port => keep_port(), $_ > 1 ? (pool_backends => 0) : ())->start } 1 .. 3;
my @clients = map { Kvd::Redis->new($nodes[0]->port) } 1 .. CLIENTS;
my @answers;

sub shard
{
	my (@words) = @_;
	my $r = $nodes[0]->kvctl('shard', @words);
	die "kvctl shard @words: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub shard_under_load
{
	my (@words) = @_;
	$_->send_bytes("WATCH m\r\nSET m 1\r\nMULTI\r\nINCR n\r\nEXEC\r\n" x ROUNDS) for @clients;
	my $out = shard(@words);
	for my $c ((@clients) x ROUNDS) {
		push @answers, join '', map { $c->answer } 1 .. 5;
	}
	return $out;
}

$clients[0]->call(qw(SET a 1));
shard('add', "s$_", '127.0.0.1:' . $nodes[ $_ - 1 ]->port) for 2, 3;
for my $move (1 .. MOVES) {
	shard_under_load('move', 's' . (2 + $move % 2), qw(m t));
	poll_until(sub { shard_under_load('moves') eq '' }, 120, 'the move');
}
is(join('', uniq @answers), "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n", 'each WATCH works, and stops its EXEC');
is(($clients[0]->ask([qw(WATCH m)], ['MULTI'], [qw(INCR n)], ['EXEC']))[3], "*1\r\n:1\r\n", '... only after a change');
Kvd::Shards::stop(@nodes);
done_testing;
