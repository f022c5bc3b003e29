#!/usr/bin/perl
#
# export_follow_target.t - kvctl export --follow outlasts what happens to a Redis in production, or names the cure.
#
# Why so: the unit for systemd gives up after the exit code 4, so only a cause that needs an operator may have it.
# CLIENT KILL stands for Redis' `timeout`, which would make the suite depend on speed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Proxy;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Terminal;
use Kvd::Test;
use Kvd::WayBack;

my @PLAIN = ('--save', '', qw(--repl-diskless-sync-delay 0));
my $redis = Kvd::WayBack::redis_or_skip()->start(@PLAIN);
my $node = Kvd::Test->new;
$node->init;
$node->start;
wait_for_channels($node);

sub in_kvd { return must(Kvd::Redis->new($node->port), map { ref ? $_ : [split] } @_) }
sub at { my ($server, @requests) = @_; return (must($server->client, map { ref ? $_ : [split] } @requests))[-1] }
sub way { my ($server, @o) = @_; return Kvd::WayBack->new($node, $server, nudge => sub { in_kvd('SET nudge 1') }, @o) }

say_why('A start while Redis loads its data.');
in_kvd(map { [ 'SET', "key:$_", 'x' x 2000 ] } 1 .. 100);
way($redis)->start->wait_round->end('HUP');
at($redis, 'CONFIG SET rdbcompression no', 'SAVE');
$redis->stop;
$redis->spawn(@PLAIN, qw(--key-load-delay 500000 --loading-process-events-interval-bytes 1024));
poll_until(sub { (eval { $redis->ask('PING') } // '') =~ /LOADING/ });
like(way($redis)->start->verdict, qr/\A3 .*LOADING/, 'may be repeated');
$redis->stop('KILL');
$redis->start(@PLAIN);

say_why('Redis closes the idle connection during each comparison.');
my $proxy = Kvd::Proxy->start(redis => "127.0.0.1:$redis->{port}");
$proxy->set('redis', delay => 50);
my $way = way($redis, url => 'redis://127.0.0.1:' . $proxy->port('redis'))->start;
my ($admin, $closed) = ($redis->client, 0);
$way->wait_for(sub {
	my $clients = $admin->call(qw(CLIENT LIST));
	$closed += $admin->call(qw(CLIENT KILL ID), $1)
		if $way->said =~ /^comparing.*\n\z/m && $clients =~ /cmd=(?:dump|scan)/
		&& $clients =~ /^id=(\d+) .* cmd=info /m;
	$way->said =~ /^following/m || $closed > 3;
}, 'the end of the comparison');
is(scalar(() = $way->said =~ /^comparing/mg), 1, "one comparison is enough ($closed closed)");
$way->end('KILL');
$proxy->stop;

say_why('A supervisor repeats --replace after the programs have gone back.');
for my $write ('SET order paid', 'SET kvd:export ended') {
	at($redis, $write);
	like(way($redis)->start('--replace')->verdict, qr/\A4 .*delete the key kvd:export first/s, "refused after $write");
}
is(at($redis, 'GET order'), 'paid', '... and Redis keeps their data');

SKIP: {
	skip 'there is no terminal', 3 if !has_terminal();
	my @redirected = (qw(setsid -wc sh -c), 'exec "$@" >/dev/null 2>&1', 'sh', way($redis)->command('--replace'));
	like(join(' ', @{ on_terminal({ answer => "n\n" }, @redirected) }{qw(code screen)}),
		qr/\A1 .*has not written\. This deletes .*Go on/s, 'a person is asked and told why, wherever the output goes');
	my $replace = sub {
		my (@meanwhile) = @_;
		at($redis, 'SET theirs 1');
		return on_terminal({ answer => sub { at($redis, @meanwhile); "y\n" } }, way($redis)->command('--replace'));
	};
	like($replace->('SET late 1', 'CLIENT KILL TYPE normal')->{screen}, qr/somebody else has written/,
		'a write during the question is noticed on new connections');
	like($replace->('CLIENT KILL TYPE normal', 'CONFIG SET maxmemory 1')->{screen}, qr/OOM .*raise Redis' maxmemory/,
		'without one, kvctl goes on, and a full Redis gets its cure');
	at($redis, 'CONFIG SET maxmemory 0');
}

say_why('What a Redis may still have from its former use.');
at($redis, 'FLUSHALL', 'ACL SETUSER no_exec on >pw ~* +@all -exec');
like(way($redis, url => "redis://no_exec:pw\@127.0.0.1:$redis->{port}")->start->verdict, qr/\A4 .*NOPERM/s,
	'a denied EXEC needs an operator');
my $worker = $redis->client;
$worker->send_bytes("BRPOP jobs 0\r\n");
poll_until(sub { at($redis, 'INFO clients') =~ /^blocked_clients:1/m });
like(way($redis)->start->verdict, qr/\A4 .*waits in a command such as BRPOP/, 'a worker that waits is refused');
at($redis, 'CLIENT KILL TYPE normal', 'SET old 1');
$way = way($redis)->start('--replace')->wait_round;
like($way->said, qr/This deletes 1 key .*set its appendonly to yes/s, 'a script hears of the deletion, and of dumps');
(my $reader = $redis->client)->send_bytes("XREAD BLOCK 0 STREAMS news 0\r\n");
poll_until(sub { at($redis, 'INFO clients') =~ /^blocked_clients:1/m });
ok(eval { $way->wait_round }, 'a reader may wait') or diag $@;
($worker = $redis->client)->send_bytes("BRPOP jobs 0\r\n");
poll_until(sub { at($redis, 'INFO clients') =~ /^blocked_clients:2/m });
in_kvd('RPUSH jobs 1');
like($way->end . at($redis, 'INFO clients'), qr/\A4.*^blocked_clients:2/ms, 'a later worker ends it, and gets no job');
at($redis, 'CLIENT KILL TYPE normal');

say_why('The import has been forgotten.');
at($redis, 'FLUSHALL', 'SET session 1 EX 1000');
my $log = test_dir() . '/import.log';
spew($log, '');
my $import = start_command({ err => $log }, kvd_bin('kvctl'), '-p', $node->port, 'import',
	"redis://127.0.0.1:$redis->{port}", '--follow');
poll_until(sub { slurp($log) =~ /^following/m }, 60, sub { slurp($log) });
like(way($redis)->start('--replace')->verdict, qr/\A4 .*copy this export back/, 'one that runs is found');
kill 'KILL', $import;
waitpid $import, 0;
poll_until(sub { at($redis, 'INFO replication') =~ /connected_slaves:0/ });
like(way($redis)->start('--replace')->verdict, qr/\A4 .*import --finish/, '... and one that was killed');
is(at($redis, 'DBSIZE') . join('', in_kvd('DEL session')), '11', 'both sides keep their keys');

say_why('Redis has too many clients.');
at($redis, 'FLUSHALL', 'ACL SETUSER u on >pw ~* +@all');
for my $login ('', 'u:pw@') {
	$way = way($redis, url => "redis://${login}127.0.0.1:$redis->{port}")->start->wait_round;
	$admin = $redis->client;
	must($admin, [qw(CONFIG SET maxclients 1)], [qw(CLIENT KILL TYPE normal)]);
	in_kvd('SET nudge 1');
	$way->wait_said(qr/max number of clients/);
	must($admin, [qw(CONFIG SET maxclients 100)]);
	ok(eval { $way->wait_round }, 'kvctl waits' . ($login && ', also with a login')) or diag $@;
	$way->end('KILL');
}

say_why('A failover.');
my $replica = Kvd::WayBack::redis_or_skip()->start(@PLAIN, '--replicaof', '127.0.0.1', $redis->{port});
$way = way($redis)->start->wait_round;
poll_until(sub { at($replica, 'INFO replication') =~ /master_link_status:up/ });
$way->wait_round;
at($redis, 'FAILOVER');
like($way->verdict, qr/\A4 .*is a replica: name its master/s, 'the old master is refused');
in_kvd('SET after 1');
ok(eval { ($way = way($replica))->start->wait_round }, 'the new one is continued') or diag $@;
is(at($replica, 'GET after'), 1, '... with the writes since');
$way->end('KILL');
at($replica, 'SET theirs 1', 'FAILOVER');
poll_until(sub { at($redis, 'ROLE')->[0] eq 'master' });
like(way($redis)->start->verdict, qr/\A4 .*key "theirs": only Redis has it/s, 'a write before a failover is found');
$replica->stop;

say_why("Redis' limits of a client.");
at($redis, 'FLUSHALL', 'CONFIG SET client-query-buffer-limit 1mb');
$way = way($redis)->start->wait_round;
in_kvd([ 'SET', 'wide', 'x' x 1_500_000 ]);
ok($way->wait_said(qr/raise Redis' client-query-buffer-limit/), 'a closed connection names them');
at($redis, 'CONFIG SET client-query-buffer-limit 1gb');
$way->wait_round->end('KILL');

say_why("A round that is longer than Redis' timeout. Each attempt takes at least six seconds.");
at($redis, 'FLUSHALL', 'CONFIG SET timeout 4');
$proxy = Kvd::Proxy->start(kvd => '127.0.0.1:' . $node->port);
$way = Kvd::WayBack->new([ kvd_bin('kvctl'), '-p', $proxy->port('kvd') ], $redis)->start->wait_said(qr/^following/m);
$proxy->set('kvd', rate => 1_000_000);
in_kvd([ 'RPUSH', 'long', ('x' x 1000) x 7000 ]);
ok(eval { $way->wait_for(sub { at($redis, 'EXISTS long') }, 'the list') }, 'is completed') or diag $@;
$way->end('KILL');
$proxy->stop;

my $conf = test_dir() . '/sentinel.conf';
spew($conf, '');
my $sentinel = Kvd::Launcher->new($redis->{program}, conf => $conf)->spawn('--sentinel');
poll_until(sub { eval { $sentinel->ask('PING') } });
like(way($sentinel)->start->verdict, qr/\A2 .*watches no master/, 'a sentinel without a master is refused');
$node->stop;
done_testing;
