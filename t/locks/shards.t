#!/usr/bin/perl
#
# shards.t - locks and leases through other shards, and while they move.
#
# Why so: a lease exists at each shard by itself. A client that goes on renewing only at the old shard believes that it
# holds a lock which has ended at the new one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Http;
use Kvd::Locks;
use Kvd::Proto qw(:all);
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # the look that a waiter takes each second would hide a lost wake-up

use constant TTL => 6000;

my $shards = Kvd::Shards->new(2, follower_requests => 'forward')->start;
my ($home, $away) = $shards->nodes;
my ($name) = grep { $shards->name_of($_) eq 'b' } map {"job$_"} 1 .. 100;
my ($other) = grep { $shards->name_of($_) eq 'a' } map {"job$_"} 1 .. 100;

sub program { return Kvd::Locks->start($shards->uri('timeout=50s')) }
sub leases_at { return map { sprintf '%016x', $_->{id} } @{ lease($_[0]->client, 'list')->{leases} } }
sub http { my $r = Kvd::Http->new($home->port)->ask($_[0], "/v1/$_[1]"); return decode_json($r->{body} || '{}') }

subtest 'clients that know no shards' => sub {
	my $c = $home->client;
	my $id = lease($c, 'grant', ttl => 600_000, key => "lock:{$name}/")->{leases}[0]{id};
	is_deeply([ [ leases_at($home) ], [ leases_at($away) ] ], [ [], [ sprintf '%016x', $id ] ],
		'a grant goes to the shard of its key');
	is($c->put("{$name}k", 'v', lease => $id)->{status}, 'OK', 'so does a put on the lease');
	is(lock_call($c, 'acquire', name => $name, lease => $id)->{position}, 0, '... and a lock');
	is(lock_call($c, 'try', name => $other, lease => $id)->{status}, 'LEASE_GONE',
		'the other shard does not know the lease');

	my $second = http(POST => "lease?ttl=10min&lock=$other")->{id};
	ok(http(POST => "lock/$other?lease=$second")->{token}, 'HTTP takes a lock here');
	is(http(GET => "lock/$name")->{line}[0]{lease}, sprintf('%016x', $id), '... and shows one of the other shard');
	is_deeply([ map { $_->{name} } @{ http(GET => 'lock')->{locks} } ], [ $other, $name ],
		'its list of locks has both shards');
	is_deeply([ map { $_->{shard} } @{ http(GET => 'lease')->{leases} } ], [qw(a b)], '... and so has that of leases');
	like($home->kvctl(qw(lock --list))->{out}, qr/\A$other\tholds.*\n$name\tholds.*\n\z/, '... and that of kvctl');
	is($home->kvctl(qw(lease revoke), $_)->{code}, 0, 'kvctl finds a lease at either shard')
		for $second, sprintf '%016x', $id;
};

subtest 'one lease for several shards' => sub {
	chomp(my $id = $home->kvctl(qw(lease grant 10min))->{out});
	is($home->kvctl('put', $_, 'v', '--lease', $id)->{code}, 0, 'a lease of kvctl takes a key of each shard')
		for $name, $other;
	$home->kvctl(qw(lease revoke), $id);
	is($home->kvctl('count')->{out}, "0\n", '... and its revocation deletes both');

	my $p = program();
	(undef, $id) = $p->ask("grant 600000 $name");
	is_deeply([ leases_at($home) ], [], 'a lease for one key is at its shard only');
	is($p->ask("put $other v"), 'OK', 'the handle grants it where it needs it');
	lease($away->client, 'revoke', id => unpack 'Q>', pack 'H*', $id);
	is($p->ask("put $name v"), 'LEASE_GONE', '... but not again where it has ended');
	$p->ask('revoke');
	is_deeply([ map { leases_at($_) } $home, $away ], [], 'no lease is left');
	$p->finish;
};

subtest 'a flush keeps the locks' => sub {
	for my $node ($home, Kvd::Test->new('ordered')->init->start) {
		my ($c, $r) = ($node->client, Kvd::Redis->new($node->port));
		chomp(my $id = $node->kvctl(qw(lease grant 10min))->{out});
		my @names = grep { $shards->name_of($_) eq 'a' } map {"flushed$_"} 1 .. 120;
		lock_call($c, 'acquire', name => $_, lease => unpack 'Q>', pack 'H*', $id) for @names;
		my $locks = $node->kvctl(qw(lock --list))->{out};
		my @flushes = ([ 1, ['FLUSHDB'] ], [ 1100, ['FLUSHALL'] ]);
		push @flushes, [ 1, ['MULTI'], ['FLUSHALL'], ['EXEC'] ] if $node != $home;    # it would need both shards
		my @namesake = ([qw(SELECT 1)], [ 'SET', Kvd::Locks::line($c, $names[0])->[0]{key}, 1 ], [qw(SELECT 0)]);
		push @flushes, map { [ 1, @$_ ] } [ [ 'EVAL', "return redis.call('flushall')", 0 ] ], [ [qw(SWAPDB 0 1)] ],
			map { [ ['FLUSHALL'], @namesake, [ 'SWAPDB', @$_ ] ] } [ 0, 1 ], [ 1, 0 ] if $node != $home;
		for (@flushes) {
			my ($keys, @commands) = @$_;
			must($r, [ 'MSET', map { ("{$other}$_", 1) } 1 .. $keys ],
				map { [ 'MSET', "a{$_}", 1, "lock:{$_}/plain", 1, "z{$_}", 1 ] } @names);
			$node->kvctl('put', $other, 'v', '--lease', $id);
			must($r, @commands);
			is($node->kvctl(qw(lock --list))->{out}, $locks, "$commands[0][0] keeps holders and tokens");
			is(0 + $node->kvctl('count')->{out}, scalar @names, '... and no other key');
		}
		$node->kvctl(qw(lease revoke), $id);
	}
};

subtest 'a flush with more keys between its locks than one write takes' => sub {
	local $ENV{KVD_TEST_BOUNDS_SHIFT} = 10; # one write takes 64 such keys
	my $node = Kvd::Test->new('crowded')->init(placement => 'hashed', port => keep_port())->start;
	my $added = Kvd::Test->new('added')->init(port => keep_port())->start;
	my ($c, $r) = ($node->client, Kvd::Redis->new($node->port));
	my $id = lease($c, 'grant', ttl => 600_000)->{leases}[0]{id};
	my $count = sub { 0 + $node->kvctl('count')->{out} };
	my $neighbours = [ 'MSET', map { ("a{near}$_", 1, "z{near}$_", 1) } 1 .. 100 ];
	my $fill = sub { must($r, $neighbours, map { [ 'SET', "key$_", 1 ] } 1 .. 3000) };
	lock_call($c, 'acquire', name => 'near', lease => $id);
	must($r, $neighbours);
	$r->ask(['MULTI'], ['FLUSHALL'], ['EXEC']);
	is($count->(), 1, 'the keys in the slot of a lock need no room in the write');

	lock_call($c, 'acquire', name => "many$_", lease => $id) for 1 .. 1199;
	my $locks = $node->kvctl(qw(lock --list))->{out};
	$fill->();
	like(($r->ask(['MULTI'], ['FLUSHALL'], ['EXEC']))[-1], qr/too many keys lie between the locks/, 'MULTI is refused');
	is($count->(), 4400, '... and deletes nothing');
	is(join('', $r->ask([qw(MOVE key1 1)], ['FLUSHDB'], [qw(SET after 1)])), ":1\r\n+OK\r\n+OK\r\n", 'FLUSHDB works');
	is($count->(), 1201, '... and deletes all other keys');
	is($node->kvctl(qw(lock --list))->{out}, $locks, '... but keeps more locks than there may be range deletions');
	like($r->call(qw(INFO keyspace)), qr/db1:/, '... and the other databases');

	for ([ qw(add s2), '127.0.0.1:' . $added->port ], ['rebalance']) {
		my $run = $node->kvctl('shard', @$_);
		$run->{code} == 0 or die $run->{err};
	}
	poll_until(sub { $node->kvctl(qw(shard moves))->{out} eq '' }, 120, 'the moves');
	$fill->();
	is($r->call('FLUSHALL'), 'OK', 'FLUSHALL works in two shards');
	is($count->(), 1200, '... and leaves only the locks');
	is((must($r, [qw(SELECT 1)], ['DBSIZE']))[1], 0, '... and nothing in the other databases');
	is(scalar(() = $added->log =~ /kvctl restore/g), 1, '... and logs one way to undo it');
	Kvd::Shards::stop($node, $added);
};

subtest 'a lock moves' => sub {
	my ($holder, $waiter) = (program(), program());
	$_->ask('grant ' . TTL . " lock:{$name}/") for $holder, $waiter;
	$holder->ask('keep');
	my (undef, $token) = $holder->ask("lock $name -1");
	$waiter->send("lock $name -1");
	await_line($away->client, $name, 2);
	my $plain = $away->client;
	my $id = lease($plain, 'grant', ttl => 600_000)->{leases}[0]{id};
	$plain->request($CMD{LOCK}, lock_payload('acquire', name => $name, lease => $id, deadline => 600_000));
	my $before = await_line($away->client, $name, 3);

	is($home->kvctl(qw(shard move a), Kvd::Shards::slot($name))->{code}, 0,
		'the slot of a lock with two waiters moves');
	Kvd::Shards::wait_moves($home);
	await_line($home->client, $name, 3);
	my $clock = lease($home->client, 'grant', ttl => TTL + 500)->{leases}[0]{id};
	poll_until(sub { lease($home->client, 'show', id => $clock)->{status} ne 'OK' }, 60, 'a TTL to pass');
	is_deeply(line($home->client, $name), $before, 'after a TTL, the line is the same at the new shard');
	is($holder->ask("fenced {$name}k v"), 'OK', 'the token of the holder still fences');
	$holder->ask('unlock');
	is(($waiter->answer)[1], $before->[1]{token}, 'the waiter of libkv has followed');
	is($waiter->ask('revoke'), 'OK', '... and so has its lease');
	is(lock_answer($plain->receive)->{token}, $before->[2]{token},
		'the wait of a client that knows no shards has followed, too');
	lock_call($plain, 'release', name => $name, lease => $id);
	cmp_ok(($holder->ask("try $name"))[1], '>', $before->[2]{token}, 'tokens go on rising');
	is($_->finish, 0, 'a program exits') for $holder, $waiter;
};

subtest 'a server becomes a shard' => sub {
	my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second);
	my $p = Kvd::Locks->start('kv://127.0.0.1:' . $first->port . '/?timeout=50s');
	my (undef, $id) = $p->ask('grant 600000');
	$p->ask('put m v');
	$first->kvctl(qw(shard add s2), '127.0.0.1:' . $second->port);
	$first->kvctl(qw(shard move s2 m n));
	Kvd::Shards::wait_moves($first);
	my $left = sub { (lease($second->client, 'list')->{leases}[0] || {})->{left} // 0 };
	my $aged = poll_until(sub { my $ms = $left->(); $ms && $ms < 598_000 && $ms }, 60,
		'the lease to age at the new shard');
	is($p->ask('renew'), 'OK', 'a handle that knew no shards renews its lease');
	cmp_ok($left->(), '>', $aged - 1, '... also at the new shard');
	$p->ask('revoke');
	is($first->kvctl(qw(get m))->{code}, 1, '... and revokes it there');
	$p->finish;
};

done_testing();
