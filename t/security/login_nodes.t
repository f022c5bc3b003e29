#!/usr/bin/perl
#
# login_nodes.t - a node that passes requests on says for whom they are.
#
# Why so: the leader judges what a client may write, and sees only another node. If it took the node's word for
# everything, every follower would be a way around the rights; if it did not, followers would be of no use.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);
use Kvd::Redis;

seed();
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret for the nodes');
my $cluster = Kvd::Cluster->new(nodes => 3, spare => 1, proxy => 0,
	settings => { peer_secret_file => $secret, follower_requests => 'forward', audit_log => 'audit.log',
		audit_keys => 'other:' })->start;
my $leader = $cluster->wait_leader;
my ($near) = $cluster->followers;

sub local_ctl { return run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_) }
sub user
{
	my ($name, @rights) = @_;
	my $r = local_ctl('user', 'add', $name, @rights);
	is($r->{code}, 0, "user $name") or diag $r->{err};
	chomp(my $password = $r->{out});
	return ($name, $password);
}
my @app = user('app', 'app:=rw');
my @other = user('other', 'other:=rw');
user('boss', '--admin');
my $before = $near->client;
is($before->put('k', 'v')->{status}, 'OK', 'without a login everything is passed on, as before');
is(local_ctl('auth', 'required')->{code}, 0, 'now all have to log in');
$cluster->wait_for(sub { $near->client->put('k', 'w')->{status} eq 'LOGIN_NEEDED' }, 30, 'the follower to know');
is($before->put('k', 'w')->{status}, 'LOGIN_NEEDED', 'a connection of before is no way around it');

# --- the binary protocol ------------------------------------------------------------------------------------
my $c = $near->client(user => $app[0], password => $app[1]);
is($c->put('app:1', 'v')->{status}, 'OK', 'a follower passes a write on for its user');
is($c->get('app:1')->{value}, 'v', '... and a read');
is($c->put('other:1', 'v')->{status}, 'DENIED', '... whose rights count');
$c->log_in(@other);
is($c->put('other:1', 'v')->{status}, 'OK', 'the next user of the connection');
is($c->put('app:1', 'v')->{status}, 'DENIED', '... has its own');

# --- Redis --------------------------------------------------------------------------------------------------
my $redis = Kvd::Redis->new($near->port);
sub says { my ($a) = $redis->ask([@_]); $a =~ s/\r\n\z//; return $a }
like(says(qw(SET app:2 x)), qr/\A-NOAUTH /, 'Redis: a stranger');
is(says('AUTH', @app), '+OK', '... logs in at a follower');
is(says(qw(SET app:2 x)), '+OK', '... which passes a write on');
like(says(qw(SET other:2 x)), qr/\A-NOPERM /, '... with his rights');
is(says('AUTH', @other), '+OK', 'another user');
is(says(qw(SET other:2 x)), '+OK', '... with others');
like(says(qw(SET app:2 x)), qr/\A-NOPERM /, '... and not the first one\'s');

# --- the audit tells where the client is, not the node that passes him on -------------------------------------
my $from = IO::Socket::INET->new(LocalAddr => '127.0.0.2', PeerAddr => '127.0.0.1', PeerPort => $near->port);
SKIP: {
	skip 'no second address', 2 if !$from;
	print $from "AUTH @other\r\nSET other:3 x\r\n";
	is(join('', map { scalar <$from> } 1 .. 2), "+OK\r\n" x 2, 'a client with another address');
	like(slurp($leader->dir . '/audit.log'), qr/"other","login":"node","address":"127\.0\.0\.2","action":"write key"/,
		'... is named with it');
}

# --- nobody says so who is no node --------------------------------------------------------------------------
my $a = $leader->client->call($NODE_CMD{AUTH}, pack('CCx2C', 3, 4, 1) . $app[0]);
is($a->{status}, 'FOREIGN', 'only a node speaks for others');

# --- a new member does not know the users before it has copied them, and serves no stranger meanwhile ----------
$cluster->blank('n4');
my $add = Kvd::Test::start_command({ map { $_ => test_dir() . "/add.$_" } qw(out err) },
	kvd_bin('kvctl'), '-D', $leader->dir, 'cluster', 'add', 'n4@' . $cluster->peer_address('n4'));
my %said;
$cluster->wait_for(
	sub {
		my $stranger = eval { $cluster->node('n4')->client(forwarded => 1) } or return 0;
		return $said{ $stranger->call($CMD{STATS}, '')->{status} }++ && $said{LOGIN_NEEDED};
	},
	180, 'the new member to ask for logins');
is(Kvd::Test::wait_for($add, 180), 0, 'a new member');
ok(!$said{OK}, '... serves no stranger at any time') or diag join ' ', %said;
$cluster->joined('n4');

# --- rights that are taken away ------------------------------------------------------------------------------
is(local_ctl('user', 'set', 'other', '--disable')->{code}, 0, 'a user is switched off');
is($c->put('other:1', 'v')->{status}, 'DENIED', '... at followers, too');
is(local_ctl('auth', 'open')->{code}, 0, 'open again');
$cluster->wait_for(sub { $near->client->put('k', 'x')->{status} eq 'OK' }, 180, 'strangers to be served');
pass('strangers are served');
$cluster->stop_node($_) for $cluster->running;
done_testing();
