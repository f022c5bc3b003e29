#!/usr/bin/perl
#
# keys.t - what the console asks for: /v1/keys, /v1/shards, /v1/me, and the option forward.
#
# Why so: one list goes through permissions and shards at once, with hashed and with ordered keys. A key must neither be
# left out at a border, nor come twice, nor be shown to a user who may not read it. Other requests keep their redirects.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use MIME::Base64;
use Kvd::Http;
use Kvd::Shards;
use Kvd::Test;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code} == 0 or die "cannot make a secret\n";
my @keys = sort map { my $prefix = $_; map {"$prefix$_"} 1 .. 12 } qw(a: app: app:hidden: app:x: m: z: {tag});
my %login;

sub ask
{
	my ($node, $user, $method, $path, %o) = @_;
	return Kvd::Http->new($node->port)->ask($method, $path, %o, fields => $user ? [ $login{$user} ] : []);
}

sub json { my ($node, $user, $path) = @_; return decode_json(ask($node, $user, GET => $path)->{body}) }

# The keys of all pages. $between is called after each page. A shard that does not answer is skipped.
sub list
{
	my ($node, $user, $query, $between) = @_;
	my ($cursor, @found) = ('');
	while (1) {
		my $r = ask($node, $user, GET => "/v1/keys?$query$cursor");
		$r = ask($node, $user, GET => "/v1/keys?$query$cursor&skip") if $r->{code} == 503 || $r->{code} == 307;
		die "$query$cursor: $r->{code} $r->{body}" if $r->{code} != 200;
		my @lines = map { decode_json($_) } split /\n/, $r->{body};
		my $last = pop @lines;
		push @found, map { $_->{key} } @lines;
		return \@found if $last->{end};
		$cursor = "&cursor=$last->{next}";
		$between->() if $between;
	}
}

sub kvctl
{
	my ($node, @words) = @_;
	my $r = $node->kvctl(@words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n//r;
}

sub move
{
	my ($node, @what) = @_;
	kvctl($node, qw(shard move), @what);
	Kvd::Shards::wait_moves($node);
	return;
}

sub add_users
{
	my (@nodes) = @_;
	my %grants = (app => [qw(app:=rw app:hidden:=w z:=r)], watch => ['--monitor']);
	for my $user (sort keys %grants) {
		my $password = kvctl($nodes[0], qw(user add), $user, @{ $grants{$user} });
		$login{$user} = 'Authorization: Basic ' . encode_base64("$user:$password", '');
		for my $node (@nodes) {
			poll_until(sub { $node->kvctl(qw(user list))->{out} =~ /^$user\b/m }, 60, "$user on each shard");
			poll_until(sub { ask($node, $user, GET => '/v1/me')->{code} == 200 }, 60, "$user to log in");
		}
	}
	return;
}

# $order puts keys into the order in which they are listed.
sub check_lists
{
	my ($what, $node, $order) = @_;
	is_deeply(list($node, '', "forward&limit=$_"), $order->(@keys), "$what: all keys, $_ a page") for 5, 1000;
	is_deeply(list($node, '', "forward&limit=5&prefix=$_"), $order->(do { my $p = $_; grep {/^\Q$p/} @keys }),
		"... with the prefix $_") for 'app:', '{tag}', 'none';
	is_deeply(list($node, 'app', 'forward&limit=5'),
		[ map { my $span = $_; @{ $order->(grep {/$span/} @keys) } } qr/^app:\d/, qr/^app:x/, qr/^z:/ ],
		'... a user gets what it may read');
	is_deeply(list($node, 'app', 'forward&prefix=app:hidden'), [], '... and nothing else');
	is_deeply(list($node, 'watch', 'forward'), [], '... a monitor gets no key');
	return;
}

# 1. One server.
my $first = Kvd::Test->new('first')->init(port => keep_port(), peer_secret_file => $secret)->start;
my $client = $first->client;
$client->put($_, 'v') for @keys;
add_users($first);
check_lists('one server', $first, sub { [@_] });
my $me = json($first, 'app', '/v1/me');
is(join(' ', map {"$_->{prefix}=$_->{read}$_->{write}"} @{ $me->{grants} }), 'app:=11 app:hidden:=01 z:=10',
	'/v1/me has the grants');
is("$me->{user} $me->{monitor} $me->{admin}", 'app 0 0', '... and the user');
is(ask($first, '', GET => "/v1/keys?$_")->{code}, 400, "refused: $_")
	for qw(limit=0 limit=1001 cursor=x cursor=/////w== forward=0s forward=31s forward=2 start=a);
my @long = map { 'long' . 'x' x 9000 . $_ } 1 .. 3;
$client->put($_, 'v') for @long;
is_deeply(list($first, '', 'prefix=long&limit=1'), \@long, 'keys that are too long for a cursor are listed');
kvctl($first, 'del', @long);
$client->put('m:1', 'v') for 1 .. 50;
my $state = json($first, '', '/v1/shards')->[0]{state};
is("$state->{keys} $state->{exact}", @keys . ' 1', 'few keys are counted, however often they were written');

# 2. Ordered keys. The second shard has a range in the middle of a user's prefix.
my $second = Kvd::Test->new('second')->init(port => keep_port(), peer_secret_file => $secret)->start;
kvctl($first, qw(shard add s2), '127.0.0.1:' . $second->port);
move($first, qw(s2 app:3 m:5));
poll_until(sub { ask($second, $_, GET => '/v1/me')->{code} == 200 }, 60, 'the users') for qw(app watch);
check_lists('ordered, at ' . $_->name, $_, sub { [@_] }) for $first, $second;
my $shards;
poll_until(sub { @{ ($shards = json($first, '', '/v1/shards'))->[1]{ranges} } }, 60, 'the map');
is_deeply([ map { $_->{ranges} } @$shards ],
	[ [ { start => '', end => 'app:3' }, { start => 'm:5' } ], [ { start => 'app:3', end => 'm:5' } ] ],
	'/v1/shards has the ranges');
my $moved = grep { $_ ge 'app:3' && $_ lt 'm:5' } @keys;
is_deeply([ map { $_->{state}{keys} } @$shards ], [ @keys - $moved, $moved ], '... and the keys of each shard');
my $pages = 0;
is_deeply(list($first, '', 'forward&limit=7', sub { move($first, qw(s2 a:3 app:11)) if ++$pages == 1 }), \@keys,
	'keys that move between two pages are listed once');
$client->close;
Kvd::Shards::stop($first, $second);

# 3. Hashed keys.
my $hashed = Kvd::Shards->new(3, peer_secret_file => $secret)->start;
my ($node_a, $node_b, $node_c) = $hashed->nodes;
my $by_slot = sub { [ sort { Kvd::Shards::slot($a) <=> Kvd::Shards::slot($b) || $a cmp $b } @_ ] };
is_deeply([ grep { ask($node_a, '', PUT => "/v1/kv/$_?forward", body => 'v')->{code} != 204 } @keys ], [],
	'with the option forward, one node takes keys of all shards');
is(ask($node_a, '', GET => '/v1/kv/' . $hashed->key_of('b'))->{code}, 307, '... and without it, it redirects');
is(ask($node_a, '', GET => '/v1/scan?forward')->{code}, 409, '... and a scan stays within one shard');
add_users($hashed->nodes);
check_lists('hashed', $node_b, $by_slot);
my ($foreign) = grep { /^m:/ && $hashed->name_of($_) ne 'b' } @keys;
is(ask($node_b, 'app', GET => "/v1/kv/$foreign?forward")->{code}, 403, 'permissions hold on other shards');
is(ask($node_b, '', GET => '/v1/keys?cursor=' . encode_base64("\0\0\0\0\xff\xff", ''))->{code}, 400,
	'a cursor with an impossible slot is refused');
$shards = json($node_b, 'watch', '/v1/shards');
is(join(' ', map {"$_->{name}:$_->{self}:$_->{ranges}[0]{last_slot}:$_->{state}{up}"} @$shards),
	'a:0:5460:1 b:1:10921:1 c:0:16383:1', 'a monitor sees the shards');
is_deeply([ map { $_->{state}{keys} } @$shards ], [ (undef) x 3 ], '... but not how many keys they have');
is(json($node_b, '', '/v1/status')->{shard}{name}, 'b', '/v1/status names the shard');

# 4. A shard is down, or may not be forwarded to.
is($node_b->stop, 0, 'a shard stops');
is_deeply(list($node_a, '', 'forward=100ms'), $by_slot->(grep { $hashed->name_of($_) ne 'b' } @keys),
	'the list can skip it');
is_deeply([ map { $_->{problem} } @{ json($node_a, '', '/v1/shards') } ], [ undef, 'no leader can be reached', undef ],
	'... and /v1/shards says so');
kvctl($node_a, qw(config set follower_requests redirect));
poll_until(sub { !json($node_a, '', '/v1/me')->{forwards} }, 60, 'the setting');
is(ask($node_a, '', GET => '/v1/kv/' . $hashed->key_of('c') . '?forward')->{code}, 307,
	'follower_requests = redirect overrules the option');
Kvd::Shards::stop($node_a, $node_c);

# 5. Shards of several nodes, asked at a follower.
my ($links, %cluster) = Kvd::Shards::clusters(x => 3, y => 1);
my $leader = $cluster{x}->wait_leader;
my ($follower, $other) = $cluster{x}->followers;
is_deeply([ grep { ask($follower, '', PUT => "/v1/kv/m:$_?forward", body => 'v')->{code} != 204 } 1 .. 12 ], [],
	'a follower takes keys of all shards');
is_deeply(list($follower, '', 'forward'), $by_slot->(map {"m:$_"} 1 .. 12), '... and lists them');
$cluster{x}->stop_node($other);
poll_until(sub { ($state = json($follower, '', '/v1/shards')->[0]{state}) && $state->{up} == 2 }, 60, 'a node down');
is("$state->{nodes} $state->{leader}", '3 ' . $cluster{x}->wait_leader->name, '... and knows the nodes of its shard');
$cluster{x}->stop_node($_) for $follower, $leader;
$cluster{y}->stop_node($_) for $cluster{y}->nodes;

done_testing;
