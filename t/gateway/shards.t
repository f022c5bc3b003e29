#!/usr/bin/perl
#
# shards.t - a gateway serves shards like one server, and its clients notice no failure and no move.
#
# Why so: the gateway runs before the second shard is added, so its connections live through that, too. Writes are under
# way at each event, and each client counts its own key, which shows a gap or a double at once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { ROUNDS => 6 };

Kvd::Production->or_skip;
my $first = Kvd::Production->new(election => 1000, steady => 1, proxy => 0)->start;
my $second = Kvd::Cluster->new(letter => 'b', election => 1000, steady => 1, proxy => 0);
$second->{settings} = { (map { $first->admit($_->port) } $second->nodes), %{ $second->{settings} } };
$second->start;
$first->add_user(qw(narrow a:=rw x:=rw));

my $gateway = Kvd::Gateway->new('gw', $first)->start->wait_ready;
my @counters = qw(a:1 a:2 m:1 m:2 x:1 x:2);
my @clients = map { $gateway->redis } @counters;
my ($redis, $subscriber, $listener, $worker) = map { $gateway->redis } 1 .. 4;
$subscriber->ask([qw(SUBSCRIBE news)]);
$listener->ask([qw(SSUBSCRIBE x:news)]);
my $done = 0;

sub move { $first->administer(qw(shard move), @_); return }
sub said { my ($c, @all) = @_; return join "|", map { Kvd::Redis::as_line(($c->ask([ split / / ]))[0]) } @all }

sub work_one_round
{
	my ($wrong, $event) = @_;
	$done++;
	$worker->send_bytes(Kvd::Redis::encoded(qw(BLPOP x:jobs 0)));
	$clients[$_]->send_bytes(Kvd::Redis::encoded(INCR => $counters[$_])) for 0 .. $#clients;
	$clients[0]->send_bytes(Kvd::Redis::encoded(@$_, $done))
		for [qw(PUBLISH news)], [qw(SPUBLISH x:news)], [qw(RPUSH x:jobs)];
	$event->() if $event;
	push @$wrong, grep { $_ ne ":$done\r\n" } map { $_->answer } @clients;
	push @$wrong, grep { !/\A:/ } map { $clients[0]->answer } 1 .. 3;
	push @$wrong, grep { !/\r\n$done\r\n\z/ } map { $_->answer } $subscriber, $listener, $worker;
	return;
}

# The event happens during the middle round. The rounds go on until the condition holds.
sub work_through
{
	my ($what, $event, $until) = @_;
	my @wrong;
	work_one_round(\@wrong, $_ == ROUNDS / 2 ? $event : undef) for 1 .. ROUNDS;
	poll_until(sub { work_one_round(\@wrong) for 1 .. ROUNDS; $until->() }, 120, "the end: $what") if $until;
	return is_deeply(\@wrong, [], "$what: no error, gap or double");
}

sub have_moves_ended { my $r = $first->kvctl(qw(shard moves)); return $r->{code} == 0 && $r->{out} eq '' }

my $address = '127.0.0.1:' . ($second->nodes)[0]->port;
work_through('a shard is added', sub { $first->administer(qw(shard add s2), $address) });
work_through('keys move to it', sub { move(qw(s2 m y)) }, \&have_moves_ended);

subtest 'commands' => sub {
	is(said($redis, 'SET a:k 1', 'SET x:k 2', 'MGET x:k a:k none', 'EXISTS a:k x:k', 'DEL a:k x:k'),
		'OK|OK|2 1 null|2|2', 'keys of both shards');
	is(said($redis, 'DBSIZE'), scalar @counters, 'DBSIZE');
	like($redis->call(qw(INFO keyspace)), qr/^db0:keys=${\ scalar @counters},/m, 'INFO counts all shards');
	is_deeply([ sort @{ $redis->call(qw(KEYS *)) } ], \@counters, 'KEYS');
	my ($cursor, @keys) = (0);
	do { ($cursor, my $page) = @{ $redis->call(SCAN => $cursor) }; push @keys, @$page } while $cursor;
	is_deeply([ sort @keys ], \@counters, 'SCAN');
	is(said($redis, 'MULTI', 'INCR x:t', 'INCR m:t', 'EXEC'), 'OK|QUEUED|QUEUED|1 1', 'MULTI in the other shard');
	like(said($redis, 'MULTI', 'INCR x:t', 'INCR a:t', 'EXEC'), qr/CROSSSLOT.*EXECABORT/, '... and in two');
	is(said($redis, 'WATCH x:t', 'MULTI', 'INCR x:t', 'EXEC'), 'OK|OK|QUEUED|2', 'WATCH');
	$redis->call(qw(WATCH x:t));
	$worker->call(qw(INCR x:t));
	is(said($redis, 'MULTI', 'INCR x:t', 'EXEC', 'GET x:t'), 'OK|QUEUED|null|3', '... sees a change');
	$worker->send_bytes(Kvd::Redis::encoded(qw(BLPOP a:q x:q 0)));
	poll_until(sub { $redis->call(qw(CLIENT LIST)) =~ /flags=b/ }, 30, 'the worker to block');
	$redis->call(qw(RPUSH x:q 1 2));
	like($worker->answer, qr/x:q\r\n\$1\r\n1\r\n\z/, 'a pop that waits in both shards');
	is(said($redis, 'SELECT 1', 'SET k v', 'DBSIZE', 'FLUSHDB', 'SELECT 0'), 'OK|OK|1|OK|OK', 'another database');
	return if !has_lua();
	my $sha = $redis->call(qw(SCRIPT LOAD), 'return redis.call("INCR", KEYS[1])');
	is(said($redis, "EVALSHA $sha 1 x:s", "EVALSHA $sha 1 a:s"), '1|1', 'a script in each shard');
	is($redis->call(EVAL => 'return redis.call("INCR", "x:s")', 0), 2, '... also with a key that it does not name');
};

subtest 'a cache hears of changes in the other shard' => sub {
	my $cache = $gateway->redis;
	$cache->call(split / /) for 'HELLO 3', 'CLIENT TRACKING ON', 'GET x:cached';
	$redis->call(qw(SET x:cached 1));
	like($cache->answer, qr/invalidate.*x:cached/s, 'by an invalidation');
};

subtest 'a user learns no bound among the keys of others' => sub {
	my $narrow = $gateway->redis('narrow');
	is(said($narrow, 'MGET a:1 x:1'), "$done $done", 'its own keys are in both shards');
	my ($before, $after) = map { said($narrow, 'MULTI', "GET $_", 'GET a:1', 'EXEC') =~ s/'$_'/KEY/gr } 'l', 'n';
	is($before, $after, 'keys on both sides of a hidden bound get the same answer');
	like(said($narrow, 'KVD MAP'), qr/only the nodes/, 'a client cannot ask for the map');
};

subtest 'independent keys' => sub {
	$first->administer(qw(shard spread), '', qw(--independent --force));
	poll_until(sub { said($redis, 'MSET a:i 1 x:i 2') eq 'OK' }, 30, 'the gateway to learn the rule');
	is(said($redis, 'MULTI', 'SET a:i 2', 'SET x:i 3', 'EXEC'), 'OK|QUEUED|QUEUED|OK OK', 'a MULTI is split');
	is(said($gateway->redis('narrow'), 'MGET a:i x:i'), '2 3', 'each shard has its part');
};

subtest 'a forbidden key in one shard keeps the command from all shards' => sub {
	$first->add_user(qw(partial a:=rw x:=rw x:no=r));
	my @direct = map { Kvd::Redis->new($_->port) } ($first->followers)[0], $second->wait_leader;
	my @login = ([ AUTH => partial => $first->password('partial') ]);
	for my $client (@direct) {
		poll_until(sub { ($client->ask(@login))[0] eq "+OK\r\n" }, 30, 'the new user');
	}
	my @clients = ($gateway->redis('partial'), $direct[0]);
	for my $case (['DEL a:i x:no'], [ 'MSET a:i 9 x:no 9' ], [ 'MULTI', 'SET a:i 9', 'SET x:no 9', 'EXEC' ],
		[ 'GET x:i', 'UNLINK a:i x:no' ]) {
		for my $i (0, 1) {
			my $where = $i ? 'at a follower' : 'at the gateway';
			like(join('', $clients[$i]->ask(map { [ split / / ] } @$case)), qr/^-NOPERM/m, "@$case is refused $where");
			is(said($redis, 'GET a:i'), 2, '... and nothing is done');
			$redis->call(qw(SET a:i 2));
		}
	}
	$first->administer(qw(user grant partial x:no=rw));
	poll_until(sub { said($direct[1], 'DEL x:no') eq '0' }, 30, 'the other shard');
	is(said($clients[0], 'DEL a:i x:no'), 1, 'a new grant applies at once');
};

for my $shard ([ 'the other shard' => $second ], [ 'the coordinator shard' => $first ]) {
	my ($name, $cluster) = @$shard;
	my $leader = $cluster->wait_leader;
	work_through("the leader of $name is killed", sub { $cluster->kill9($leader) });
	$cluster->start_node($leader);
	$cluster->wait_settled;
	$leader = $cluster->wait_leader;
	work_through("the leader of $name freezes", sub { $cluster->stop($leader) });
	work_through('... and wakes up', sub { $cluster->cont($leader) });
	$cluster->wait_settled;
}

subtest 'all nodes of the coordinator shard freeze' => sub {
	$first->add_user(qw(late x:=rw));
	my $direct = Kvd::Redis->new($second->wait_leader->port);
	poll_until(sub { ($direct->ask([ AUTH => late => $first->password('late') ]))[0] eq "+OK\r\n" }, 30, 'the user');
	my $reader = $gateway->redis;
	is(said($gateway->redis('narrow'), 'GET x:1'), $done, 'a user works after the last change of users');
	$first->stop($_) for $first->nodes;
	like(eval { said($reader, 'GET a:1') } // 'closed', qr/\AMASTERDOWN/, 'a key of that shard gets an error');
	is(eval { said($reader, 'GET x:1') }, $done, '... and the connection still serves the other shard');
	is(eval { said($gateway->redis('narrow'), 'GET x:1') }, $done, 'so does a new login');
	like(eval { said($reader, 'AUTH late ' . $first->password('late')) }, qr/\AMASTERDOWN/,
		'... but none that the leader has not seen');
	like(eval { said($reader, 'AUTH narrow wrong') }, qr/\AWRONGPASS/, 'a wrong password is refused');
	$first->cont($_) for $first->nodes;
	$first->wait_settled;
	$gateway->wait_ready;
};
work_through('keys move back', sub { move(qw(s1 m y)) }, \&have_moves_ended);
is($gateway->metric('lost_answers_unknown_total'), 0, 'no outcome stayed unknown');

poll_until(sub { $first->kvctl(qw(shard remove s1))->{out} =~ /no longer a shard/ }, 40, 'the removal');
is(said($redis, 'MGET a:1 x:1', 'INCR a:1'), "$done $done|" . ($done + 1), 'the coordinator shard is removed');
my $next_ports = join '|', map { $_->port } $second->nodes;
poll_until(sub { $gateway->log =~ /the leader is at [\d.]+:($next_ports),/ }, 60, 'the gateway to follow the next one');
like($subscriber->answer, qr/\A-/, 'a subscriber learns that it may have missed messages');
$first->no_crashes;
$first->stop_node($_, 'fast') for $first->running;
$subscriber = $gateway->wait_ready->redis;
is(said($subscriber, 'SUBSCRIBE news'), 'subscribe news 1', 'without its nodes, the gateway takes subscribers');
is(said($redis, 'PUBLISH news again', 'INCR a:1'), '1|' . ($done + 2), '... and serves its old connections');
like($subscriber->answer, qr/again/, '... and their messages arrive');
is($gateway->stop, 0, 'the gateway stops');

$second->no_crashes;
$second->stop_node($_, 'fast') for $second->running;
done_testing;
