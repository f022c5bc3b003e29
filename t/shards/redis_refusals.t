#!/usr/bin/perl
#
# redis_refusals.t - what shards cannot do for a Redis client is refused at once, and in the right words.
#
# Why so: a refusal that is taken for a passing one is tried again for ten seconds. The counter of commands shows such
# tries, so no time is measured. With ordered keys a client knows of no shards, and takes one shard's keys for all.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;

my ($links, %cluster) = Kvd::Shards::clusters(a => 3, b => 1);
my $leader = $cluster{a}->wait_leader;
my ($follower) = $cluster{a}->followers;
my ($far) = grep { Kvd::Shards::slot($_) >= 8192 } map {"t$_"} 0 .. 99;
my ($near) = grep { Kvd::Shards::slot($_) < 8192 } map {"t$_"} 0 .. 99;
my $moved = 'MOVED ' . Kvd::Shards::slot($far) . ' 127.0.0.1:' . $cluster{b}->wait_leader->port;
sub requests
{
	my $n = 0;
	for my $stats (map { $_->client->stats } $leader, $follower) {
		$n += $stats->{$_} for grep {/\Acommands?\.(?:batch|mget|get)\z/} keys %$stats;
	}
	return $n;
}

for my $node ($leader, $follower) {
	my $where = $node == $leader ? 'leader' : 'follower';
	my $c = Kvd::Redis->new($node->port);
	poll_until(sub { $c->call('SET', $far, 1) eq 'OK' }, 60, 'the other shard to serve');
	my $before = requests();
	is($c->call('WATCH', $far), $moved, "$where: WATCH of another shard's key");
	is_deeply([ map { value_of($_) } $c->ask(['UNWATCH'], ['MULTI'], [ 'GET', $far ], ['EXEC']) ],
		[ 'OK', 'OK', $moved, 'EXECABORT Transaction discarded because of previous errors.' ], '... and MULTI');
	$c->call(qw(CLUSTER SLOTS));
	is($c->call('GET', $far), $moved, '... and GET of a client that knows the slots');
	my $counted = requests() - $before;
	ok($counted >= 5 && $counted < 20, '... each at the first try') or diag $counted;
	$c->call('SET', $near, 1);
	like($c->call(@$_), qr/\AERR .* is not allowed in cluster mode\z/, "$where: $_->[0] knows no other database")
		for [ 'COPY', $near, $near, 'DB', 1 ], [ 'MOVE', $near, 1 ], [qw(SWAPDB 0 1)];
}

say_why('the key moves between MULTI and EXEC');
my @queued = map { Kvd::Redis->new($_->port) } $leader, $follower;
is_deeply([ map { value_of($_) } $_->ask(['MULTI'], [ 'INCR', $near ]) ], [qw(OK QUEUED)], 'a write is queued')
	for @queued;
my $slot = Kvd::Shards::slot($near);
my $move = $leader->kvctl(qw(shard move b), $slot);
is($move->{code}, 0, 'shard move') or diag $move->{err};
my $asker = Kvd::Redis->new($leader->port);
$moved =~ s/\d+/$slot/;
poll_until(sub { $asker->call('WATCH', $near) eq $moved }, 120, 'the slot to move');
is($_->call('EXEC'), $moved, 'EXEC names the new shard') for @queued;

say_why('ordered keys: k5 and what follows is on the second shard');
my $first = Kvd::Test->new('first')->init(port => keep_port())->start;
my $second = Kvd::Test->new('second')->init(port => keep_port())->start;
my $c = Kvd::Redis->new($first->port);
$c->call('MSET', map { ("k$_", 1) } qw(10 11 70 71));
for my $command ([ qw(shard add b), '127.0.0.1:' . $second->port ], [ qw(shard move b k5), '' ]) {
	my $r = $first->kvctl(@$command);
	is($r->{code}, 0, "@$command[0, 1]") or diag $r->{err};
}
poll_until(sub { $c->call(qw(WATCH k70)) =~ /\AMOVED/ && $c->call(qw(GET k70)) eq 1 }, 120, 'the range to move');
for my $node ($first, $second) {
	$c = Kvd::Redis->new($node->port);
	poll_until(sub { ($c->call(qw(GET k10)) // '') . ($c->call(qw(GET k70)) // '') eq 11 }, 60, 'the map');
	is_deeply($c->call(qw(KEYS k7*)), [qw(k70 k71)], $node->name . ': KEYS of a prefix that one shard has');
	is_deeply($c->call(qw(SCAN 0 MATCH k1*)), [ 0, [qw(k10 k11)] ], '... and SCAN');
	like($c->call(@$_), qr/\AERR several shards have keys of this range/, "... but not @$_")
		for [qw(KEYS k*)], [qw(SCAN 0)], ['DBSIZE'], ['FLUSHALL'], ['FLUSHDB'];
}
is($first->kvctl('count')->{out}, "4\n", 'nothing was deleted');

done_testing;
