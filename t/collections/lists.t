#!/usr/bin/perl
#
# lists.t - what a queue and an index cost in the server, and arguments at the edges of lists and blocking commands.
#
# Why so: the cost is counted in parts, never timed. test_list counts the same for millions of elements without a
# server; KVD_SOAK=1 does that here. The edges are too rare for the random comparison, so redis-server gets each one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant { BATCH => 2000, SIZE => $ENV{KVD_SOAK} ? 1_000_000 : 4000 };

my $node = Kvd::Test->new('main')->init(answering_as('redis7'))->start;
my ($c, $r) = ($node->client, Kvd::Redis->new($node->port));

# "parts read, parts written" of one command.
sub cost
{
	my (@words) = @_;
	my $before = $c->stats;
	die "@words fails\n" if ($r->ask(\@words))[0] =~ /\A(?:-|\$-1)/;
	my $after = $c->stats;
	return join ', ', map { $after->{"collection.parts_$_"} - $before->{"collection.parts_$_"} } qw(read written);
}

sub push_batch { my ($key) = @_; return $r->call('LPUSH', $key, 1 .. BATCH) }

push_batch('queue');
my @commands = ([qw(LPUSH queue job)], [qw(RPOP queue)], [qw(BRPOP queue 0)], [qw(LLEN queue)]);
my @first = map { cost(@$_) } @commands;
is_deeply(\@first, [ '0, 1', '1, 1', '1, 1', '0, 0' ], 'a push and a pop touch one part');
for (1 .. SIZE / BATCH) {
	push_batch('queue');
	$r->ask(([qw(RPOP queue 200)]) x (BATCH / 200));
}
is_deeply([ map { cost(@$_) } @commands ], \@first, '... also after ' . SIZE . ' of them');

my $length = 0;
for my $size (SIZE, 10 * SIZE) {
	$length = push_batch('long') while $length < $size;
	is(cost(qw(LINDEX long), $size / 2), '1, 0', "LINDEX among $size elements reads one");
}
is(cost(qw(LTRIM long 1000 -1000)), '0, 2', 'a large trim writes one part for each end');

SKIP: {
	my $port = start_redis() or skip 'redis-server 7.0 is not installed', 1;
	my ($least, $most) = qw(-9223372036854775808 9223372036854775807);
	my @requests = map { [ split / / ] } 'RPUSH l a b a c a', 'SET string x', (map {
		("LRANGE l $_ $most", "LRANGE l 0 $_", "LINDEX l $_", "LSET l $_ x", "LPOS l a MAXLEN $_", "LREM none $_ a",
			"LPOP none $_", "LMPOP $_ l LEFT", "LMPOP 1 none LEFT COUNT $_", "XREAD COUNT $_ STREAMS none 0",
			"XAUTOCLAIM none g c 0 0 COUNT $_", "XTRIM none MAXLEN ~ $_ LIMIT $_", "CLIENT UNBLOCK $_")
	} $least, $most),
		(map {"BLPOP string $_"} qw(-0 -0.0001 -0.001 0.0001 0x10 1e15 1e16 1e400 inf -inf nan 1s)),
		'XREAD BLOCK -1 STREAMS l 0', 'XREAD BLOCK 1.5 STREAMS l 0', 'XREAD COUNT 1 BLOCK', 'XREAD COUNT 1 STREAMS',
		'XREAD STREAMS a b c', 'XREADGROUP COUNT 1 NOACK STREAMS a 0', 'XREADGROUP COUNT 1 COUNT 1 GROUP g',
		'XADD s MAXLEN 1 NOMKSTREAM', 'XADD s MAXLEN ~ 1 *', 'XTRIM s MAXLEN ~', 'XGROUP CREATE s g 0 x', 'XGROUP x',
		'XINFO STREAM s x', 'CLIENT UNBLOCK x', 'CLIENT UNBLOCK 1 x', 'CLIENT UNBLOCK 1 ERROR x', 'LPOP l 1 2',
		(map {"COMMAND GETKEYS $_"} 'XREAD COUNT 1 STREAMS a b 0 0', 'XREADGROUP GROUP streams c STREAMS a >',
			'BLMPOP 0 2 a b LEFT', 'BLPOP a b 0', 'XINFO GROUPS a'),
		"LREM l $most a", "LTRIM l $least $least", 'EXISTS l';
	my ($wanted, $got) = map { [ $_->ask(@requests) ] } Kvd::Redis->new($port), $r;
	is(join("\n", map { "@{ $requests[$_] }: " . shown("$got->[$_], not $wanted->[$_]") }
		grep { $got->[$_] ne $wanted->[$_] } 0 .. $#requests), '', 'the edges are as in Redis');
}
is($node->stop, 0, 'the node stops');

done_testing;
