#!/usr/bin/perl
#
# balance.t - a rebalance never cuts through a {tag}, and goes by live bytes. kvctl shard counts live keys.
#
# Why so: job queues run scripts on many keys with one tag, and leave much that is dead. Here the tag has most of the
# bytes, so any even cut would go through it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my ($one, $two, $r);

sub start
{
	my ($name) = @_;
	$_->stop for grep {$_} $one, $two;
	($one, $two) = map { Kvd::Test->new("$name$_")->init(port => keep_port())->start } 1, 2;
	$r = Kvd::Redis->new($one->port);
	return;
}

sub add { return $one->kvctl(qw(shard add s2), '127.0.0.1:' . $two->port) }
sub fill { my ($prefix, $n) = @_; return $r->ask(map { [ 'SET', $prefix . (1000 + $_), 'x' x 1000 ] } 1 .. $n) }
sub counts { return map { (split /\t/)[6] } split /\n/, $one->kvctl(qw(shard --format tsv))->{out} }

sub rebalance
{
	$one->kvctl(qw(shard rebalance));
	Kvd::Shards::wait_moves($one);
	return;
}

for my $prefix ('{b}:', 'bull:{b}:') {
	start($prefix =~ /bull/ ? 'inner' : 'leading');
	fill(@$_) for [ 'a', 200 ], [ $prefix, 1000 ], [ '~', 200 ];
	like(add()->{err}, qr/keys stay ordered, permanently/, 'shard add warns of ordered keys');
	rebalance();
	cmp_ok((counts())[1], '>', 0, 'keys have moved');
	is($r->call('EVAL', 'return #redis.call("mget", KEYS[1], KEYS[2])', 2, "${prefix}1001", "${prefix}2000"), 2,
		"... but a script finds all of $prefix in one shard");
}
like($one->kvctl(qw(shard move s1), @$_)->{err}, qr/same \{tag\} stay in one shard/,
	"a move from $_->[0] to $_->[1] is refused")
	for [ '{b}:5', '~' ], [ 'z', '{b}:5' ];
is($one->kvctl(qw(shard move s2), '{b}', '{b~')->{code}, 0, 'a whole tag can move');

for my $placement (qw(hashed ordered)) {
	start($placement);
	$r->call(qw(SET key1001 x)) if $placement eq 'ordered';
	like(add()->{err}, qr/hashed, permanently/, 'shard add warns of hashed keys') if $placement eq 'hashed';
	add() if $placement eq 'ordered';
	fill('key', 1000);
	rebalance();
	my @before = counts();
	is($before[0] + $before[1], 1000, "$placement: kvctl shard counts the keys");
	$r->ask(map { ([ 'RPUSH', 'queue', 'x' x 900 ], [qw(LPOP queue)]) } 1 .. 10) for 1 .. 30;
	$r->ask([ 'RPUSH', "{queue}$_", ('x' x 10_000) x 50 ], [ 'LPOP', "{queue}$_", 50 ]) for 1 .. 2;
	is("@{[ counts() ]}", "@before", '... also after a queue has come and gone');
	my $planned = 0;
	$planned += (split /\t/)[5] for split /\n/, $one->kvctl(qw(shard rebalance --dry-run --format tsv))->{out};
	cmp_ok($planned, '<', 100_000, '... and that gives no reason to move much');
}

start('large');
$r->call('SET', $_, 'x' x ($_ eq 'big' ? 2_000_000 : 1)) for qw(a big z);
add();
$one->kvctl(qw(shard spread), '');
my $plan = $one->kvctl(qw(shard rebalance --dry-run));
like($plan->{err}, qr/stay uneven, because .* to "big\\x00" /, 'the bound after a large key is only one byte longer');
rebalance();
is(join(' ', map { $r->call('STRLEN', $_) } qw(a big z)), '1 2000000 1', '... and the keys on both sides are found');
$_->stop for $one, $two;
done_testing;
