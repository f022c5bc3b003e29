#!/usr/bin/perl
#
# libkv.t - leases and locks in libkv, against a real server.
#
# Why so: the library decides when a lease counts as lost, and which key a waiter has. Two waiters with one key would
# both hold the lock, and a key that is left behind on a live lease would block everybody.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Locks;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $c = $node->client;
my ($first, $second) = map { Kvd::Locks->start('kv://127.0.0.1:' . $node->port . '/?timeout=50s') } 1, 2;

my (undef, $lease) = $first->ask('grant 1000000');
my (undef, $left) = $first->ask('left');
ok($left <= 850_000 && $left > 700_000, "the program may rely on 0.85 TTL ($left ms)");
is($first->ask('put k v'), 'OK', 'a key goes on the lease');

my (undef, $token, $key) = $first->ask('lock job -1 alice');
is($key, "lock:{job}/$lease-0", 'a free lock is taken');
is_deeply([ $second->ask('holder job') ], [ 'OK', $token, 'alice' ], 'others see the holder');
$first->ask('proclaim bob');
is_deeply([ $second->ask('holder job') ], [ 'OK', $token, 'bob' ], '... and its new value');
$second->ask("use $lease");
is($second->ask('try job'), 'CONDITION_FAILED', 'another program with the same lease does not get it');
is($second->ask("lock job $_"), 'TIMEOUT', "... nor within $_ ms") for 0, 200;
is(scalar @{ line($c, 'job') }, 1, '... and has left the line');
is($second->ask('lock a}b -1'), 'USAGE', 'a bad name is refused');

# Others see the key before its writer has the answer. A signal in between cancels that write, and not the wait.
my $cancelled;
for my $try (1 .. 20) {
	$second->send('lock job -1');
	await_line($c, 'job', 2);
	$c->put('pause', $_) for 1 .. $try;
	kill 'USR1', $second->pid;
	$cancelled = $second->answer;
	$second->ask('renew');
	last if $cancelled ne 'OUTCOME_UNKNOWN';
}
is($cancelled, 'CLOSED', 'kv_cancel() ends a wait');
is(scalar @{ line($c, 'job') }, 1, '... and its key goes');

# The wait outlasts the TTL, which a second lease of the same length shows.
$second->ask('grant 4000');
$second->send('lock job -1');
await_line($c, 'job', 2);
my $clock = lease($c, 'grant', ttl => 4000)->{leases}[0]{id};
poll_until(sub { lease($c, 'show', id => $clock)->{status} ne 'OK' }, 60, 'a TTL to pass');
$first->ask('unlock');
is($second->answer, 'OK', 'kv_lock() renews the lease while it waits');
$second->ask('unlock');
is(($first->ask('try job'))[2], $key, 'the number of a key is used again');

is($first->ask('threads sum 4 15'), 'OK', 'threads share a handle, a lease and a lock');
is($c->get('{sum}count')->{value}, 60, '... and exclude each other');

my (undef, $kept) = $second->ask('grant 4000');
is($second->ask('keep'), 'OK', 'a thread keeps a lease');
is($second->ask('keep'), 'USAGE', '... but not two');
lease($c, 'revoke', id => unpack 'Q>', pack 'H*', $kept);
ok(poll_until(sub { ($second->ask('lost'))[1] }, 60, 'the callback'), 'it reports that the lease was revoked');
is($second->ask($_), 'LEASE_GONE', "... and so does $_") for 'left', 'renew', 'put k2 v', 'try free';

$node->restart;
is($first->ask('fenced k2 v'), 'OK', 'a lock outlasts a restart of the server');
is($first->ask('revoke'), 'OK', 'the lease is revoked');
is($node->client->get('k')->{status}, 'NOT_FOUND', '... with its keys');
is($first->ask('fenced k2 v'), 'CONDITION_FAILED', '... and the lock fences no write any more');
is($first->ask('unlock'), 'OK', 'a lost lock can be released');

# An unlock that fails: no server listens.
my $hasty = Kvd::Locks->start('kv://127.0.0.1:' . $node->port . '/?timeout=1s');
poll_until(sub { $hasty->ask('grant 1000000') eq 'OK' && $hasty->ask('lock left 1000') eq 'OK' }, 60, 'the lock');
$node->stop;
isnt($hasty->ask('unlock'), 'OK', 'a release fails without the server');
$node->start;
is(scalar @{ line($node->client, 'left') }, 1, '... and the key stays');
ok(poll_until(sub { $hasty->ask('renew'); !@{ line($node->client, 'left') } }, 60, 'the key to go'),
	'a renewal removes it');

$first->ask($_) for 'grant 1000000', 'keep', 'lock last -1';
is($_->finish, 0, 'kv_close() ends threads and frees locks') for $first, $second, $hasty;

done_testing();
