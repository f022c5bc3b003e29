#!/usr/bin/perl
#
# spanning.t - to a plain Redis client, three shards are one server: at rest, during moves, and with a shard down.
#
# Why so: the same cases run with ordered and with hashed keys. In one of the two sets, the third node has no pool, so
# that relays carry the parts from it and to it. KVD_SOAK=1 swaps the sets, and makes more moves.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha1_hex);
use List::Util qw(uniq);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { EACH => 40, MOVES => $ENV{KVD_SOAK} ? 24 : 4 };

# The keys that begin with these are in the first, second and third shard, however they are placed.
my ($A, $B, $C) = qw({b} {c} {d});
my @all = sort map { my $tag = $_; map {"${tag}k$_"} 1 .. EACH } $A, $B, $C;
my $has_lua = has_lua();
my (@nodes, $hashed);

sub client { return Kvd::Redis->new($nodes[ $_[0] % 3 ]->port) }
sub bytes { my ($c, @words) = @_; return ($c->ask(\@words))[0] }
sub fill { client(0)->ask(map { [ 'SET', $_, "of $_" ] } @all); return }
sub send_only { my ($c, @words) = @_; $c->send_bytes(Kvd::Redis::encoded(@words)); return $c }
sub next_value { return Kvd::Redis::value_of($_[0]->answer) }

sub shard
{
	my $r = $nodes[0]->kvctl('shard', @_);
	die "kvctl shard @_: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub begin_move
{
	my ($tag, $to) = @_;
	return shard('move', "s$to", $hashed ? Kvd::Shards::slot($tag) : ($tag, $tag =~ s/}/~/r));
}

sub move { begin_move(@_); return Kvd::Shards::wait_moves($nodes[0]) }

sub start_set
{
	my ($placement) = @_;
	$hashed = $placement eq 'hashed';
	my @third = ($hashed xor $ENV{KVD_SOAK}) ? (pool_backends => 0) : ();
	@nodes = map {
		Kvd::Test->new("$placement$_")->init(port => keep_port(), redis_clients => 'plain', $_ == 3 ? @third : ())
	} 1 .. 3;
	$_->start for @nodes;
	fill() if !$hashed;
	shard('add', "s$_", '127.0.0.1:' . $nodes[ $_ - 1 ]->port) for 2, 3;
	move($B, 2);
	move($C, 3);
	return;
}

# Each page is asked for at another node, as behind a load balancer.
sub scan
{
	my ($clients, @options) = @_;
	my ($cursor, @keys) = (0);
	for my $page (1 .. 1000) {
		my $answer = $clients->[ $page % @$clients ]->call('SCAN', $cursor, @options);
		return [$answer] if !ref $answer;
		push @keys, @{ $answer->[1] };
		die "the cursor $answer->[0] does not fit into an int\n" if $answer->[0] >= 2**31;
		return [ sort @keys ] if ($cursor = $answer->[0]) == 0;
	}
	return ['the scan does not end'];
}

sub wait_blocked
{
	my ($node) = @_;
	my $c = client($node);
	poll_until(sub { $c->call(qw(INFO clients)) =~ /^blocked_clients:1\r/m }, 60, 'the client to block');
	return;
}

sub check_keys
{
	my ($c) = @_;
	my @some = ("${C}k1", "${A}k1", 'none', "${B}k1", "${C}k1");
	fill();
	is_deeply($c->call('MGET', @some), [ map { $_ eq 'none' ? undef : "of $_" } @some ], 'MGET keeps the order');
	is_deeply($c->call('MGET', "${A}k1", 'none'), [ "of ${A}k1", undef ], '... also of two slots in one shard');
	is($c->call($_, @some), 4, $_) for qw(EXISTS TOUCH);
	is($c->call('DBSIZE'), 0 + @all, 'DBSIZE');
	is_deeply([ sort @{ $c->call(qw(KEYS *)) } ], \@all, 'KEYS');
	is_deeply([ sort @{ $c->call('KEYS', "${B}k4*") } ], [ "${B}k4", "${B}k40" ], '... with a prefix');
	is_deeply(scan([$c], qw(MATCH *k7 TYPE string)), [ map {"${_}k7"} $A, $B, $C ], 'SCAN with options');
	is(scalar uniq(map { substr $_, 1 + index($_, "\n"), 3 } $c->ask((['RANDOMKEY']) x 80)), 3, 'RANDOMKEY');
	is(join('', $c->ask([ 'SET', "${B}new", 1 ], [ 'DEL', @some, "${B}new" ], [ 'EXISTS', @some ],
		[ 'UNLINK', "${A}k2", "${C}k2" ])), "+OK\r\n:4\r\n:0\r\n:2\r\n", 'DEL and UNLINK in a pipeline');
	like(bytes($c, 'DEL', "${A}k3", 'k' x 70_000, "${B}k3"), qr/\A-ERR/, 'a DEL with a wrong key is refused');
	is($c->call('EXISTS', "${A}k3", "${B}k3"), 2, '... by all shards');
	for my $flush (qw(FLUSHDB FLUSHALL)) {
		fill();
		is(join('', $c->ask([$flush], [ 'EXISTS', @all ], ['RANDOMKEY'])), "+OK\r\n:0\r\n\$-1\r\n", $flush);
	}
	like(($c->ask(['MULTI'], ['RANDOMKEY'], ['EXEC']))[2], qr/-ERR several shards/,
		'RANDOMKEY in MULTI does not take an empty shard for the whole');
	return;
}

sub check_refusals
{
	my ($c) = @_;
	my $advice = $hashed ? 'the same {tag}' : 'kvctl shard gather --rest';
	my $apart = qr/\A-CROSSSLOT the keys '\Q$B\Ex' and '\Q$C\Ex' .*\Q$advice/;
	like(bytes($c, 'MSET', "${B}x", 1, "${C}x", 1), $apart, 'MSET over two shards names its keys');
	like(($c->ask(['MULTI'], [ 'SET', "${B}x", 1 ], [ 'SET', "${C}x", 1 ], ['EXEC']))[2], $apart, '... as MULTI does');
	like(bytes($c, 'EVAL', 'for i = 1, 2 do redis.call("SET", ARGV[i], 1) end', 0, "${B}x", "${C}x"), $apart,
		'... and a script') if $has_lua;
	is($c->call('EXISTS', "${B}x", "${C}x"), 0, '... which have written nothing');
	like(($c->ask(['MULTI'], $_, ['EXEC']))[2], qr/-ERR several shards/, "@$_ in MULTI gives no part for the whole")
		for ['DBSIZE'], ['FLUSHALL'], [qw(KEYS *)];
	$c->ask(['MULTI'], $_, [ 'SET', "${A}x", 1 ], ['EXEC']) for ['FLUSHDB'], ['DBSIZE'];
	$c->call('EVAL', 'redis.call("SET", KEYS[1], 1) redis.call("KEYS", "*")', 1, "${A}x") if $has_lua;
	is($c->call('DEL', "${A}x"), 0, '... and the commands around it write nothing');
	is(($c->ask([ 'WATCH', "${B}x", "${C}x" ], ['MULTI'], [ 'SET', "${B}x", 1 ], ['EXEC']))[3], "*-1\r\n",
		'EXEC fails after a WATCH that was refused');
	return;
}

sub check_scripts
{
	my ($c, $node) = @_;
	my $script = "return redis.call('INCR', ARGV[1]) -- $node";
	is($c->call('EVAL', $script, 0, "${B}s$node"), 1, 'a script that names no key follows the one that it uses');
	is($c->call('EVALSHA', sha1_hex($script), 0, "${_}s$node"), 1, '... and the other shards know its text') for $A, $C;
	is($c->call('EVAL_RO', 'return redis.call("GET", ARGV[1])', 0, "${B}s$node"), 1, '... also if it only reads');
	is(($c->ask(['MULTI'], [ 'EVAL', $script, 0, "${B}s$node" ], ['EXEC']))[2], "*1\r\n:2\r\n", '... and in MULTI');
	return;
}

sub check_pops
{
	my ($c, $node) = @_;
	my @lists = ("${C}l", "${A}l", "${B}l", "${C}m");
	$c->ask(map { [ 'RPUSH', $_, 'job' ] } @lists[ 1 .. 3 ]);
	is_deeply($c->call('BRPOP', @lists, 60), [ $_, 'job' ], 'BRPOP takes the first key that has a job')
		for @lists[ 1 .. 3 ];
	is(bytes($c, 'BLPOP', @lists, 0.1), "*-1\r\n", '... and times out');
	like(bytes($c, 'BLPOP', @lists, 'soon'), qr/\A-ERR timeout is not/, '... or reports a mistake');
	$c->call('ZADD', "${C}z", 1, 'one');
	like(bytes($c, 'BLPOP', @lists, "${C}z", 60), qr/\A-WRONGTYPE/, '... or a wrong type');
	is_deeply($c->call('BZMPOP', 60, 3, "${C}y", "${B}z", "${C}z", 'MIN'), [ "${C}z", [ [ 'one', 1 ] ] ], 'BZMPOP');
	my @popped =
		$c->ask((map { [ 'RPUSH', $_, 1, 2 ] } @lists[ 2, 3 ]), ([ 'LMPOP', 4, @lists, qw(LEFT COUNT 5) ]) x 3);
	is_deeply([ map { Kvd::Redis::value_of($_) } @popped[ 2 .. 4 ] ],
		[ (map { [ $_, [ 1, 2 ] ] } @lists[ 2, 3 ]), undef ],
		'LMPOP takes the keys in their order, and does not wait');
	like(bytes($c, 'LMPOP', 4, @lists, 'UP'), qr/\A-ERR syntax/, '... and reports a mistake');
	$c->call('ZADD', "${C}z", 1, 'one');
	is_deeply($c->call('ZMPOP', 2, "${B}z", "${C}z", 'MIN'), [ "${C}z", [ [ 'one', 1 ] ] ], 'ZMPOP');
	for my $list (@lists[ 1 .. 3 ]) {
		my $waiter = send_only(client($node), 'BLPOP', @lists, 0);
		wait_blocked($node);
		$c->call('RPUSH', $list, 'first', 'second');
		is_deeply(next_value($waiter), [ $list, 'first' ], "a push to $list wakes a waiter");
		is($c->call('LPOP', $list), 'second', '... which takes one job');
	}
	return;
}

# Returns what is wrong, or nothing. $n: the value that the counter has.
sub one_round
{
	my ($c, $clients, $n) = @_;
	my @pair = ("${A}t", "${B}t");
	my @cases = ([ [ 'EXISTS', @all ], ':' . @all ], [ ['DBSIZE'], ':' . (@all + 1) ],
		(map { [ [ 'SET', $_, 1 ], '+OK' ] } @pair), [ [ 'DEL', @pair ], ':2' ], [ [ 'RPUSH', "${B}q", 'j' ], ':1' ],
		[ [ 'BLPOP', "${A}q", "${B}q", 60 ], "*2\r\n\$4\r\n${B}q\r\n\$1\r\nj" ], [ [ 'WATCH', "${B}n" ], '+OK' ],
		[ ['UNWATCH'], '+OK' ], [ ['MULTI'], '+OK' ], [ [ 'INCR', "${B}n" ], '+QUEUED' ],
		[ ['EXEC'], "*1\r\n:" . ($n + 1) ],
		[ [ $has_lua ? ('EVAL', 'return redis.call("INCR", ARGV[1])', 0) : 'INCR', "${B}n" ], ':' . ($n + 2) ]);
	my @got = $n % 4 ? $c->ask(map { $_->[0] } @cases) : map { $c->ask($_->[0]) } @cases;
	my @wrong = map {"$cases[$_][0][0]: $got[$_]"} grep { $got[$_] ne "$cases[$_][1]\r\n" } 0 .. $#cases;
	my $scanned = scan($clients, qw(MATCH *k* COUNT 25));
	return @wrong, "@$scanned" eq "@all" ? () : "SCAN: @$scanned";
}

sub check_during_moves
{
	my @clients = map { client($_) } 0 .. 2;
	my ($n, @wrong) = (0);
	$clients[0]->ask(['FLUSHALL'], [ 'SET', "${B}n", 0 ]);
	fill();
	move($B, 1);
	my @waiters = map { send_only(client($_), 'BLPOP', "${A}w", "${B}w", 0) } 0 .. 2;
	for my $move (1 .. MOVES) {
		begin_move($B, $move % 3 + 1);
		poll_until(sub {
			push @wrong, one_round($_, \@clients, 2 * $n++) for (@clients) x 4;
			shard('moves') eq '';
		}, 120, 'the move to end');
	}
	is(join("", splice @wrong, 0, 5), "", "$n rounds of commands notice no move");
	$clients[0]->call('RPUSH', "${B}w", 1 .. 4);
	is(join(' ', sort map { next_value($_)->[1] } @waiters), '1 2 3', 'waiters whose keys moved apart get a job each');
	return;
}

# The range passes the scan in the order of the shards, and the next page begins in a range that has left.
sub check_scan_over_move
{
	my $c = client(0);
	my ($cursor, $keys) = @{ $c->call(qw(SCAN 0 MATCH *k* COUNT), EACH + 5) };
	move($B, 3);
	move($C, 1);
	my $rest = $c->call('SCAN', $cursor, qw(MATCH *k* COUNT 1000));
	is_deeply([ $rest->[0], sort @$keys, @{ $rest->[1] } ], [ 0, @all ], 'a SCAN continues after moves');
	return;
}

sub check_with_shard_down
{
	$nodes[2]->stop;
	is_deeply(client(0)->call('KEYS', "${C}k7*"), ["${C}k7"], 'a prefix of a running shard can be listed');
	my @reads = ([ 'MGET', "${A}k1", "${B}k1" ], ['DBSIZE'], [qw(KEYS *)], [qw(SCAN 0 COUNT 1000)],
		[ 'BLPOP', "${A}q", "${B}q", 1 ]);
	my @readers = map { send_only(client(0), @$_) } @reads;
	my @of_one_key = map { send_only(client(0), $_, "${B}k1") } qw(GET WATCH);
	my $deleter = send_only(client(0), 'DEL', "${A}k1", "${B}k1", "${C}k1");
	my $c = client(0);
	poll_until(sub { $c->call('EXISTS', "${A}k1") == 0 }, 60, 'the running shard to delete');
	my $flusher = send_only(client(0), 'FLUSHALL');
	like($readers[$_]->answer, qr/\A-CLUSTERDOWN nothing was done, because shard s3 /, "$reads[$_][0] names the shard")
		for 0 .. $#reads;
	like($_->answer, qr/\A-CLUSTERDOWN no node of the shard s3 /, '... as a command of one key does') for @of_one_key;
	like($deleter->answer, qr/\A-ERR .* deleted 2 of the keys, but shard s3 /, 'DEL says what was done');
	like($flusher->answer, qr/\A-ERR .* deleted their keys, but shard s3 /, '... and so does FLUSHALL');
	return;
}

sub check_cluster_clients
{
	my $c = client(1);
	fill();
	my $set = sub {
		my ($kind, $keys) = @_;
		$nodes[1]->kvctl(qw(config set redis_clients), $kind);
		ok(eval { poll_until(sub { client(1)->call('DBSIZE') == $keys }, 60); 1 }, "redis_clients = $kind");
	};
	$c->call(qw(CLUSTER SLOTS));
	is($c->call('DBSIZE'), 3 * EACH, 'CLUSTER SLOTS leaves a client plain');
	$set->(cluster => EACH);
	is($c->call('DBSIZE'), EACH, 'a client of Redis Cluster counts the keys of one shard');
	like(bytes($c, 'MGET', "${B}k1", "${C}k1"), qr/\A-CROSSSLOT Keys in request don't hash/, '... and gets CROSSSLOT');
	like(bytes($c, 'GET', "${C}k1"), qr/\A-MOVED /, '... and MOVED');
	$set->(plain => 3 * EACH);
	return;
}

for my $placement (qw(ordered hashed)) {
	subtest $placement => sub {
		start_set($placement);
		check_cluster_clients() if $hashed;
		for my $node (0, 2) {
			$_->(client($node), $node) for \&check_refusals, \&check_pops, $has_lua ? \&check_scripts : ();
			client(1)->call('FLUSHDB');
			check_keys(client($node));
		}
		check_during_moves();
		check_scan_over_move();
		check_with_shard_down() if $hashed == !!$ENV{KVD_SOAK};
		$_->stop for grep { $_->pid } @nodes;
	};
}
done_testing;
