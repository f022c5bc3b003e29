#!/usr/bin/perl
#
# session_owner.t - only the user who opened a session can use it or close it.
#
# Why so: a session's id is easy to guess. With another user's id, a client could read that user's stored answers, or
# use up a serial so that the owner's next write is acknowledged and never stored. The owner has to be known through
# followers, after a restart and a change of leader, and in each shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);
use Kvd::Shards;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret for the nodes');
my %password;

sub add_user
{
	my ($node, $name, @rights) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, 'user', 'add', $name, @rights);
	die "user add $name: $r->{err}" if $r->{code} != 0;
	chomp($password{$name} = $r->{out});
	return;
}

# A follower may not know a new user yet.
sub client_of
{
	my ($node, $name, @more) = @_;
	return poll_until(sub { eval { $node->client(user => $name, password => $password{$name}, @more) } },
		60, "$name to log in");
}

# $other tries each kind of request with the owner's session; then the owner goes on. Serial $n is the last one done.
sub check_session
{
	my ($what, $owner, $other, $session, $n, $key) = @_;
	my $stamp = sub { (stamp => [ $session, $_[0], $_[0] ]) };
	is($other->incr("app:$key", 1, $stamp->($n))->{status}, 'SESSION_EXPIRED', "$what: a used serial tells nothing");
	is($other->put("app:$key", 'x', $stamp->($n + 1))->{status}, 'SESSION_EXPIRED', '... the next one is refused');
	is($other->delete_range(start => "app:$key", end => "app:$key~", $stamp->($n + 1))->{status},
		'SESSION_EXPIRED', '... also for a range');
	is($other->session_close($session)->{status}, 'DENIED', '... and so is closing it');
	is($other->get("app:$key")->{status}, 'NOT_FOUND', '... and nothing was written');
	is($owner->incr("shop:$key", 7, $stamp->($n))->{value}, 7 * $n, '... the owner gets the answer to a copy');
	is($owner->incr("shop:$key", 7, $stamp->($n + 1))->{value}, 7 * ($n + 1), '... and its next write is done');
	return;
}

# --- three nodes ----------------------------------------------------------------------------------------------------
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1000,
	settings => { peer_secret_file => $secret, follower_requests => 'forward' })->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
my $unowned = $leader->client->session_open->{session};
add_user($leader, 'shop', 'shop:=rw');
add_user($leader, 'app', 'app:=rw');
add_user($leader, 'reader', '=r');

my $shop = client_of($follower, 'shop');
is($shop->put('shop:old', 'v', stamp => [ $unowned, 1, 1 ])->{status}, 'OK',
	'a session that is stored without an owner, as older releases do, goes on working');
my $session = $shop->session_open->{session};
is($shop->incr('shop:n', 7, stamp => [ $session, 1, 1 ])->{value}, 7, 'a user opens a session through a follower');
check_session('at the leader', client_of($leader, 'shop'), client_of($leader, 'app'), $session, 1, 'n');
check_session('through a follower', $shop, client_of($follower, 'app'), $session, 2, 'n');
is(client_of($leader, 'reader')->batch([ op(kind => 'check', key => 'shop:n', if => 'present') ],
	stamp => [ $session, 4, 4 ])->{status}, 'SESSION_EXPIRED', 'a read-only user cannot use up a serial by a check');
is($leader->client->put('k', 'v', stamp => [ $session, 4, 4 ])->{status}, 'SESSION_EXPIRED',
	'a client without a login cannot either');
my $anonymous = $leader->client->session_open->{session};
is($shop->put('shop:a', 'v', stamp => [ $anonymous, 1, 1 ])->{status}, 'SESSION_EXPIRED',
	'a user cannot use the session of such a client');
is($follower->client->put('k', 'v', stamp => [ $anonymous, 1, 1 ])->{status}, 'OK', '... which itself can');

$shop->log_in('app', $password{app});
is($shop->put('app:n', 'x', stamp => [ $session, 4, 4 ])->{status}, 'SESSION_EXPIRED',
	'the next user of a connection does not inherit the session');

# A node that replays its log applies the opening and the first stamp in one batch.
$cluster->kill9($leader);
my $next = $cluster->wait_leader;
$cluster->start_node($leader);
$shop = client_of($next, 'shop');
check_session('after a failover', $shop, client_of($next, 'app'), $session, 3, 'n');
poll_until(sub { (eval { $leader->client->get('shop:n', read => 'local')->{value} } // 0) == 28 },
	60, 'the restarted node to have all four increments');
is($shop->session_close($session)->{status}, 'OK', 'the owner closes the session');
is($shop->put('shop:n', 'x', stamp => [ $session, 5, 5 ])->{status}, 'SESSION_EXPIRED', '... which is over then');
is($shop->session_close($session)->{status}, 'OK', '... and can be closed again');

my $app = client_of($next, 'app');
my @more = map { $shop->session_open->{session} } 1 .. 1030;
my ($of_shop, $of_app) = map { $_->session_open->{session} } $shop, $app;
$shop->incr('shop:n', 7, stamp => [ $of_shop, 1, 1 ]);
is(run_command(kvd_bin('kvctl'), '-D', $next->dir, qw(user del shop))->{code}, 0, 'the owner is deleted');
add_user($next, 'shop', 'other:=rw');
is(client_of($next, 'shop')->incr('other:n', 1, stamp => [ $of_shop, 1, 1 ])->{status}, 'SESSION_EXPIRED',
	'... a new user of that name does not get its session');
$shop = client_of($next, 'shop');
is(scalar(grep { $shop->put('other:k', 'v', stamp => [ $_, 1, 1 ])->{status} ne 'SESSION_EXPIRED' } @more), 0,
	'... nor one of more than a record closes');
is($app->put('app:kept', 'v', stamp => [ $of_app, 1, 1 ])->{status}, 'OK', '... and the sessions of others stay');
$cluster->stop_node($_) for $cluster->running;

# --- keys that move to another shard ----------------------------------------------------------------------------------
my $shards = Kvd::Shards->new(2, peer_secret_file => $secret)->start;
my ($home, $there) = $shards->nodes;
add_user($home, 'shop', 'shop:=rw');
add_user($home, 'app', 'app:=rw');
my $key = '{' . $shards->key_of('b') . '}';
my ($owner, $other) = map { client_of($there, $_, forwarded => 1) } qw(shop app);
$session = $owner->session_open->{session};
is($session >> 51, 2, 'the id of a session with an owner names its shard');
$owner->incr("shop:$key", 7, stamp => [ $session, 1, 1 ]);
check_session('in a shard', $owner, $other, $session, 1, $key);
is($home->kvctl('shard', 'move', 'a', Kvd::Shards::slot($key))->{code}, 0, 'the key moves');
poll_until(sub { $owner->get("shop:$key")->{status} eq 'WRONG_SHARD' }, 60, 'the move');
isnt($other->incr("app:$key", 1, stamp => [ $session, 2, 2 ])->{status}, 'OK', 'another user gets no stored answer');
is($owner->incr("shop:$key", 7, stamp => [ $session, 2, 2 ])->{value}, 14, '... and the owner still does');
$_->stop for $home, $there;
done_testing();
