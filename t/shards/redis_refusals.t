#!/usr/bin/perl
#
# redis_refusals.t - what shards cannot do for a Redis client is refused at once, and in the right words.
#
# Why so: a refusal that is taken for a passing one is tried again for ten seconds. The counter of commands shows such
# tries, so no time is measured.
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

sub said { my ($c, @lines) = @_; return join ' ', map { Kvd::Redis::as_line($_) } $c->ask(map { [split] } @lines) }

sub requests
{
	my $n = 0;
	for my $stats (map { $_->client->stats } $leader, $follower) {
		$n += $stats->{$_} for grep {/\Acommands?\.(?:batch|mget|get)\z/} keys %$stats;
	}
	return $n;
}

sub set_clients
{
	my ($kind) = @_;
	for my $node ($leader, $follower) {
		$node->kvctl(qw(config set redis_clients), $kind)->{code} == 0 or die "cannot set redis_clients\n";
		poll_until(sub { (@{ Kvd::Redis->new($node->port)->call(qw(CLUSTER SLOTS)) } > 1) == ($kind eq 'cluster') },
			60, "redis_clients = $kind");
	}
	return;
}

for my $node ($leader, $follower) {
	my $where = $node == $leader ? 'leader' : 'follower';
	my $c = Kvd::Redis->new($node->port);
	poll_until(sub { $c->call('SET', $far, 1) eq 'OK' }, 60, 'the other shard to serve');
	is(said($c, "WATCH $far", 'MULTI', "INCR $far", 'EXEC', 'MULTI', "INCR $far", 'EXEC'), 'OK OK QUEUED 2 OK QUEUED 3',
		"$where: a plain client's transactions go to the shard of their keys");
	is(said($c, "WATCH $far", "SET $far 1", 'MULTI', "INCR $far", 'EXEC'), 'OK OK OK QUEUED null',
		'... which sees a change');
	like(said($c, 'MULTI', "INCR $far", "INCR $near", 'EXEC', "GET $far"),
		qr/\AOK QUEUED CROSSSLOT .* EXECABORT .* 1\z/,
		'... and keys of two shards are refused');
	set_clients('cluster');
	my $before = requests();
	is($c->call('WATCH', $far), $moved, "$where: a cluster client's WATCH of another shard's key");
	is_deeply([ map { value_of($_) } $c->ask(['UNWATCH'], ['MULTI'], [ 'GET', $far ], ['EXEC']) ],
		[ 'OK', 'OK', $moved, 'EXECABORT Transaction discarded because of previous errors.' ], '... and MULTI');
	is($c->call('GET', $far), $moved, '... and GET');
	my $counted = requests() - $before;
	ok($counted >= 5 && $counted < 20, '... each at the first try') or diag $counted;
	$c->call('SET', $near, 1);
	like($c->call(@$_), qr/\AERR .* is not allowed in cluster mode\z/, "$where: $_->[0] knows no other database")
		for [ 'COPY', $near, $near, 'DB', 1 ], [ 'MOVE', $near, 1 ], [qw(SWAPDB 0 1)];
	set_clients('plain');
}

say_why('the key moves between MULTI and EXEC');
my @queued = map { Kvd::Redis->new($_->port) } ($leader, $follower) x 3;
$_->call('WATCH', $near) for @queued[ 2, 3 ];
is_deeply([ map { value_of($_) } $_->ask(['MULTI'], [ 'INCR', $near ]) ], [qw(OK QUEUED)], 'a write is queued')
	for @queued;
my $slot = Kvd::Shards::slot($near);
my $move = $leader->kvctl(qw(shard move b), $slot);
is($move->{code}, 0, 'shard move') or diag $move->{err};
Kvd::Shards::wait_moves($leader);
is(join(' ', map { said($_, 'EXEC') } @queued[ 2 .. 5 ]), 'null null 2 3',
	'EXEC follows the key, unless that is watched');
set_clients('cluster');
$moved =~ s/\d+/$slot/;
is($_->call('EXEC'), $moved, '... and names the new shard to a cluster client') for @queued[ 0, 1 ];

done_testing;
