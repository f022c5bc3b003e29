#!/usr/bin/perl
#
# owners.t - a lease, a script or a connection belongs to a user, and not to its name.
#
# Why so: users are deleted and added anew, lose permissions, or come to a server that had none. What they have made
# outlives all three.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir();
my $node = Kvd::Test->new('main')->init(audit_log => 'audit.log', audit_keys => 'hr:')->start;
wait_for_etcd_api($node);

sub admin
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

sub add_user
{
	my ($name, @grants) = @_;
	my $password = admin('user', 'add', $name, @grants);
	my $token = Kvd::Etcd->new($node->port)
		->must('auth/authenticate', { name => $name, password => $password })->{token};
	return Kvd::Etcd->new($node->port, token => $token, name => $name, password => $password);
}

sub leased
{
	my ($user, @keys) = @_;
	my $id = $user->grant(600);
	$user->put($_, 'v', lease => $id) for @keys;
	return $id;
}

sub code { my ($user, $call, $id) = @_; return $user->call("lease/$call", { ID => $id })->{code} // 0 }

sub http
{
	my ($user, $method, $path) = @_;
	return Kvd::Http->new($node->port)->ask($method => $path,
		fields => [ 'Authorization: Basic ' . encode_base64("$user->{name}:$user->{password}", '') ]);
}

sub by_http { my ($user, $method, $id) = @_; return http($user, $method, sprintf '/v1/lease/%016x', $id)->{code} }

sub redis
{
	my ($user) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', $user->{name}, $user->{password}) eq 'OK' or die "no login\n";
	return $c;
}

say_why('leases that were granted before there were logins');
my $anybody = Kvd::Etcd->new($node->port);
my @early = map { leased($anybody, "hr:early$_") } 0 .. 1;
my ($boss, $sam, $shop) = (add_user(qw(boss --admin)), add_user(qw(sam hr:=rw)), add_user(qw(shop shop:=rw)));
admin(qw(auth required));
is($sam->call('lease/keepalive', { ID => $early[0] })->{TTL}, 600, 'a user who may write their keys renews them');
is(by_http($sam, POST => $early[0]), 200, '... also by HTTP');
is(join(' ', map({ code($shop, $_, $early[0]) } qw(keepalive revoke)),
	map { by_http($shop, $_, $early[0]) } qw(POST DELETE)),
	'7 7 403 403', 'another user neither renews nor revokes them');
is(code($sam, revoke => $early[0]) . ' ' . by_http($sam, DELETE => $early[1]), '0 204', 'the first one revokes them');
is($boss->range(prefix('hr:early'))->{count} // 0, 0, '... and the keys are gone');
is(scalar(() = slurp($node->dir . '/audit.log') =~ /"user":"sam".*"delete key","object":"hr:","result":"OK"/g), 2,
	'the audit log says who has deleted them');

say_why('a key of another user on a lease');
my @shared = map { leased($sam, "hr:shared$_") } 0 .. 1;
$shop->put("shop:shared$_", 'v', lease => $shared[$_]) for 0 .. 1;
admin(qw(token add shop));
is(code($sam, revoke => $shared[0]) . ' ' . by_http($sam, DELETE => $shared[1]), '0 204', 'the owner revokes it');
is($boss->range(prefix('shop:shared'))->{count} // 0, 0, '... and that key goes with it');

say_why('a user who has lost a permission');
admin(qw(user add staff staff:=rw --no-password));
admin(qw(user grant sam --group staff));
my $of_group = leased($sam, 'staff:k');
admin(qw(user revoke staff staff:));
is(code($sam, revoke => $of_group), 7, "a revocation needs a permission that the user's group has lost");
my $lease = leased($sam, 'hr:k');
admin(qw(user grant sam shop:=rw));
admin(qw(user revoke sam hr:));
is(code($sam, revoke => $lease) . ' ' . by_http($sam, DELETE => $lease), '7 403',
	'a revocation needs the permission to write the keys');
is($boss->get('hr:k')->{value}, 'v', '... so the key stays');
is(code($sam, revoke => leased($sam, 'shop:k')), 0, 'other leases of the user can be revoked');

say_why('a new user of the same name');
my $old = redis($sam);
my $old_id = $old->call(qw(CLIENT ID));
admin(qw(user del sam));
$sam = add_user(qw(sam hr:=rw));
is_deeply($sam->must('lease/leases')->{leases} // [], [], 'it does not see the leases of the deleted one');
unlike(http($sam, GET => '/v1/lease')->{body}, qr/@{[ sprintf '%016x', $lease ]}/, '... nor by HTTP');
is(join(' ', map({ code($sam, $_, $lease) } qw(keepalive revoke)), by_http($sam, DELETE => $lease)), '7 7 403',
	'... and cannot use them');
is($boss->get('hr:k')->{value}, 'v', 'the lease lives on');
is(code($boss, revoke => $lease), 0, '... until an administrator revokes it');
like((redis($sam)->ask([ qw(CLIENT TRACKING ON REDIRECT), $old_id ]))[0], qr/only to a client of the same user/,
	"invalidations cannot be redirected to the deleted user's connection");
my $own = redis($sam);
is(redis($sam)->call(qw(CLIENT TRACKING ON REDIRECT), $own->call(qw(CLIENT ID))), 'OK',
	'... but to one of the new user');
done_testing;
