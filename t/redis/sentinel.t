#!/usr/bin/perl
#
# sentinel.t - clients of Sentinel find the leader, and hear when another node leads.
#
# Why so: a client that is connected to a frozen leader sees no error. It changes nodes only when a sentinel publishes
# an event, and each library listens for other ones. Libraries also read fields that no document lists, so the answers
# are compared with those of a real Sentinel. For the libraries of npm, NODE_PATH says where they are.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 2000,
	settings => { sentinel_master_name => 'cache' })->start;
my $leader = $cluster->wait_leader;
my ($near, $far) = $cluster->followers;
my $dir = test_dir();

sub on
{
	my ($port, $version) = @_;
	my $c = Kvd::Redis->new($port);
	$c->call('HELLO', 3) if ($version || 2) == 3;
	return $c;
}

# The next message on this channel that matches.
sub heard
{
	my ($c, $channel, $pattern) = @_;
	my $message;
	do { $message = value_of($c->answer) } while $message->[-2] ne $channel || $message->[-1] !~ $pattern;
	return $message;
}

# --- questions -------------------------------------------------------------------------------------

my $c = on($near->port);
poll_until(sub { @{ $c->call(qw(SENTINEL REPLICAS cache)) } == 2 }, 60, 'a follower to know all addresses');
my %master = @{ $c->call(qw(SENTINEL MASTERS))->[0] };
is("@master{qw(name ip port flags num-slaves quorum)}", 'cache 127.0.0.1 ' . $leader->port . ' master 2 2',
	'SENTINEL MASTERS has the name of the setting');
is({ @{ $c->call(qw(SENTINEL MASTER other)) } }->{name}, 'other', 'any other name means the same master');
is("@{ $c->call(qw(SENTINEL GET-PRIMARY-ADDR-BY-NAME cache)) }", '127.0.0.1 ' . $leader->port,
	"Valkey's name for the question of the address");
is_deeply([ map { +{@$_}->{runid} } $c->call(qw(SENTINEL PRIMARY cache)), @{ $c->call(qw(SENTINEL PRIMARIES)) } ],
	[ ($master{runid}) x 2 ], '... and for the descriptions of the leader');
is(on($leader->port)->call(qw(SENTINEL MYID)), $master{runid}, 'all nodes agree on ids');
like($c->call(qw(SENTINEL CKQUORUM cache)), qr/\AOK [23] usable Sentinels/, 'SENTINEL CKQUORUM');

sub offsets_at
{
	my ($node) = @_;
	my @replicas = map { +{@$_} } @{ on($node->port)->call(qw(SENTINEL REPLICAS cache)) };
	return { map { @$_{qw(port slave-repl-offset)} } @replicas };
}
poll_until(sub { 2 == grep {$_} values %{ offsets_at($leader) } }, 60, 'the leader to know both offsets');
cmp_ok(offsets_at($near)->{ $near->port }, '>', 0, 'a follower gives its own offset');
is(offsets_at($near)->{ $far->port }, undef, '... and makes up none for the other follower');

# What a client can rely on: the types, and the names of the fields in their order.
sub form
{
	my ($answer) = @_;
	my $value = value_of($answer);
	return substr $answer, 0, 1 if !ref $value;
	return '*' . form((elements($answer))[0]) if ref $value->[0];
	my @kinds = map { /\A-?\d+\z/ ? 'number' : 'text' } @$value;
	return join ' ', $answer =~ /\A(.\d+)/, map { $_ % 2 || @$value == 2 ? $kinds[$_] : $value->[$_] } 0 .. $#$value;
}

# The bytes of a conversation, which a RESET ends.
sub conversation
{
	my ($port, $version) = @_;
	my $s = on($port, $version);
	$s->send_bytes(join '', map { Kvd::Redis::encoded(split / /) } 'UNSUBSCRIBE', 'PUNSUBSCRIBE x', 'SUBSCRIBE',
		'SUBSCRIBE +tilt -tilt +tilt', 'PSUBSCRIBE ?tilt', 'PING', 'PING x', 'PING x y', 'UNSUBSCRIBE +tilt +odown',
		'GET a', 'GET b', 'CLIENT GETNAME', 'UNSUBSCRIBE', 'UNSUBSCRIBE', 'PUNSUBSCRIBE', 'PING', 'SUBSCRIBE +tilt',
		'RESET', 'GET a');
	my @answers;
	push @answers, $s->answer while @answers < 2 || $answers[-2] ne "+RESET\r\n";
	return \@answers;
}

SKIP: {
	my $redis = start_redis() or skip 'redis-server 7.0 is not installed', 18;
	my ($replica, @sentinels) = map { keep_port() } 1 .. 3;
	my $log = { out => "$dir/sentinel.log", err => "$dir/sentinel.log" };
	start_command($log, 'redis-server', '--port', $replica, qw(--bind 127.0.0.1 --dir), $dir, '--save', '',
		'--replicaof', '127.0.0.1', $redis);
	poll_until(sub { on($redis)->call(qw(INFO replication)) =~ /^slave0/m }, 60, 'a replica of redis-server');
	for my $port (@sentinels) {
		spew("$dir/$port.conf", "port $port\nbind 127.0.0.1\ndir $dir\nsentinel monitor cache 127.0.0.1 $redis 1\n");
		start_command($log, 'redis-server', "$dir/$port.conf", '--sentinel');
	}
	for my $list (qw(SENTINELS SLAVES)) {
		poll_until(sub { eval { on($sentinels[0])->call('SENTINEL', $list, 'cache')->[0][7] } }, 60, "its $list");
	}
	for my $version (2, 3) {
		for my $request ('MASTERS', 'MYID', map {"$_ cache"} qw(MASTER REPLICAS SLAVES SENTINELS CKQUORUM
			GET-MASTER-ADDR-BY-NAME)) {
			my @words = ('SENTINEL', split / /, $request);
			my $asked = $request =~ /\A(?:REPLICAS|SLAVES)/ ? $leader : $near;
			my @forms = map { form(on($_, $version)->ask(\@words)) } $asked->port, $sentinels[0];
			is($forms[0], $forms[1], "RESP$version: SENTINEL $request has the form of Sentinel's answer");
		}
		is_deeply(conversation($near->port, $version), conversation($redis, $version),
			"RESP$version: subscribing and unsubscribing are answered as by Redis");
	}
}

# --- refusals --------------------------------------------------------------------------------------

like($c->call(qw(PUBLISH +switch-master x)), qr/only the nodes publish/, 'no client publishes as a sentinel');
like(($c->ask(['MULTI'], [qw(SUBSCRIBE +switch-master)], ['DISCARD']))[1], qr/not allowed inside/, 'not in MULTI');

# --- the leader freezes ----------------------------------------------------------------------------

my $client_js = <<'END';
const [module_name, ...ports] = process.argv.slice(2);
const nodes = ports.map(port => ({ host: '127.0.0.1', port: +port }));
(async () => {
  const c = module_name === 'ioredis'
    ? new (require('ioredis'))({ sentinels: nodes, name: 'cache', failoverDetector: true })
    : require('redis').createSentinel({ sentinelRootNodes: nodes, name: 'cache' });
  c.on('error', () => {});
  if (module_name === 'redis') await c.connect();
  setInterval(() => c.get('phase').then(phase => console.log(phase), () => {}), 100);
})();
END
spew("$dir/client.js", $client_js);
$c->call(qw(SET phase before));
my @libraries = grep { run_command('sh', '-c', "node -e \"require('$_')\"")->{code} == 0 } qw(ioredis redis);
start_command({ out => "$dir/$_.out", err => "$dir/$_.err" }, 'node', "$dir/client.js", $_, $near->port, $far->port)
	for @libraries;
for my $library (@libraries) {
	my $out = "$dir/$library.out";
	poll_until(sub { -e $out && slurp($out) =~ /(?:before\n){5}/ }, 60, "$library to read");
}

my ($two, $three) = (on($near->port), on($far->port, 3));
my %all = map { $_ => on($_) } $near->port, $far->port;
$_->call(qw(SUBSCRIBE +switch-master)) for $two, $three;
$_->call(qw(PSUBSCRIBE *)) for values %all;
is($three->call(qw(SET k v)), 'OK', 'a subscriber of RESP3 may send any command');

my $old = $leader;
$cluster->stop($old);
my $message = value_of($two->answer);
$leader = $cluster->wait_leader(of => [ $near, $far ]);
my ($old_port, $new_port) = map { $_->port } $old, $leader;
my $all = $all{$new_port};
my $switch = "cache 127.0.0.1 $old_port 127.0.0.1 $new_port";
is_deeply($message, [ 'message', '+switch-master', $switch ], '+switch-master names both leaders');
is($three->answer, ">3\r\n\$7\r\nmessage\r\n\$14\r\n+switch-master\r\n\$" . length($switch) . "\r\n$switch\r\n",
	'... as a push in RESP3');
is_deeply(heard($all, '+switch-master', qr/./), [ 'pmessage', '*', '+switch-master', $switch ],
	'... and for a pattern');
ok($_->is_quiet, '... once') for $two, $three;
my $as_replica = "slave 127.0.0.1:$old_port 127.0.0.1 $old_port \@ cache 127.0.0.1 $new_port";
is(heard($all, '+sdown', qr/:$old_port /)->[-1], $as_replica, '+sdown names the frozen node');

on($new_port)->call(qw(SET phase after));
for my $library (@libraries) {
	ok(eval { poll_until(sub { slurp("$dir/$library.out") =~ /after/ }, 30, "$library to read again"); 1 },
		"$library of npm leaves the frozen node") or diag slurp("$dir/$library.err");
}

my $python = <<'END';
import sys
from redis.sentinel import Sentinel
s = Sentinel([('127.0.0.1', int(sys.argv[1]))])
p = s.sentinels[0].pubsub()
p.subscribe('+switch-master')
print(s.discover_master('cache')[1], len(s.discover_slaves('cache')), s.master_for('cache').get('phase').decode(),
      p.get_message(timeout=60)['type'])
END
SKIP: {
	my $with = python_with('redis') or skip 'redis-py is not installed', 1;
	my $r = run_command($with, '-c', $python, $new_port);
	is($r->{out}, "$new_port 1 after subscribe\n", 'redis-py finds the master by its name') or diag $r->{err};
}

$cluster->cont($old);
is(heard($all, '-sdown', qr/:$old_port /)->[-1], $as_replica, '-sdown when it is back');
$cluster->stop_node($_) for $cluster->running;

# --- timeouts --------------------------------------------------------------------------------------

my $node = Kvd::Test->new('alone')->init(idle_timeout => '1s', login_timeout => '1s')->start;
$node->kvctl(@$_) for [qw(user add boss --admin)], [qw(auth required)];
my @need_login = ([qw(SUBSCRIBE news)], [qw(PSUBSCRIBE news.*)], [qw(SUBSCRIBE +switch-master news)],
	[qw(SUBSCRIBE *)]);
my @answers = on($node->port)->ask(@need_login, [ 'PSUBSCRIBE', map {"[+$_]*"} 1 .. 65 ], ['PING']);
like(shift @answers, qr/\A-NOAUTH/, "@$_ needs a login") for @need_login;
my ($refusal, $pong) = @answers;
like($refusal, qr/at most 64 subs/, 'a stranger has a bound');
is($pong, "+PONG\r\n", '... and nothing of a refused command is done');
my $listener = on($node->port);
is_deeply($listener->call(qw(SUBSCRIBE +switch-master)), [ 'subscribe', '+switch-master', 1 ], 'no login is needed');
for (1, 2) {
	my $idle = on($node->port);
	$idle->call('PING');
	like(eval { $idle->answer } // $@, qr/connection has ended/, 'a client that came later is timed out');
}
ok($listener->is_quiet, '... but not the subscriber');
$listener->call('UNSUBSCRIBE');
like($listener->call(qw(GET k)), qr/\ANOAUTH/, 'it has no other rights');
like(eval { $listener->answer } // $@, qr/connection has ended/, '... and is timed out once it has unsubscribed');
is($node->stop, 0, 'stop');
done_testing;
