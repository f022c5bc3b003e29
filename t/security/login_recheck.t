#!/usr/bin/perl
#
# login_recheck.t - an open connection can do only what a new login with the same credentials could do.
#
# Why so: a thief keeps the connection that a stolen password has opened. So each way of ending a login is tried on
# connections that are already open: with each protocol, at the leader, through a follower and through another shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64 qw(encode_base64);
use Time::HiRes qw(time);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

use constant VALID_MS => 1500;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret for the nodes');
my %settings = (peer_secret_file => $secret, follower_requests => 'forward');
my ($home, $key, %node); # where users are changed; the key that is written; the nodes that clients connect to

sub admin
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $home->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	chomp $r->{out};
	return $r->{out};
}

# Waits until each node has applied all changes of users so far. A failed login would be delayed.
my $marks = 0;
sub settle
{
	my $name = 'mark' . ++$marks;
	my $password = admin('user', 'add', $name);
	for my $node (values %node) {
		poll_until(sub { eval { $node->client(user => $name, password => $password) } }, 60, 'the new users');
	}
	return;
}

sub http_writer
{
	my ($node, $authorization) = @_;
	my $http = Kvd::Http->new($node->port);
	return sub { $http->ask(PUT => "/v1/kv/$key", body => 'v', fields => ["Authorization: $authorization"])->{code} };
}

# Open connections: { name => a function that writes and returns the answer's code }.
sub connections
{
	my ($user, $password) = @_;
	my %write;
	settle();
	for my $way (keys %node) {
		my $binary = $node{$way}->client(user => $user, password => $password);
		my $redis = Kvd::Redis->new($node{$way}->port);
		$redis->call('AUTH', $user, $password);
		$write{"binary, $way"} = sub { $binary->put($key, 'v')->{status} };
		$write{"Redis, $way"} = sub { eval { (($redis->ask([ 'SET', $key, 'v' ]))[0] =~ /(\w+)/)[0] } // 'closed' };
	}
	$write{'HTTP, direct'} = http_writer($node{direct}, 'Basic ' . encode_base64("$user:$password", ''));
	return \%write;
}

sub answers_are
{
	my ($write, $expected, $what) = @_;
	my %got = map { $_ => $write->{$_}->() } keys %$write;
	my $behind = 'Redis, forwarded'; # the leader refuses its requests until its own node has the change
	poll_until(sub { ($got{$behind} = $write->{$behind}->()) ne 'NOPERM' }, 60, 'the connection to be closed')
		if $expected->{Redis} eq 'closed' && ($got{$behind} // '') eq 'NOPERM';
	return is_deeply(\%got, { map { $_ => $expected->{ (split /,/)[0] } } keys %got }, $what);
}

my %allowed = (binary => 'OK', Redis => 'OK', HTTP => 204);
my %logged_out = (binary => 'DENIED', Redis => 'closed', HTTP => 401);
my %no_right = (%logged_out, Redis => 'NOPERM', HTTP => 403);

# kvctl reads its clock before it returns, so the time is over once this much more has passed.
sub wait_for_the_end
{
	my $end = time + VALID_MS / 1000;
	poll_until(sub { time > $end }, 60, 'the end of the validity');
	return;
}

my $users = 0;
sub ends_login
{
	my ($what, $change) = @_;
	my $user = 'user' . ++$users;
	my $write = connections($user, admin('user', 'add', $user, '=rw'));
	answers_are($write, \%allowed, "a user writes, until $what");
	$change->($user);
	answers_are($write, \%logged_out, '... then all its connections are refused');
	return;
}

sub check_changes
{
	ends_login('another user gets its name',
		sub { admin('user', 'del', $_[0]); admin('user', 'add', $_[0], '--admin') });
	ends_login('it gets a new password', sub { admin('user', 'passwd', $_[0]) });
	ends_login('it is limited to a network', sub { admin('user', 'set', $_[0], '--from', '10.0.0.0/8') });
	ends_login('it is limited to TLS', sub { admin('user', 'set', $_[0], '--tls-only') });

	my $old = connections('rotated', admin('user', 'add', 'rotated', '=rw'));
	my $new = connections('rotated', admin('user', 'passwd', 'rotated', '--add'));
	answers_are($old, \%allowed, 'a second password ends no login');
	admin('user', 'passwd', 'rotated', '--drop-old');
	answers_are($old, \%logged_out, '... dropping the old one ends its logins');
	answers_are($new, \%allowed, '... and no others');
	return;
}

# --- a leader and a follower ------------------------------------------------------------------------------------------
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => \%settings)->start;
$home = $cluster->wait_leader;
%node = (direct => $home, forwarded => ($cluster->followers)[0]);
$key = 'k';
check_changes();

admin('user', 'add', 'temps', '=rw', '--no-password');
my $member = connections('member', admin('user', 'add', 'member', '--group', 'temps'));
admin('user', 'add', 'program', '=rw');
my %deleted = ('HTTP, direct' => http_writer($home, 'Bearer ' . admin('token', 'add', 'program')));
answers_are(\%deleted, \%allowed, 'a token writes');
admin('token', 'del', 'program');
answers_are(\%deleted, \%logged_out, '... until it is deleted');

# No user may change between the last allowed write and the end. A slow machine can miss that write: try again then.
my %token;
poll_until(sub {
	admin('user', 'set', 'temps', '--valid', VALID_MS . 'ms');
	%token = ('HTTP, direct' =>
		http_writer($home, 'Bearer ' . admin('token', 'add', 'program', '--valid', VALID_MS . 'ms')));
	return !grep { $_->() !~ /\A(?:OK|204)\z/ } values %token, values %$member;
}, 120, 'writes by a token and by a member of a group');
wait_for_the_end();
answers_are(\%token, \%logged_out, 'a token that has expired is refused on a kept connection');
answers_are($member, \%no_right, 'a group that has expired gives no rights');

my $password = admin('user', 'add', 'sam', '=rw');
my ($own, $other) = map { $home->client(user => 'sam', password => $password) } 1 .. 2;
sub user_request { my ($action, @changes) = @_; return pack 'Cx3V(v/a*)*', $action, 0, 'sam', @changes }
is($own->call($CMD{USER}, user_request(3, 'password=4096,' . '5a' x 80))->{status}, 'OK', 'a user sets its password');
is($own->put($key, 'v')->{status}, 'OK', '... that connection stays logged in');
is($own->call($CMD{USER}, user_request(9, @$_))->{status}, 'DENIED', "... but cannot use its note: @$_")
	for [], ['note=x'];
is($other->call($CMD{USER}, user_request(1))->{status}, 'DENIED', '... another one cannot look at the user');
is($other->call($CMD{USER}, user_request(3, 'password=4096,' . '6b' x 80))->{status}, 'DENIED',
	'... nor set the password again');
$cluster->stop_node($_) for $cluster->running;

# --- two shards -------------------------------------------------------------------------------------------------------
my $shards = Kvd::Shards->new(2, %settings)->start;
%node = (direct => $shards->node('a'), forwarded => $shards->node('b'));
($home, $key) = ($node{direct}, $shards->key_of('a'));
check_changes();
$_->stop for $shards->nodes;
done_testing();
