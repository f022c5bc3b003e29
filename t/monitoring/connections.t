#!/usr/bin/perl
#
# connections.t - one list has the connections of all protocols, says what they do, and ends any of them.
#
# Why so: an operator who looks for the client that floods or hangs does not know its protocol, or whether it is pooled.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use JSON::PP;
use MIME::Base64;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Terminal;
use Kvd::Test;

my $node = do {
	delete local $ENV{KVD_TEST_PATHS};
	Kvd::Test->new('main')->init(pool_backends => 0)->start;
};

sub redis { return Kvd::Redis->new($node->port) }
sub http { return Kvd::Http->new($node->port) }
sub address { return '127.0.0.1:' . $_[0]->socket->sockport }
sub listed { return @{ decode_json(http()->ask(GET => '/v1/clients', @_)->{body})->{clients} } }
sub row { my ($client) = @_; return (grep { $_->{address} eq address($client) } listed())[0] }
sub fields { my ($row, @names) = @_; return join '|', map { $_ // '-' } @$row{@names} }

# The row of a client, once it waits for that.
sub waiting
{
	my ($client, $what) = @_;
	return poll_until(sub { my $r = row($client); $r && $r->{waits_for} eq $what ? $r : undef }, 60,
		sub { "a wait for $what: " . encode_json(row($client) // {}) });
}

sub has_ended
{
	my ($client) = @_;
	my $socket = $client->socket;
	return Kvd::Http::patiently(sub { 1 while sysread $socket, my $rest, 1 << 20; 1 });
}

say_why('each protocol');
my ($redis, $http, $binary) = (redis(), http(), $node->client);
my @requests = ([qw(CLIENT SETINFO LIB-NAME redis-py)], [qw(CLIENT SETINFO lib-ver 5.0)], [qw(CLIENT SETNAME web)],
	[qw(SET k v)], [qw(GET k)], [qw(GET k)], [qw(GET k)], [qw(SADD s 1)], [qw(SADD s 2)]);
my $answers = join '', $redis->ask(@requests);
is(fields(waiting($redis, 'request'), qw(user protocol library name command requests bytes_in bytes_out process)),
	join('|', qw(- redis redis-py/5.0 web sadd 9), length(join '', map { Kvd::Redis::encoded(@$_) } @requests),
		length $answers, 'backend'), 'Redis: library, last command, requests and bytes');
$http->ask(GET => '/v1/kv/k', fields => ["User-Agent: curl/8 <b>\xc2\x9b"]) for 1, 2;
is(fields(waiting($http, 'request'), qw(protocol library command requests)), 'http|curl/8 <b>??|GET /v1/kv|2', 'HTTP');
$binary->get('k');
is(fields(waiting($binary, 'request'), qw(protocol command requests)), 'kvd|get|2', 'the binary protocol');
my $silent = redis();
is(fields(waiting($silent, 'request'), qw(protocol command requests)), '-|-|0', 'a client that has sent nothing');
like($redis->call(qw(CLIENT SETINFO LIB-NAME), 'a b'), qr/cannot contain spaces/, 'a library has no spaces');

my @json = map { decode_json($_) } split /\n/, $node->kvctl(qw(--format json clients))->{out};
is(fields((grep { $_->{address} eq address($http) } @json)[0], qw(protocol requests)), 'http|2', 'kvctl has them');
is(join(' ', sort keys %{ $json[0] }), join(' ', sort keys %{ row($http) }), '... with the fields of HTTP');
is(fields($json[-1], qw(library name command waits_for)), 'libkv|kvctl|kvd|clients|nothing', '... and itself');
like($node->kvctl(qw(--format table clients))->{out}, qr/ redis .* redis-py\/5.0 .* \d+ B /, '... also for people');
my $id = row($http)->{id};
like($redis->call(qw(CLIENT LIST ID), $id), qr{ cmd=GET_/v1/kv lib-name=curl/8_<b>\?\? .* tot-cmds=2 protocol=http },
	'CLIENT LIST has them');
like($redis->call(qw(CLIENT INFO)),
	qr/ laddr=127.0.0.1:${\ $node->port} .* cmd=client\|info lib-name=redis-py lib-ver=5/, 'CLIENT INFO');
my $open = redis();
$open->ask([qw(WATCH a b)], ['MULTI'], [qw(GET a)]);
like($redis->call(qw(CLIENT LIST ID), row($open)->{id}), qr/ flags=x .* multi=1 watch=2 /, 'an open MULTI');

SKIP: {
	skip 'only Linux lets a process change its command line', 4 if $^O ne 'linux';
	# The backend of a closed connection may end between the list of the children and this look.
	my $title = sub { (eval { slurp("/proc/$_[0]/cmdline") } // '') =~ s/\0+\z//r };
	my $pid = row($http)->{pid};
	poll_until(sub { $title->($pid) !~ / active\z/ }, 60, 'the backend to rest');
	is($title->($pid), 'kvd: backend ' . address($http) . ' http idle', 'ps names a backend by its client and state');
	my $watcher = start_command({}, kvd_bin('kvctl'), '-p', $node->port, qw(watch quiet));
	ok(poll_until(sub { grep { $title->($_) =~ / kvd waiting for change\z/ } @{ $node->children->{backend} } }, 60),
		'... or by what it waits for');
	kill 'INT', $watcher;
	Kvd::Test::wait_for($watcher, 60);
	is($title->($node->children->{walwriter}[0]), 'kvd: walwriter', '... and a worker');
	like($title->($node->pid), qr/\0\Q${\ $node->dir}\E/, '... and the postmaster keeps its arguments');
}

say_why('idle time');
poll_until(sub { row($silent)->{idle_ms} >= 1000 }, 60, 'a second to pass');
$node->kvctl(qw(config set log_level log));
cmp_ok(row($http)->{idle_ms}, '>=', 1000, 'new settings are no request');
$http->ask(GET => '/v1/status');
my $row = row($http);
cmp_ok($row->{age_ms} - $row->{idle_ms}, '>=', 999, 'a request ends it');

say_why('what they wait for; any of them can be ended');
wait_for_etcd_api($node);
my ($blocked, $subscriber, $poll, $deaf) = (redis(), redis(), http(), redis());
post($blocked, [qw(BLPOP q 0)]);
$subscriber->call(qw(SUBSCRIBE c));
$poll->send_request(GET => '/v1/watch?prefix=none');
$redis->call(SET => 'large', 'x' x 1_000_000);
post($deaf, ([qw(GET large)]) x 64);
for my $case ([ $blocked, 'change', 'blpop' ], [ $subscriber, 'change', 'subscribe' ],
	[ $poll, 'change', 'GET /v1/watch' ], [ $deaf, 'client', 'get' ], [ $binary, 'request', 'get' ],
	[ $silent, 'request', undef ])
{
	my ($client, $what, $command) = @$case;
	$row = waiting($client, $what);
	is($row->{command}, $command, "waits for $what: " . ($command // 'no command'));
	is($node->kvctl(qw(clients kill), $row->{id})->{out}, "1\n", '... kvctl ends it');
	ok(poll_until(sub { !row($client) }, 60, 'it to leave the list') && has_ended($client), '... and it is closed');
}
is($node->kvctl(qw(clients kill), $row->{id})->{code}, 1, 'an id that has gone: exit code 1');
is(http()->ask(DELETE => "/v1/clients/$row->{id}")->{code}, 404, '... and 404');
is(http()->ask(DELETE => '/v1/clients')->{code}, 400, 'DELETE needs an id');
is(http()->ask(DELETE => "/v1/clients/$id")->{code}, 200, 'HTTP ends a connection');
ok(has_ended($http), '... which is closed');
SKIP: {
	skip 'etcdctl is not installed', 2 if !program_path('etcdctl');
	my $pid = start_command({}, etcdctl_command($node->port, qw(watch k)));
	my $find = sub { (grep { ($_->{protocol} // '') eq 'etcd' && $_->{waits_for} eq 'change' } listed())[0] };
	$row = poll_until($find, 60, 'etcdctl to watch');
	like(fields($row, qw(library command)), qr{\Agrpc-go/.*\|/etcdserverpb.Watch/Watch\z}, "etcd's API");
	$redis->call(qw(CLIENT KILL ADDR), $row->{address});
	ok(poll_until(sub { !grep { $_->{id} == $row->{id} } listed() }, 60), '... is ended by CLIENT KILL');
	kill 'KILL', $pid;
	waitpid $pid, 0;
}
my $young = redis();
$young->call('PING');
is($redis->call(qw(CLIENT KILL MAXAGE 3600)), 0, 'MAXAGE spares younger ones');
is($redis->call(qw(CLIENT KILL LADDR 127.0.0.1:1)), 0, 'LADDR spares other ports');
poll_until(sub { row($open)->{age_ms} >= 1000 }, 60, 'a second to pass');
is($redis->call(qw(CLIENT KILL MAXAGE 1 ID), row($open)->{id}), 1, 'MAXAGE ends an older one');
cmp_ok($redis->call(qw(CLIENT KILL LADDR), '127.0.0.1:' . $node->port), '>=', 1, 'LADDR ends those of a port');
ok(has_ended($young) && $redis->call('PING'), '... but not the caller');

say_why('top');
redis()->ask(([ SET => "hot\e[2J", 'v' ]) x 20); # so few that each is counted
my $frame = $node->kvctl(qw(top --interval 100ms))->{out};
like($frame, qr/\A\d+ connections: .* REQ\/S .* redis-py\/5.0 +web\n.*Hottest keys.* 20 +0 hot\\x1b\[2J\n/s,
	'one frame in a pipe');
unlike($frame, qr/\e/, '... without an escape');
SKIP: {
	skip 'no pseudo terminals', 1 if !has_terminal();
	is(on_terminal({ ahead => "q\n" }, kvd_bin('kvctl'), '-p', $node->port, 'top')->{code}, 0, 'q ends it');
}

say_why('permissions');
my %login = map { ($_->[0] => add_user($node, @$_)) } [qw(ann a:=rw)], [qw(bob b:=rw)], [qw(eye --monitor)];
sub as { return (fields => [ 'Authorization: Basic ' . encode_base64(join(':', @{ $login{ $_[0] } }[ 1, 2 ]), '') ]) }
my ($ann, $ann2, $bob) = map { my $c = redis(); $c->call(@{ $login{$_} }); $c } qw(ann ann bob);
is(join(' ', map { fields($_, qw(user protocol)) } listed(as('ann'))), 'ann|redis ann|redis ann|http',
	'a user sees its own connections');
ok((grep { $_->{address} eq address($bob) } listed(as('eye'))), 'a monitor sees those of others');
$id = row($bob)->{id};
is(http()->ask(DELETE => "/v1/clients/$id", as($_))->{code}, 403, "$_ ends none of another user") for qw(ann eye);
like(($ann->ask([ qw(CLIENT KILL), @$_ ]))[0], qr/\A-NOPERM/, "... nor by $_->[0]")
	for [ ID => $id ], [qw(USER bob)], [ address($bob) ];
is($ann->call(qw(CLIENT KILL ID), row($ann2)->{id}), 1, 'a user ends its own');
ok(has_ended($ann2) && $bob->call('PING'), '... and only that');
is($node->kvctl(qw(clients kill --user bob))->{out}, "1\n", 'an administrator ends those of a user');
SKIP: {
	skip 'gRPC for Python is not installed', 2 if !has_grpc();
	my %token = map { ($_ => $node->kvctl(qw(token add), $_)->{out} =~ s/\n//r) } qw(ann bob);
	my $proxy = Kvd::Etcd->new($node->port, grpc => 1, token => $token{bob});
	my $watch = $proxy->watch(key => 'b:1');
	$proxy->{token} = $token{ann};
	$proxy->put('a:1', 'v');
	my ($shared) = grep { fields($_, qw(user protocol)) eq 'ann|etcd' } listed();
	like(($ann->ask([ qw(CLIENT KILL ID), $shared->{id} ]))[0], qr/\A-NOPERM/, 'a connection of two users is not hers');
	$node->client->put('b:1', 'v');
	ok($watch->next->{events}, '... so the watch of the other one goes on');
}

say_why('in the pool');
SKIP: {
	skip 'finding the pool backend needs Linux', 6 if $^O ne 'linux';
	$node->stop;
	$node = pool_node('pooled');
	my $member = member($node, [qw(CLIENT SETINFO LIB-NAME x)]);
	my $neighbour = member($node);
	# The pool backend counts bytes after it has sent them. It has done so once it answers another connection.
	my $counted = sub { wait_pooled($node, $neighbour); waiting($member, 'request') };
	my $before = $counted->();
	my $grown = sub { my $r = $counted->(); $r->{$_} -= $before->{$_} for @_; $r };
	my @counts = qw(requests bytes_in bytes_out);
	$member->ask([qw(SET k v)], [qw(GET k)]);
	is(fields($grown->(@counts), qw(process library command), @counts), 'pool|x|get|2|47|12', 'a pooled connection');
	$member->ask([qw(SELECT 0)]);
	is(fields($grown->(@counts), 'command', @counts), 'select|3|70|17', '... counts on in a backend of its own');
	$http = http();
	poll_until(sub { $http->ask(GET => '/v1/kv/k'); (row($http)->{process} // '') eq 'pool' }, 60, 'a move');
	$http->ask(PUT => '/v1/kv/k', body => 'v');
	is(fields(waiting($http, 'request'), qw(protocol command)), 'http|PUT /v1/kv', 'a pooled connection of HTTP');
	is(slurp('/proc/' . pool_pid($node) . '/cmdline') =~ s/\0+\z//r, 'kvd: pool', 'ps names the pool backend');
	$node->kvctl(qw(clients kill), row($http)->{id});
	ok(has_ended($http), 'it is ended there');
	is($member->call(qw(GET k)), 'v', '... and its neighbour is not');
}

say_why('in a cluster');
$node->stop;
my $cluster = do {
	delete local $ENV{KVD_TEST_PATHS};
	Kvd::Cluster->new(nodes => 2, settings => { pool_backends => 0 })->start;
};
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
$node = $follower;
my $forwarded = redis();
$forwarded->call(qw(SET k v));
$node->kvctl(qw(config set follower_requests redirect));
like($node->kvctl('clients')->{out}, qr/\Q${\ address($forwarded)}\E\t/, 'a follower lists its own');
$node->kvctl(qw(config reset follower_requests));
$node = $leader;
ok((grep { ($_->{library} // '') eq 'kvd-node' && $_->{command} eq 'set' } listed()), 'the leader sees the follower');
my $writer = redis();
$cluster->stop($follower);
post($writer, [qw(SET k w)]);
is(waiting($writer, 'log')->{command}, 'set', 'a write waits for the log');
$cluster->cont($follower);
$writer->answer;
$node = $follower;
$cluster->stop($leader);
post($forwarded, [qw(GET k)]);
is(waiting($forwarded, 'node')->{command}, 'get', 'a forwarded request waits for a node');
$cluster->cont($leader);

done_testing();
