#!/usr/bin/perl
#
# half_done_pipeline.t - a pipeline that writes gets no close and no error that means "repeat" (rule O13).
#
# Why so: redis-py sends the whole pipeline again after a close, also the requests whose answers it has read. With
# shards, the first write is done by another shard, while the node's own shard has no leader for the second.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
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

my $REFUSED = qr/-ERR not done: [^-]*/;
my @CASES = (
	[ 'a write after a write gets an error', qr/\A:1 -ERR not done: /, "INCR ${OTHER}1", "INCR $OWN" ],
	[ 'so does one after an EXEC', qr/ :1 -ERR not done: /, 'MULTI', "INCR ${OTHER}2", 'EXEC', "INCR $OWN" ],
	[ 'so does a write after a read and a write that have shared a transaction', qr/ :1 $REFUSED\z/,
		"GET ${OTHER}4", "HSET ${OTHER}5 f v", "INCR $OWN" ],
	[ 'a write after a read closes', qr/\A\$-1 closed\z/, "GET ${OTHER}3", "INCR $OWN" ],
	[ 'so does an EXEC whose writes were only queued', qr/\A[^-]*closed\z/, 'MULTI', "INCR $OWN", 'EXEC' ],
);
my @clients = map { Kvd::Redis->new($node->port) } @CASES;
my ($cut, $full, $serial) = map { Kvd::Redis->new($node->port) } 1 .. 3;
$_->ask([ DEL => $OTHER ]) for @clients, $cut, $full, $serial;

$shard{a}->isolate($node);
poll_until(sub { !$shard{a}->leader && Kvd::Redis->new($node->port)->call(qw(INFO replication)) =~ /link_status:down/ },
	60, 'the outage');
for my $i (0 .. $#CASES) {
	my (undef, undef, @lines) = @{ $CASES[$i] };
	$clients[$i]->send_bytes(join '', map { Kvd::Redis::encoded(split) } @lines);
}

# In these pipelines, the write has its answer before the next piece is sent.
my ($write, $late) = map { Kvd::Redis::encoded(INCR => $_) } "${OTHER}6", $OWN;
$cut->send_bytes($write . substr $late, 0, 5);
$cut->answer;
$cut->send_bytes(substr $late, 5);
my $began = clock_gettime(CLOCK_MONOTONIC);
$full->ask([ SET => "${OTHER}7", 'x' x 6000 ]);
$full->send_bytes($late);
my $has_paused = clock_gettime(CLOCK_MONOTONIC) - $began > 0.9;
$serial->ask([ INCR => "${OTHER}8" ]);
$serial->send_bytes($late);

# The other shard's node has a leader, so it refuses these requests with CLUSTERDOWN, and closes nobody.
my ($mixed, $reads, $lone) = map { Kvd::Redis->new(($shard{b}->nodes)[0]->port) } 1 .. 3;
$mixed->call(SET => "${OTHER}value", "\r\n-TRYAGAIN x");
$mixed->send_bytes($late . $write . Kvd::Redis::encoded(GET => "${OTHER}value"));
$reads->send_bytes(join '', map { Kvd::Redis::encoded(GET => $_) } $OWN, "${OTHER}none");
$lone->send_bytes($late);

sub answers { my ($c, $n) = @_; return join '', map { eval { $c->answer } // 'closed' } 1 .. $n }
like(answers($cut, 1), qr/\A$REFUSED/, 'a pipeline continues after a piece that ends within a request');
SKIP: {
	skip 'this machine has paused between the pieces', 1 if $has_paused;
	like(answers($full, 1), qr/\A$REFUSED/, '... and after one that may have filled a buffer');
}
is(answers($serial, 1), 'closed', 'a small request after the answer to a small write begins a new pipeline');
like(answers($mixed, 3), qr/\A-ERR (?:not done|outcome unknown): .*\n:\d\r\n\$13\r\n\r\n-TRYAGAIN x\r\n\z/,
	'a refusal before a write has no word that makes a library repeat it, and a value keeps such a word');
like(answers($reads, 2), qr/\A-(?:CLUSTERDOWN|MASTERDOWN|TRYAGAIN) /, 'a pipeline of reads may be repeated');
like(answers($lone, 1), qr/\A-(?:CLUSTERDOWN|MASTERDOWN|TRYAGAIN|ERR outcome unknown)/, '... and so may a lone write');
for my $i (0 .. $#CASES) {
	my ($name, $wanted, @lines) = @{ $CASES[$i] };
	like(join('', map { eval { $clients[$i]->answer } // 'closed' } @lines) =~ tr/\r\n/ /sr, $wanted, $name);
}

$shard{a}->heal;
$_->stop for @nodes;
$links->stop;
done_testing;
