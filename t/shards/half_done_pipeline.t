#!/usr/bin/perl
#
# half_done_pipeline.t - an outage does not close a program in the middle of a pipeline that has written (rule O13).
#
# Why so: redis-py sends the whole pipeline again after a close, also the requests whose answers it has read. With
# shards, the first write is done by another shard, while the node's own shard has no leader for the second.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my ($links, %shard) =
	Kvd::Shards::clusters({ election => 1000, settings => { redis_clients => 'plain' } }, a => 2, b => 1);
my @nodes = my ($node) = ($shard{a}->nodes, $shard{b}->nodes);
my ($OWN, $OTHER) = qw({b} {a}); # hash tags of the two shards
wait_for_channels(@nodes);

my @CASES = (
	[ 'a write after a write gets an error', qr/\A:1 -MASTERDOWN /, "INCR ${OTHER}1", "INCR $OWN" ],
	[ 'so does one after an EXEC', qr/ :1 -MASTERDOWN /, 'MULTI', "INCR ${OTHER}2", 'EXEC', "INCR $OWN" ],
	[ 'a write after a read closes', qr/\A\$-1 closed\z/, "GET ${OTHER}3", "INCR $OWN" ],
	[ 'so does an EXEC whose writes were only queued', qr/\A[^-]*closed\z/, 'MULTI', "INCR $OWN", 'EXEC' ],
);
my @clients = map { Kvd::Redis->new($node->port) } @CASES;
$_->ask([qw(CLIENT SETINFO LIB-NAME redis-py)], [ DEL => $OTHER ]) for @clients;

$shard{a}->isolate($node);
poll_until(sub { !$shard{a}->leader && Kvd::Redis->new($node->port)->call(qw(INFO replication)) =~ /link_status:down/ },
	60, 'the outage');
for my $i (0 .. $#CASES) {
	my (undef, undef, @lines) = @{ $CASES[$i] };
	$clients[$i]->send_bytes(join '', map { Kvd::Redis::encoded(split) } @lines);
}
for my $i (0 .. $#CASES) {
	my ($name, $wanted, @lines) = @{ $CASES[$i] };
	like(join('', map { eval { $clients[$i]->answer } // 'closed' } @lines) =~ tr/\r\n/ /sr, $wanted, $name);
}

$shard{a}->heal;
$_->stop for @nodes;
$links->stop;
done_testing;
