#!/usr/bin/perl
#
# pops.t - pops with several keys notice neither a move that parts the keys, nor a shard that is down for a while.
#
# Why so: the clients are at shards that take no part in the moves, so their maps lag. RANDOMKEY uses the same shards.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

sub client { return Kvd::Redis->new($_[0]->port) }
sub send_to { my ($node, @words) = @_; my $c = client($node); $c->send_bytes(Kvd::Redis::encoded(@words)); return $c }

subtest 'ordered keys' => sub {
	my @nodes = map { Kvd::Test->new("s$_")->init(port => keep_port(), $_ == 4 ? (pool_backends => 0) : ()) } 1 .. 4;
	$_->start for @nodes;
	my ($first, undef, @clients) = map { client($_) } @nodes;
	my $shard = sub { my $r = $nodes[0]->kvctl('shard', @_); $r->{code} == 0 ? $r->{out} : die $r->{err} };
	$first->call('MSET', map { ("k$_", 1) } 1 .. 999);
	$shard->('add', $_->name, '127.0.0.1:' . $_->port) for @nodes[ 1 .. 3 ];
	my @round = map { [ split ' ' ] } 'RPUSH y 1', ('LMPOP 2 a y LEFT') x 2, 'ZADD y 1 m', 'ZMPOP 2 a y MIN';
	my $expected = join '', $first->ask(@round);
	my @wrong;
	for my $to ((qw(s2 s1)) x 4, 's2') {
		$shard->('move', $to, qw(x z));
		poll_until(sub {
			push @wrong, grep { $_ ne $expected } map { join '', $_->ask(@round) } (@clients) x 8;
			$shard->('moves') eq '';
		}, 120, 'the move to end');
	}
	is($wrong[0], undef, 'LMPOP and ZMPOP notice no move');

	my $draws = sub { my ($n) = @_; scalar grep {/\ny/} $first->ask((['RANDOMKEY']) x $n) };
	$first->call(qw(SET y 1));
	cmp_ok($draws->(200), '<', 12, 'RANDOMKEY seldom finds the one key of a shard');
	$first->call('MSET', map { ("y$_", 1) } 1 .. 30_000);
	cmp_ok($draws->(100), '>', 80, '... and mostly one of a shard whose keys are too many to count');
	$_->stop for @nodes;
};

subtest 'a shard is down' => sub {
	my $shards = Kvd::Shards->new(3, redis_clients => 'plain');
	$shards->node('c')->append_conf(pool_backends => 0);
	my ($pooled, $down, $unpooled) = $shards->start->nodes;
	my (@waiters, @brief);
	$down->stop;
	for my $node ($pooled, $unpooled) {
		for my $pop ('BRPOP %s %s 0', 'BLMPOP 0 2 %s %s LEFT', 'BZPOPMIN %s %s 0', 'BZMPOP 0 2 %s %s MIN') {
			for my $names ([qw(b b)], [qw(a b)]) {
				my @keys = map { $shards->key_of($_) } @$names;
				push @waiters, [ send_to($node, split ' ', sprintf $pop, @keys), $keys[1], $pop ];
			}
		}
		push @brief, send_to($node, 'BLPOP', (map { $shards->key_of('b') } 1, 2), 1);
	}
	my $at_once = send_to($pooled, qw(LMPOP 2), (map { $shards->key_of('b') } 1, 2), 'LEFT');
	is($_->answer, "*-1\r\n", 'a pop times out, as it does with one key') for @brief;
	like($at_once->answer, qr/\A-CLUSTERDOWN .* shard b /, 'LMPOP does not wait');
	$down->start;
	for my $waiter (@waiters) {
		my ($c, $key, $pop) = @$waiter;
		client($pooled)->call($pop =~ /Z/ ? ('ZADD', $key, 1) : ('RPUSH', $key), 'job');
		like($c->answer, qr/\n$key\r.*\njob\r/s, "$pop has waited for the shard");
	}
	$_->stop for $shards->nodes;
};
done_testing;
