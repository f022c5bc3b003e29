#!/usr/bin/perl
#
# forward.t - with follower_requests = forward, each node answers HTTP as the leader of the key's shard does.
#
# Why so: behind a load balancer a client cannot follow a redirect. The connection between two nodes has proved the
# cluster's secret, so the suite also looks at whose permissions count on it. A lost answer is made by stopping the
# leader: a write that was sent again would be done by the next one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Shards;

my $json = 'Content-Type: application/json';
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code} == 0 or die "no secret\n";

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1500,
	settings => { follower_requests => 'forward', peer_secret_file => $secret });
my $leader = $cluster->start->wait_leader;
my ($follower) = $cluster->followers;
my $http = Kvd::Http->new($follower->port);

sub ask
{
	my ($on, $method, $target, $body, @fields) = @_;
	return $on->ask($method, $target, body => $body, fields => \@fields);
}
sub said { my $r = ask(@_); return length $r->{body} ? "$r->{code} $r->{body}" : $r->{code} }
sub direct { return Kvd::Http->new($leader->port) }
sub ctl
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

# 1. Writes.
my $large = join '', map {"line $_\r\n"} 1 .. 100_000;
is(said($http, PUT => '/user123', '{"value":"v","ttl":3600}'), 204, 'a follower takes a short PUT');
is(said($http, PUT => '/v1/kv/lock', 'me', 'If-None-Match: *'), 201, '... one on a condition');
is(ask($http, PUT => '/v1/kv/lock', 'you', 'If-Match: "1"')->{field}{etag},
	ask(direct(), GET => '/lock')->{field}{etag},
	'... and tells the version if that fails');
is(said($http, POST => '/v1/kv/n?incr=5'), '200 5', '... an increment');
like(said($http, POST => '/v1/txn', '{"then":[{"incr":"n"}]}', $json), qr/\A200 .*"value":"6"/, '... a transaction');
is(said($http, PUT => "/v1/kv/large$_", $large), 204, '... a large value') for 1 .. 3;
$http->send_bytes("PUT /v1/kv/c HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n");
is($http->head->{code} . $http->send_bytes("1\r\na\r\n1\r\nb\r\n0\r\n\r\n")->answer->{code}, '100204',
	'... and chunks');
for my $i (1 .. 10) {
	$http->send_request(PUT => '/v1/kv/own', body => $i)->send_request(GET => '/own?freshness=local');
	$http->send_request(DELETE => '/own')->send_request(GET => '/own?freshness=local');
	is(join(' ', map { my $r = $http->answer; $r->{code} == 200 ? $r->{body} : $r->{code} } 1 .. 4), "204 $i 204 404",
		'local reads in a pipeline see the writes before them');
}

# 2. The same answers as the leader's.
for my $request ([ GET => '/c' ], [ HEAD => '/c' ], [ GET => '/large1' ], [ HEAD => '/large1' ], [ GET => '/none' ],
	[ GET => '/c', undef, 'If-None-Match: *' ], [ GET => '/v1/scan' ], [ HEAD => '/v1/scan' ], [ PUT => '/c', '{}' ],
	[ POST => '/v1/kv/c?incr=1' ],
	[ POST => '/v1/txn', '{"if":[{"key":"c","absent":true}],"else":[{"get":"large2"}]}', $json ]) {
	my @both = map { ask($_, @$request) } $http, direct();
	delete $_->{field}{date} for @both;
	is_deeply([ @{ $both[0] }{qw(code field whole)} ], [ @{ $both[1] }{qw(code field whole)} ], "@$request[0, 1]");
	ok($both[0]{body} eq $both[1]{body}, '... and its body');
}
ok(Kvd::Http->new($follower->port)->send_bytes("GET /v1/scan HTTP/1.0\r\n\r\n")->answer->{body} eq
	ask(direct(), GET => '/v1/scan')->{body}, 'a scan for HTTP/1.0');
is(said($http, DELETE => '/v1/scan?prefix=large') . ask(direct(), GET => '/large1')->{code}, '204404',
	'a range is deleted');

# 3. A leader that does not answer.
my $reader = Kvd::Http->new($follower->port);
is(said($reader, GET => '/n'), '200 6', 'a second client');
my $stopped = $leader;
$cluster->stop($stopped);
$http->send_request(POST => '/v1/kv/n?incr=1');
$reader->send_request(GET => '/n');
like($reader->answer->{body}, qr/\A[67]\z/, 'a read is sent again, to the next leader');
is(join(' ', @{ $http->answer }{qw(code body)}), '200 7', 'so is a write that has done nothing');
is(said($http, GET => '/n'), '200 7', '... and it takes effect once');
$cluster->cont($stopped);

# 4. Leadership moves to the node that forwards, and away from it.
$leader = $cluster->wait_leader;
($follower) = $cluster->followers;
$http = Kvd::Http->new($follower->port);
for my $step ([ $follower, 8 ], [ $leader, 9 ]) {
	my ($next, $n) = @$step;
	poll_until(sub { $cluster->kvctl(qw(cluster transfer), $next->name); $cluster->wait_leader == $next }, 60,
		'a transfer');
	is(said($http, POST => '/v1/kv/n?incr=1'), "200 $n", 'an increment after a change of leader');
}

# 5. Each request has its own client's permissions.
my %as = map { $_->[0] => 'Authorization: Basic ' . encode_base64("$_->[0]:" . ctl(qw(user add), @$_), '') }
	[qw(boss --admin)], [qw(app app:=rw)];
for my $mode (qw(local required)) {
	ctl('auth', $mode);
	poll_until(sub { ask($http, GET => '/n?freshness=local', undef, 'Via: 1.1 p')->{code} == 401 }, 60, 'the mode');
	is(said($http, GET => '/n', undef, $as{boss}), '200 9', "auth $mode: an administrator");
	is(ask($http, GET => '/n', undef, $as{app})->{code}, 403, '... then a user on the same connection');
	is(said($http, PUT => '/v1/kv/app:1', $mode, $as{app}), 204, '... who writes its own key');
	is(ask($http, POST => '/v1/txn', '{"then":[{"del":"n"}]}', $json, $as{app})->{code}, 403, '... but no other');
	is(ask($http, GET => '/n')->{code}, $mode eq 'local' ? 200 : 401, '... then a local client without a login');
	is(ask($http, DELETE => '/n', undef, 'Via: 1.1 p')->{code}, 401, '... and one behind a proxy');
}
my $request = "DELETE /n HTTP/1.1\r\nHost: kvd\r\nConnection: kvd-node\r\n\r\n";
is(said($http, PUT => '/v1/kv/app:2', $request, $as{app}) . said($http, GET => '/app:2', undef, $as{app}),
	"204200 $request",
	'a value that looks like a request is only a value');

# 6. A client that calls itself a node gains nothing.
my $node = 'Connection: kvd-node';
my $pretender = direct();
is(ask($pretender, POST => '/v1/node', '', $as{boss})->{code}, 404, 'the path of nodes does not exist for clients');
is(ask($pretender, GET => '/n', undef, $node)->{code}, 403, 'a node greets first');
is(said($pretender, POST => '/v1/node', '', $node), '200 1', '... and is told to prove itself');
is(ask($pretender, POST => '/v1/node', "\3\4\0\0" . "\0" x 18 . 'boss', $node)->{code}, 403,
	'... before it names a user');
is(ask($pretender, GET => '/n', undef, $node)->{code}, 401, '... so it gets no key');
is(ask($pretender, GET => '/v1/settings', undef, $node)->{code}, 403, '... and nothing else');
is(said($http, GET => '/n', undef, $as{boss}), '200 9', 'nothing was deleted');

# 7. Shards with ordered keys: a has the keys before "m", b the others.
my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(a b);
$first->client->put($_, $_) for qw(a1 x1 x2 x3);
for my $command ([ qw(add b), '127.0.0.1:' . $second->port ], [ qw(move b m), '', '--yes' ]) {
	my $r = $first->kvctl('shard', @$command);
	die "kvctl shard @$command: $r->{err}" if $r->{code} != 0;
}
Kvd::Shards::wait_moves($first);
$http = Kvd::Http->new($first->port);
my $there = 'http://127.0.0.1:' . $second->port;
poll_until(sub { ask($http, GET => '/v1/scan?prefix=x')->{code} != 409 }, 20,
	'a range of the other shard to be redirected');
is(ask($http, $_ => '/v1/scan?prefix=x')->{field}{location}, "$there/v1/scan?prefix=x", "$_ of the other shard's range")
	for qw(GET DELETE);
is(ask($http, $_ => '/v1/scan?start=a')->{code}, 409, "$_ of a range on both shards") for qw(GET DELETE);
for my $steps ('"then":[{"get":"a1"},{"get":"x1"}]', '"then":[{"incr":"x9"},{"incr":"a9"}]',
	'"then":[{"put":"a9","value":"1"},{"get":"x1"}]')
{
	like(said($http, POST => "/v1/txn$_", "{$steps}", $json), qr/\A409 .*CROSS_SHARD/, "txn$_ on both shards: $steps")
		for '', '?forward';
}
is(said($http, PUT => '/v1/settings', '{"follower_requests":"forward"}') =~ s/ .*//sr, 200,
	'follower_requests = forward');
is(said($http, PUT => '/v1/kv/x4', 'x4') . $second->client->get('x4')->{value}, '204x4',
	'a write goes to the other shard');
like(said($http, POST => '/v1/txn', '{"then":[{"get":"x1"}]}', $json), qr/\A200 .*"value":"x1"/, '... a transaction');
my ($page, @keys) = ('prefix=x&limit=1');
while (defined $page) {
	my $body = ask($http, GET => "/v1/scan?$page")->{body};
	push @keys, $body =~ /"key":"(\w+)"/g;
	$page = $body =~ /"next":"(.*)"/ ? "cursor=$1" : undef;
}
is("@keys", 'x1 x2 x3 x4', '... and a scan, page by page');
is(ask($http, GET => '/v1/scan')->{code}, 409, 'a range on both shards is still refused');

done_testing;
