#!/usr/bin/perl
#
# grown_hashed.t - plain Redis clients of a server with hashed keys that grows to three shards, and shrinks to one.
#
# Why so: redis_clients has its default here, and the third node has no pool.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my @settings = ([ placement => 'hashed' ], [], [ pool_backends => 0 ]);
my ($first, $second, $third) =
	map { Kvd::Test->new("n$_")->init(port => keep_port(), @{ $settings[$_] })->start } 0 .. 2;

sub on { return Kvd::Redis->new($_[0]->port) }

sub next_answer
{
	my ($c, $patience_s) = @_;
	return IO::Select->new($c->socket)->can_read($patience_s) ? $c->answer : 'no answer';
}

sub administer
{
	my $r = $first->kvctl(@_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

# The tags {b}, {c} and {d} get to the first, third and second shard.
my $c = on($first);
$c->ask(map { [ 'SET', "key:$_", 1 ] } 1 .. 300);
for my $shard ([ s2 => $second, '10923-16383' ], [ s3 => $third, '5461-10922' ]) {
	administer(qw(shard add), $shard->[0], '127.0.0.1:' . $shard->[1]->port);
	administer(qw(shard move), @$shard[ 0, 2 ]);
	Kvd::Shards::wait_moves($first);
}

my $listed = $c->call(qw(SCAN 0 COUNT 1000))->[1];
is(scalar(grep { $_ eq "\$1\r\n1\r\n" } on($first)->ask(map { [ 'GET', $_ ] } @$listed)),
	300, 'a connection reads the keys in the order in which another one has listed them');

$c->call(qw(SET {d}k 1));
is_deeply(value_of(($c->ask(['MULTI'], [qw(KEYS {d}*)], ['EXEC']))[2]), [ ['{d}k'] ], 'KEYS in MULTI follows its tag');
is_deeply($c->call('EVAL', 'return redis.call("KEYS", "{d}*")', 0), ['{d}k'], '... and in a script') if has_lua();
like(join('', $c->ask(['MULTI'], [qw(SET {d}k 1)], [qw(SET {a}k 1)], ['EXEC'])),
	qr/CROSSSLOT .* the same \{tag\}/, 'two slots of another shard are refused with advice');

administer(qw(limit set {b}: --quota 120kB));
poll_until(sub { $c->call('SET', '{b}:k', 'x' x 130_000) =~ /\AOOM/ or !$c->call(qw(DEL {b}:k)) }, 60, 'the quota');
is($c->call('SET', '{b}:k', 'x' x 60_000), 'OK', 'a prefix with a tag has its whole limit');

# The shards answer by themselves after 25 seconds, so the waiter has to be gone before that.
for my $node ($first, $third) {
	my ($waiter, $other) = (on($node), on($node));
	my $id = $waiter->call(qw(CLIENT ID));
	$waiter->send_bytes(Kvd::Redis::encoded(qw(BLPOP {b}q {d}q 0)));
	poll_until(sub { $other->call(qw(INFO clients)) =~ /^blocked_clients:1\r/m }, 60, 'the client to block');
	sleep 1;    # until its questions have left, the waiter wakes by itself
	$other->call(qw(CLIENT UNBLOCK), $id, 'ERROR');
	like(next_answer($waiter, 20), qr/\A-UNBLOCKED/, 'CLIENT UNBLOCK ends a wait for several shards');
}

wait_for_channels($first, $second);
my ($staying, $leaving) = (on($first), on($second));
$_->call(qw(SUBSCRIBE news)) for $staying, $leaving;
for my $name (qw(s3 s2)) {
	poll_until(sub { $first->kvctl(qw(shard remove), $name)->{out} =~ /no longer a shard/ }, 120, "$name to go");
}
like(next_answer($leaving, 60), qr/\A-ERR .* was removed/, 'a subscriber at a removed shard is told');
like(on($second)->call(qw(SUBSCRIBE news)), qr/was removed/, '... and a new one is refused');
on($second)->call(qw(PUBLISH news late));
is(scalar(() = $staying->pending), 1, 'what is published there reaches the one shard that is left');
is(on($second)->call(qw(EXISTS key:1 key:2 {d}k)), 3, '... and so do other commands');
is(on($second)->call('DBSIZE'), $c->call('DBSIZE'), '... also those about all keys');

$_->stop for $first, $second, $third;
done_testing;
