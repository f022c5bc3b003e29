#!/usr/bin/perl
#
# cliffs.t - a few commands that were right, but cost far more than their neighbours. redis-server is the control.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

my $port = Kvd::Redis::start_redis() // plan skip_all => 'redis-server 7.0 is not installed';
srand Kvd::Test::seed();
my $node = Kvd::Test->new('main')->init->start;
Kvd::Redis::wait_for_channels($node);
my ($kvd, $redis) = map { Kvd::Redis->new($_) } $node->port, $port;

sub logged { return $node->client->stats->{'log.bytes'} }
sub agree { my ($name, @requests) = @_; return is_deeply([ $kvd->ask(@requests) ], [ $redis->ask(@requests) ], $name) }
sub elements_of { return map { int rand 1e9 } 1 .. $_[0] }

agree('a dense HyperLogLog', [ 'PFADD', 'h', elements_of(3000) ], [qw(PEXPIREAT h 4000000000000)], [ 'PFADD', 'h',
	elements_of(12) ]);
my ($before, $changes) = (logged(), 0);
for my $element (elements_of(200)) {
	$changes += $kvd->call('PFADD', 'h', $element);
	$redis->call('PFADD', 'h', $element);
}
cmp_ok((logged() - $before) / $changes, '<', 2500, 'bytes of log for a PFADD that changes a register');
say_why('With a dozen elements at a time, some registers share a byte, and the last one ends the string.');
agree('any number of elements', map { [ 'PFADD', 'h', elements_of(rand() < 0.02 ? 13 : int rand 13) ] } 1 .. 12_000);
agree('... give the bytes of Redis, and keep the TTL', [qw(GET h)], [qw(PEXPIRETIME h)], [qw(STRLEN h)]);
$node->restart;
$kvd = Kvd::Redis->new($node->port);
agree('... also after a restart', [qw(GET h)], [qw(PFMERGE m h)], [qw(GET m)], [qw(PFCOUNT h m)]);
$redis->call(qw(PFCOUNT h));
$kvd->call('SET', 'h', $redis->call(qw(GET h)));
agree("an estimate that Redis has stored is not kept", (map { [ 'PFADD', 'h', $_ ] } elements_of(300)), [qw(GET h)]);

SKIP: {
	skip 'kvd was built without Lua', 2 if !has_lua();
	say_why('The script only notes the rename. Copying so many elements takes many times its limit.');
	$kvd->call('RPUSH', 'waiting', ('x' x 100) x 10_000) for 1 .. 30;
	$node->kvctl(qw(config set script_timeout 50ms));
	my $answer;
	poll_until(sub { ($answer = $kvd->call('EVAL', "redis.call('RENAME', KEYS[1], KEYS[2]) return 1", 2,
		qw(waiting paused)))
		!~ /the script takes more/ });
	is($answer, 1, 'a RENAME in a script does not count against script_timeout');
	is($kvd->call(qw(LLEN paused)), 300_000, '... and keeps all elements');
}

say_why('Two groups have runs of pending entries, with gaps, and with ids whose entries are deleted.');
my (%pending, @kept);
$kvd->ask(map { [ 'XADD', 's', $_, 'n', 1 ] } 1 .. 600);
for my $group (qw(a b)) {
	$kvd->ask([ qw(XGROUP CREATE s), $group, 0 ], [ qw(XREADGROUP GROUP), $group, qw(c COUNT 550 STREAMS s >) ]);
	my $is_stuck = 1;
	for my $id (1 .. 550) {
		$is_stuck = !$is_stuck if rand() < 0.1;
		$is_stuck ? $pending{$id}++ : $kvd->call('XACK', 's', $group, $id);
	}
}
rand() < 0.05 ? $kvd->call('XDEL', 's', $_) : ($pending{$_} || $_ > 550) && push @kept, "$_-0" for 1 .. 600;
$kvd->call(qw(XTRIM s MAXLEN 0 ACKED));
is_deeply([ map { $_->[0] } @{ $kvd->call(qw(XRANGE s - +)) } ], \@kept, 'a trim with ACKED keeps just what is needed');
$node->stop;
done_testing;
