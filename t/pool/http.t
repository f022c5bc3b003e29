#!/usr/bin/perl
#
# http.t - HTTP connections in the pool: each answer goes to its connection, and each request runs as its own client.
#
# Why so: the pool backend is stopped while the requests are sent, so that they meet in one iteration. Each value names
# its connection. pool.left.* tells how many requests have borrowed a backend.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use MIME::Base64;
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Shards;
use Kvd::Tls;

$ENV{KVD_TEST_PATHS} = 'strict';
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init(pool_backends => 1, max_backends => 200)->start;
my ($stats, @open) = $node->client;

sub ctl
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}
sub figure { return $stats->stats('pool.')->{"pool.$_[0]"} }
sub brief { my ($r) = @_; return $r->{code} == 200 ? $r->{body} : $r->{code} }
sub close_all { close $_->socket for splice @open; return all_pooled() }
sub borrowed { return sum values %{ $stats->stats('pool.left.') } }

# At a follower, the pool also has the link on which its leader confirms reads.
sub all_pooled
{
	return poll_until(sub { figure('connections') - figure('links') == @open }, 60, 'all clients to be in the pool');
}

sub set
{
	my $mark = $node->log_size;
	$node->append_conf(@_)->signal('HUP');
	return poll_until(sub { $node->log($mark) =~ /settings reloaded/ }, 60, 'a reload');
}

# A connection that has sent one request with these fields. Its later requests have them, too.
sub client
{
	my $c = Kvd::Http->new($node->port);
	setsockopt $c->socket, IPPROTO_TCP, TCP_NODELAY, 1;
	$c->{fields} = [@_];
	$c->ask(GET => '/v1/kv/first', fields => [@_]);
	push @open, $c;
	return $c;
}

# A request is [ connection, method, key, options of Kvd::Http ]. Returns the answers, and how many have borrowed.
sub together
{
	all_pooled();
	my $before = borrowed();
	my $pid = Kvd::Shards::hold($node, 'pool');
	for (@_) {
		my ($c, $method, $key, @options) = @$_;
		$c->send_request($method, "/v1/kv/$key", fields => $c->{fields}, @options);
	}
	kill 'CONT', $pid;
	my @answers = map { $_->[1] eq 'HEAD' ? $_->[0]->head : $_->[0]->answer } @_;
	return (\@answers, borrowed() - $before);
}

sub check
{
	my ($name, $want, $borrowed, @requests) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my ($answers, $n) = together(@requests);
	is(join(' ', map { brief($_) } @$answers) . ", $n borrowed", "$want, $borrowed borrowed", $name);
	return $answers;
}

# 1. Answers find their connections.
my @c = map { client() } 0 .. 19;
my $puts = $stats->stats('command.')->{'command.put'};
my $put = check('20 connections write', join(' ', (204) x 20), 0,
	map { [ $c[$_], PUT => "k$_", body => "of$_" ] } 0 .. 19);
is($stats->stats('command.')->{'command.put'} - $puts, 20, '... and each counts once');
my $got = check('... and read', join(' ', map {"of$_"} 0 .. 19), 0, map { [ $c[$_], GET => "k$_" ] } 0 .. 19);
is_deeply([ map { $_->{field}{etag} } @$put ], [ map { $_->{field}{etag} } @$got ], 'each was told its own version');
check('pipelines keep their order', join(' ', map {"204 new$_ 204 404"} 10 .. 19), 0,
	map { ([ $c[$_], PUT => "k$_?ttl=1h", body => "new$_" ], [ $c[$_], GET => "k$_" ], [ $c[$_], DELETE => "k$_" ],
		[ $c[$_], GET => "k$_" ]) } 10 .. 19);
check('failures stand between the writes of their neighbours', '204 400 201 412 204 412 400 204 304', 0,
	[ $c[0], PUT => 'a', body => 0 ], [ $c[0], PUT => '%zz', body => 0 ],
	[ $c[1], PUT => 'b', body => 1, fields => ['If-None-Match: *'] ],
	[ $c[2], PUT => 'k2', body => 2, fields => ['If-None-Match: *'] ],
	[ $c[3], PUT => 'k3', body => 3, fields => ["If-Match: $put->[3]{field}{etag}"] ],
	[ $c[4], DELETE => 'k4', fields => ['If-Match: "1"'] ], [ $c[5], PUT => 'k5?ttl=5', body => 5 ],
	[ $c[6], DELETE => 'k6' ], [ $c[7], GET => 'k7', fields => ['If-None-Match: *'] ]);

# 2. Other requests.
check('only a weak ack borrows a backend', 'of0 204 of0 1 204  of0 204 of0', 1,
	[ $c[0], GET => 'k0?at_least=1' ], [ $c[1], PUT => 'b?ack=local', body => 1 ],
	[ $c[2], GET => 'k0?freshness=local' ],
	[ $c[3], POST => 'n?incr=1', body => '' ], [ $c[4], PUT => 'large', body => 'x' x 100_000 ],
	[ $c[5], HEAD => 'k0' ],
	[ $c[6], GET => 'k0', fields => [ 'Connection: Upgrade', 'Upgrade: h2c' ] ],
	[ $c[7], PUT => 'k7', body => 7, fields => [qq{If-Match: "1", $put->[7]{field}{etag}}] ], [ $c[8], GET => 'k0' ]);
check('a large answer comes whole', 'x' x 100_000 . ' of0 of1', 0,
	[ $c[0], GET => 'large' ], [ $c[0], GET => 'k0' ], [ $c[1], GET => 'k1' ]);
$c[0]->send_bytes("PUT /v1/kv/e HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n");
is($c[0]->head->{code} . ' ' . $c[0]->send_bytes('e')->answer->{code}, '100 204', 'Expect is answered');
check('Connection: close ends only its own connection', 'of0 of1', 0,
	[ $c[19], GET => 'k0', fields => ['Connection: close'] ], [ $c[1], GET => 'k1' ]);
is(pop(@open)->answer, undef, '... which is closed');
check('the guards against browsers hold', '204 403 403 204 of0', 0,
	[ $c[1], PUT => 'a', body => 1 ], [ $c[2], PUT => 'k0', body => 2, host => 'other.example' ],
	[ $c[3], DELETE => 'k0', fields => ['Origin: http://other.example'] ], [ $c[4], PUT => 'a', body => 4 ],
	[ $c[5], GET => 'k0' ]);
$c[1]->send_request(GET => $_) for '/v1/scan?prefix=k0', '/v1/kv/k1';
like(join('', map { $c[1]->answer->{body} } 1, 2), qr/"of0".*of1\z/s, 'a borrowed request keeps its place');
is($c[1]->ask(POST => '/v3/kv/range', body => '{"key":"azA="}')->{code}, 200, "etcd's gateway gets a tunnel");
is($c[1]->ask(GET => '/v1/kv/k0', host => 'other.example')->{code}, 403, '... in which the guards hold, too');
close_all();

# 3. Users.
my %as = map { ($_ => 'Authorization: Basic ' . encode_base64("$_:" . ctl(qw(user add), $_, "$_:=rw"), '')) } qw(al bo);
my $wrong = 'Authorization: Basic ' . encode_base64('al:wrong', '');
my $proxy = 'Via: 1.1 proxy';
ctl(qw(auth local));
my ($al, $al2, $bo, $local, $far) = map { client(@$_) } [ $as{al} ], [ $as{al} ], [ $as{bo} ], [], [ $as{bo}, $proxy ];
check('neighbours write with their own rights', '204 403 204 403 204 204', 0,
	[ $al, PUT => 'al:1', body => 'al' ], [ $al2, PUT => 'bo:1', body => 'al2' ], [ $bo, PUT => 'bo:1', body => 'bo' ],
	[ $bo, DELETE => 'al:1' ], [ $local, PUT => 'any', body => 'local' ], [ $far, PUT => 'bo:2', body => 'far' ]);
check('... and read with them', 'al 403 403 bo far', 0, [ $al, GET => 'al:1' ], [ $al2, GET => 'bo:1' ],
	[ $bo, GET => 'al:1' ], [ $local, GET => 'bo:1' ], [ $far, GET => 'bo:2' ]);
check('another user on a connection logs in', '204 403 204 204', 0, [ $al, PUT => 'al:2', body => 'al' ],
	[ $al, PUT => 'al:2', body => 'bo', fields => [ $as{bo} ] ], [ $al2, PUT => 'al:3', body => 'al2' ],
	[ $local, PUT => 'bo:3', body => 'local', fields => [ $as{bo} ] ]);
check('... and so does the first one again', 'al local', 0, [ $al, GET => 'al:2' ], [ $local, GET => 'any' ]);
check('a wrong password is refused', '401 al', 0,
	[ $al, GET => 'al:1', fields => [$wrong] ], [ $al2, GET => 'al:1' ]);
check('behind a proxy, a request without a login gets nothing', '401 401 401', 0,
	map { [ $_, GET => 'bo:1', fields => [$proxy] ] } $bo, $local, $far);
close_all();

($al, $bo) = map { client($as{$_}) } qw(al bo);
is(join(' ', map { $al->ask(GET => '/v1/history/al:1', fields => [ $as{$_} ])->{code} } qw(al bo al bo)),
	'200 403 200 403', 'a borrowed backend serves each request as its own user');
$local = client();
all_pooled();
ctl(qw(user grant al al:=r));
check('a right that is revoked is gone at once', '403 bo', 0,
	[ $al, PUT => 'al:1', body => 0 ], [ $bo, GET => 'bo:1' ]);
check('... and no other one', '403 al bo', 0,
	[ $al, PUT => 'al:1', body => 0 ], [ $al, GET => 'al:1' ], [ $bo, GET => 'bo:1' ]);
ctl(qw(user set al --disable));
check('so is a user who is disabled', '401 bo local', 0,
	[ $al, GET => 'al:1' ], [ $bo, GET => 'bo:1' ], [ $local, GET => 'any' ]);
ctl(qw(user add boss --admin));
ctl(qw(auth required));
is($local->ask(GET => '/v1/kv/any')->{code}, 401, '... and the right to come without a login');
ctl(qw(auth open));
close_all();

SKIP: {
	skip tls_missing(), 1 if defined tls_missing();
	my $ca = Kvd::Tls->new('ca')->issue('n1', names => 'IP:127.0.0.1');
	($local, $far) = (client(), client($proxy));
	all_pooled();
	set(tls_settings('n1'), tls => 'require');
	poll_until(sub { Kvd::Http->new($node->port)->ask(GET => '/v1/kv/any', fields => [$proxy])->{code} == 403 });
	check('tls = require refuses a pooled connection from elsewhere', 'local 403', 0,
		[ $local, GET => 'any' ], [ $far, GET => 'any' ]);
	close_all();
}

set(http_idle_timeout => '1s');
is(Kvd::Http->on(client()->socket)->answer, undef, 'http_idle_timeout closes a pooled connection');
$node->stop;

$node = Kvd::Test->new('full')->init(pool_backends => 1, max_backends => 4, max_connections => 100)->start;
my @binary = map { $node->client } 1 .. 4;
is(join(' ', map { Kvd::Http->new($node->port)->ask(GET => $_)->{code} } qw(/readyz /metrics /v1/status /v1/kv/k)),
	'200 200 200 404', 'health checks, metrics and keys are served while all backends are in use');
my $kept = Kvd::Http->new($node->port);
like($kept->ask(GET => '/v1/scan')->{body}, qr/TOO_MANY_CONNECTIONS.*max_backends/, '... a scan is refused');
is($kept->ask(GET => '/v1/kv/k')->{code}, 404, '... and its connection stays');
$node->stop;

# 4. Followers.
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code} == 0 or die "no secret\n";
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 3000,
	settings => { pool_backends => 1, max_backends => 200, peer_secret_file => $secret });
my $leader = $cluster->start->wait_leader;
($node) = $cluster->followers;
($stats, @open) = $node->client;
@c = map { client() } 0 .. 69;
my $sent = check('a follower redirects', join(' ', (307) x 6), 0,
	map { ([ $c[$_], PUT => "k$_", body => "of$_" ], [ $c[$_], GET => "r$_" ]) } 0 .. 2);
is_deeply([ map { $_->{field}{location} } @$sent ],
	[ map { 'http://127.0.0.1:' . $leader->port . "/v1/kv/$_" } map { ("k$_", "r$_") } 0 .. 2 ],
	'... each to its own key');
check('it forwards if it is asked to', join(' ', map {"204 of$_"} 0 .. 69), 0,
	map { ([ $c[$_], PUT => "k$_?forward", body => "of$_" ], [ $c[$_], GET => "k$_?forward" ]) } 0 .. 69);
like($c[0]->ask(GET => '/v1/scan?prefix=k69&forward')->{body}, qr/"of69"/, '... also a scan');
is($leader->client->stats('pool.')->{'pool.links'}, 1, '... all on one link');
$leader->client->put('large', 'x' x 600_000);
check('... also a value that the leader sends in pieces', 'of1 ' . 'x' x 600_000 . ' of2', 0,
	[ $c[1], GET => 'k1?forward' ], [ $c[0], GET => 'large?forward' ], [ $c[2], GET => 'k2?forward' ]);

my $replay = Kvd::Shards::hold($node, 'replay');
check('a forwarded write, while the follower applies nothing', 204, 0, [ $c[0], PUT => 'k0?forward', body => 'newer' ]);
my $requests = figure('requests');
$c[0]->send_request(GET => '/v1/kv/k0?freshness=local');
poll_until(sub { figure('requests') > $requests }, 60, 'the local read to begin');
is($c[1]->ask(GET => '/v1/kv/none?freshness=local')->{code}, 404, '... holds up no neighbour');
kill 'CONT', $replay;
is($c[0]->answer->{body}, 'newer', '... and is seen by the next local read of its connection');
ok($c[0]->ask(PUT => "/v1/kv/weak?forward&ack=$_", body => 1)->{field}{etag},
	"a forwarded write with ack=$_ waits for a majority, and so has a version") for qw(none local);
close_all();

my $own = Kvd::Http->new($leader->port);
$cluster->slow_disk($_, 500) for $cluster->nodes;
$own->ask(PUT => '/v1/kv/own?ack=none', body => 'pooled');
like($own->ask(GET => '/v1/scan?prefix=own')->{body}, qr/"pooled"/,
	'a borrowed backend sees a weak write of its client');
$cluster->slow_disk($leader, 0);
$own->ask(PUT => '/v1/kv/own?ack=local', body => 'borrowed');
is($own->ask(GET => '/v1/kv/own')->{body}, 'borrowed', '... and so does the pool, the other way round');
$cluster->slow_disk($_, 0) for $cluster->nodes;

set(follower_requests => 'forward');
%as = map { ($_ => 'Authorization: Basic ' . encode_base64("$_:" . ctl(qw(user add), $_, "$_:=rw"), '')) } qw(al bo);
poll_until(sub { Kvd::Http->new($node->port)->ask(GET => '/bo:1', fields => [ $as{bo} ])->{code} == 404 },
	60, 'the users');
($al, $bo, $local) = map { client(@$_) } [ $as{al} ], [ $as{bo} ], [];
check('forwarded requests have their own rights', '204 403 403 204 403 403 of1', 0,
	[ $al, PUT => 'al:1', body => 'al' ], [ $al, PUT => 'bo:1', body => 'al' ], [ $al, GET => 'bo:1' ],
	[ $bo, PUT => 'bo:1', body => 'bo' ], [ $bo, DELETE => 'al:1' ], [ $bo, GET => 'al:1' ], [ $local, GET => 'k1' ]);
check('... and their own answers', 'al bo', 0, [ $al, GET => 'al:1' ], [ $bo, GET => 'bo:1' ]);

done_testing;
