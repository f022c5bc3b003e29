#!/usr/bin/perl
#
# newer.t - the commands and options that came after Redis 7.0, on every way that a command can take.
#
# Why so: the random comparisons draw them only where Redis 8 or Valkey 9 is installed. These answers are theirs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Compare;
use Kvd::Paths;
use Kvd::Rdb;
use Kvd::Redis;

use constant { LATER => 4_000_000_000_000, DIGEST_OF_2 => 'fb95a7322f5da314' };

# Requests, and their answers as text_of() writes them.
my @CASES = map { [ split / => / ] } split /\n/, <<"END";
SET a 1 IFEQ 0 => nil
SET a 1 IFNE 0 => OK
SET a 2 IFEQ 0 GET => 1
SET a 2 IFEQ 1 PXAT @{[LATER]} => OK
SET a 3 IFNE 2 => nil
DIGEST a => @{[DIGEST_OF_2]}
SET a 3 IFDNE @{[DIGEST_OF_2]} => nil
SET a 3 IFDEQ @{[uc DIGEST_OF_2]} KEEPTTL GET => 2
PEXPIRETIME a => @{[LATER]}
SET a 4 IFDEQ short => ERR must be exactly 16 hexadecimal characters
SET a 4 NX IFEQ 3 => ERR syntax error
SET a 4 IFEQ => ERR syntax error
DELIFEQ a 2 => 0
DELEX a IFNE 3 => 0
DELIFEQ a 3 => 1
DIGEST a => nil
MSETEX 2 a 1 b 2 XX => 0
MSETEX 2 a 1 b 2 NX PXAT @{[LATER]} => 1
MSETEX 2 b 5 c 5 NX => 0
MSETEX 2 b 2 c 3 KEEPTTL => 1
MGET a b c => [1 2 3]
PEXPIRETIME b => @{[LATER]}
PEXPIRETIME c => -1
MSETEX 2 a 1 b => ERR wrong number of key-value pairs
MSETEX 0 a 1 => ERR invalid numkeys value
MSETEX 1 a 1 GET => ERR syntax error
MSETEX 1 a 1 EX 0 => ERR invalid expire time in 'msetex' command
DELEX b IFDEQ @{[DIGEST_OF_2]} => 1
HSET h f 1 g 2 => 2
SET h 1 IFEQ 1 => WRONGTYPE Operation against a key holding the wrong kind of value
DELEX h IFEQ 1 => ERR Key should be of string type if conditions are specified
HGETDEL h FIELDS 2 f => ERR The `numfields` parameter must match the number of arguments
HGETDEL h FIELDS 3 f f x => [1 nil nil]
HSCAN h 0 NOVALUES COUNT 5 => [0 [g]]
HGETDEL h FIELDS 1 g => [2]
EXISTS h => 0
ZADD z 1.5 m 2 n => 2
ZRANK z m WITHSCORE => [0 1.5]
ZREVRANK z m WITHSCORE => [1 1.5]
ZRANK z x WITHSCORE => nil
ZSCAN z 0 MATCH n NOSCORES => [0 [n]]
DELEX z => 1
XREAD STREAMS x + => nil
XADD x 1-1 f 1 => 1-1
XADD x 2-0 f 2 => 2-0
XREAD COUNT 5 STREAMS x + => [[x [[2-0 [f 2]]]]]
XDEL x 2-0 => 1
XREAD STREAMS x + => [[x [[1-1 [f 1]]]]]
INCREX n UBOUND 0 => [0 0]
INCREX n BYINT 5 PXAT @{[LATER]} ENX => [5 5]
INCREX n BYINT 5 UBOUND 7 SATURATE PXAT 1 ENX => [7 2]
INCREX n BYINT 9223372036854775807 PERSIST => [7 0]
PEXPIRETIME n => @{[LATER]}
INCREX n BYFLOAT -0.5 PERSIST => [6.5 -0.5]
INCREX n => ERR value is not an integer or out of range
INCREX n ENX => ERR ENX flag requires an expiration
INCREX n LBOUND 2 UBOUND 1 => ERR LBOUND can't be greater than UBOUND
INCREX n BYFLOAT 1 PXAT 1 => [7.5 1]
INCREX n => [1 1]
XDELEX s IDS 2 1 2 => [-1 -1]
@{[ join "\n", map {"XADD s $_ f v => $_-0"} 1 .. 8 ]}
XGROUP CREATE s g 7 => OK
XGROUP CREATE s other 8 => OK
XCLAIM s g c 0 1 2 3 FORCE JUSTID => [1-0 2-0 3-0]
XCLAIM s other c 0 1 2 5 FORCE JUSTID => [1-0 2-0 5-0]
XACKDEL s g IDS 2 1 x => ERR Invalid stream ID specified as stream command argument
XACKDEL s g IDS 2 1 => ERR The `numids` parameter must match the number of arguments
XACKDEL s g ACKED IDS 3 2 3 4 => [2 1 -1]
XTRIM s MAXLEN 5 ACKED => 2
XADD s ACKED MAXLEN 0 9 f v => 9-0
XDELEX s ACKED IDS 3 5 7 8 => [2 -1 2]
XDELEX s KEEPREF IDS 1 2 => [1]
XTRIM s MINID 6 DELREF => 2
XPENDING s other => [1 2-0 2-0 [[c 1]]]
XRANGE s - + => [[8-0 [f v]] [9-0 [f v]]]
END
my @REQUESTS = map { [ split / /, $_->[0] ] } @CASES;
my %EVENTS = (a => 'set set expire set del set expire', b => 'set expire set del', c => 'set',
	h => 'hset hdel hdel del', z => 'zadd del', x => 'xadd xadd xdel',
	n => 'incrby expire incrby incrbyfloat persist del incrby',
	s => 'xadd ' x 8 . 'xgroup-create ' x 2 . 'xgroup-createconsumer ' x 2 . 'xdel xtrim xadd xtrim xdel xtrim');

sub text_of
{
	my ($value) = @_;
	return ref $value ? '[' . join(' ', map { text_of($_) } @$value) . ']' : ($value // 'nil') =~ s/\A-(?=[A-Z])//r;
}

my $SCRIPT = 'return redis.pcall(unpack(ARGV))';
my %WAYS = (
	'one by one' => sub { map { $_[0]->ask($_) } @REQUESTS },
	'in a pipeline' => sub { $_[0]->ask(@REQUESTS) },
	'in MULTI' => sub { elements(($_[0]->ask(['MULTI'], @REQUESTS, ['EXEC']))[-1]) },
	has_lua() ? ('in scripts' => sub { $_[0]->ask(map { [ 'EVAL', $SCRIPT, 0, @$_ ] } @REQUESTS) }) : (),
);

sub try_ways
{
	my ($where, $node) = @_;
	my $server = { map { ($_ => Kvd::Redis->new($node->port)) } qw(admin listener) };
	$server->{listener}->call('PSUBSCRIBE', $_) for '__keyspace@*', 'end';
	for my $way (sort keys %WAYS) {
		my $client = Kvd::Redis->new($node->port);
		$server->{admin}->call('FLUSHALL');
		Kvd::Compare::events_of($server);
		$client->call('PING');
		my @answers = map { text_of(scalar value_of($_)) } $WAYS{$way}->($client);
		is_deeply([ map {"$CASES[$_][0] => $answers[$_]"} 0 .. $#CASES ], [ map {"$_->[0] => $_->[1]"} @CASES ],
			"$where, $way");
		is_deeply(Kvd::Compare::events_of($server), { map { ("__keyspace\@0__:$_" => " $EVENTS{$_}") } keys %EVENTS },
			'... with their events');
	}
	return;
}

my $pooled = Kvd::Paths::start($Kvd::Paths::POOLED, Kvd::Test->new('pooled')->init(%Kvd::Compare::EVENTS));
try_ways('in the pool', $pooled);
ok(Kvd::Paths::counters($pooled->client)->{pool}, 'the pool has served requests');

my $kvd = Kvd::Redis->new($pooled->port);
is_deeply($kvd->call(qw(WAITAOF 1 0 0)), [ 1, 0 ], 'WAITAOF on a single node');
# XXH3 has another formula for each of these ranges of lengths.
my %DIGESTS = (0 => '2d06800538d394c2', 1 => '5fbb498e55810a1a', 3 => '9cc1fec95ebf51c9', 4 => 'e289e0721e42670e',
	8 => '0f4df05e42c440ac', 9 => 'fc6f25f0a75407fa', 16 => '27a59f14dc0f32c8', 17 => '8a18fa345d9bb539',
	128 => 'cbcfcca8002a608a', 129 => '6fbf3387d289837d', 240 => 'd1a38d03113a4bd6', 241 => '1e504225fbc77709',
	1024 => '6f5461002d9b81d5', 1025 => '86bba0288c3a0f29', 5000 => '902d177d96f86c64');
sub bytes { my ($n) = @_; return join '', map { chr(33 + $_ * 7 % 90) } 0 .. $n - 1 }
is_deeply({ map { ($_ => (must($kvd, [ 'SET', 'd', bytes($_) ], [qw(DIGEST d)]))[1]) } keys %DIGESTS }, \%DIGESTS,
	"the digests are Redis'");

for my $peer (@Kvd::Redis::NEWER) {
SKIP: {
		my $port = start_redis($peer, qw(--repl-diskless-sync-delay 0)) // skip "$peer is not installed", 2;
		my ($redis, $said) = (Kvd::Redis->new($port), test_dir() . "/follow.$peer");
		$kvd->call('FLUSHALL');
		my $pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $pooled->port, 'import',
			"redis://127.0.0.1:$port", '--follow');
		poll_until(sub { -e $said && slurp($said) =~ /lag 0$/m }, 60, sub { 'lag 0: ' . slurp($said) });
		$redis->ask(@REQUESTS, [qw(HSET h f 1 g 2)], [qw(HGETDEL h FIELDS 1 f)], [qw(DELEX x)], [qw(DEL x)],
			[qw(SET end 1)]);
		poll_until(sub { $kvd->call(qw(EXISTS end)) }, 60, sub { 'the last key: ' . slurp($said) });
		kill 'TERM', $pid;
		is(Kvd::Test::wait_for($pid, 60), 0, "kvctl import follows these commands at $peer") or diag slurp($said);
		my @reads = ([qw(MGET a b c n)], [qw(PEXPIRETIME a)], [qw(PEXPIRETIME b)], [qw(HGETALL h)], ['DBSIZE'],
			[qw(XRANGE s - +)], [qw(XPENDING s other)]);
		is_deeply([ $kvd->ask(@reads) ], [ $redis->ask(@reads) ], '... and has the same keys');
	}
}
is($pooled->stop, 0, 'the node stops');

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1, settings => \%Kvd::Compare::EVENTS)->start;
my ($follower) = $cluster->followers;
wait_for_channels($cluster->nodes);
try_ways('at the leader', $cluster->leader);
try_ways('at a follower', $follower);

my ($waiter, $writer) = map { Kvd::Redis->new($follower->port) } 1, 2;
is_deeply((must($writer, [qw(SET a 1)], [qw(WAITAOF 1 1 0)]))[1], [ 1, 1 ], 'WAITAOF counts the follower');
$waiter->send_bytes(Kvd::Redis::encoded(qw(XREAD BLOCK 0 STREAMS empty +)));
poll_until(sub { $writer->call(qw(CLIENT LIST)) =~ /flags=b/ }, 60, 'a blocked client');
must($writer, ['MULTI'], [qw(XADD empty 1-1 f 1)], [qw(XADD empty 1-2 f 2)], ['EXEC']);
is(text_of(value_of($waiter->answer)), '[[empty [[1-1 [f 1]] [1-2 [f 2]]]]]',
	'XREAD with + waits at an empty stream, and misses no entry');

done_testing;
