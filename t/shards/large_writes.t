#!/usr/bin/perl
#
# large_writes.t - a write of several records, while its keys move to another shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Large;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

my @nodes = map { Kvd::Test->new($_)->init(port => keep_port(), stuck_timeout => '10min')->start } qw(one two);
wait_for_channels(@nodes);
my $c = Kvd::Redis->new($nodes[0]->port);
my @write = ((large_write())[ 0, 1 ], 1, 'big:1');

sub kvctl { my $r = $nodes[0]->kvctl(@_); return $r->{code} == 0 ? $r->{out} : die "kvctl @_: $r->{err}" }

my $count = $c->call(@write);
kvctl(qw(shard add two), '127.0.0.1:' . $nodes[1]->port);
Kvd::Shards::wait_founded(@nodes);
kvctl(qw(shard move two big: big;));

my @wrong;
poll_until(sub {
	my @seen = ($c->call(@write), state_of($c));
	$count++ if $seen[0] !~ /\ACROSSSLOT/; # the range may move in pieces
	push @wrong, grep { $_ ne $count && !/\ACROSSSLOT/ } @seen;
	return (chains($nodes[1]))[0] > 0;
}, 120, 'the move');
is("@wrong", '', "each of $count writes has taken effect once, and whole");
Kvd::Shards::wait_moves($nodes[0]);
is(state_of(Kvd::Redis->new($nodes[1]->port)), $count, 'the other shard has all keys');

$_->stop for @nodes;
done_testing;
