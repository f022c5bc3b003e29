#!/usr/bin/perl
#
# guards.t - the guards of the other protocols hold for etcd's API too: proxies, limits on connections, logins.
#
# Why so: gRPC and the gateway have a user for each call, and not for each connection. So they pass none of the checks
# that are made when a connection begins.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Test;
use Kvd::Tls;

my $dir = $ENV{HOME} = test_dir();
my $has_tls = !defined tls_missing();
Kvd::Tls->new('ca')->issue('node') if $has_tls;
run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0,
	settings => { peer_secret_file => "$dir/secret", $has_tls ? tls_settings('node') : () })->start;
wait_for_etcd_api($cluster->nodes);
my ($leader, $follower) = ($cluster->leader, $cluster->followers);

sub admin
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	$cluster->wait_settled;
	return $r->{out} =~ s/\n\z//r;
}

sub outcome
{
	my ($c, $path, $request, @fields) = @_;
	my $r = $c->call($path, $request, fields => \@fields);
	return "$r->{status} " . ($r->{message} // '');
}

my %password = map { ($_->[0] => admin('user', 'add', @$_)) } [qw(boss --admin)], [qw(app app/=rw)],
	[qw(few app/=rw --connections 3)];
my %token = map { ($_ => Kvd::Etcd->new($leader->port)->must('auth/authenticate',
	{ name => $_, password => $password{$_} })->{token}) } keys %password;

say_why('a proxy on this machine');
admin(qw(auth local));
for my $node ($leader, $follower) {
	for my $field (qw(forwarded x-forwarded-for x-real-ip via)) {
		my $c = Kvd::H2->new($node->port);
		my @proxied = ($field => '192.0.2.1');
		$c->put('secret', 'v'); # a follower has told its leader of a local client then
		is(join(', ', outcome($c, RANGE, range_request('secret'), @proxied),
			outcome($c, PUT, put_request('secret', 'w'), @proxied),
			outcome($c, PUT, put_request('app/1', 'w'), @proxied, token => $token{app})),
			join(', ', ('3 etcdserver: user name is empty') x 2, '0 '),
			$node->name . ": a call with $field needs a login");
	}
}
admin(qw(auth open));
SKIP: {
	skip 'TLS is not available', 2 if !$has_tls;
	$cluster->stop_node($follower);
	$follower->{settings} = { tls => 'require' };
	$cluster->start_node($follower);
	$cluster->wait_settled;
	like(outcome(Kvd::H2->new($follower->port), RANGE, range_request('secret'), via => 'proxy'),
		qr/\A7 .*only encrypted connections/, 'tls = require refuses it in plain text');
	is(Kvd::H2->new($follower->port)->get('secret'), 'v', '... and no local call');
}

say_why('connections of a user');
for my $node ($leader, $follower) {
	my @kept = map { Kvd::Etcd->new($node->port, token => $token{few}) } 1 .. 5;
	is(join(' ', map { $_->call('kv/range', { key => 'app/1' })->{code} // 0 } @kept), '0 0 0 8 8',
		$node->name . ": the gateway's kept connections count");
	shift @kept;
	ok(poll_until(sub { !$kept[-1]->call('kv/range', { key => 'app/1' })->{code} }, 30, 'a free place'),
		'... until they are closed');
}

say_why('a client that logs in only once');
SKIP: {
	skip 'the hook for clocks needs Linux', 2 if $^O ne 'linux';
	my $clocks = Kvd::Clocks->new;
	my $node = Kvd::Test->new('alone')->init->start(under => [ $clocks->under ]);
	my @ctl = (kvd_bin('kvctl'), '-D', $node->dir, 'user');
	my $password = run_command(@ctl, qw(add app app/=rw))->{out} =~ s/\n//r;
	my $token = Kvd::Etcd->new($node->port)
		->must('auth/authenticate', { name => 'app', password => $password })->{token};
	$node->stop;
	$clocks->jump(40 * 86400);
	$node->start(under => [ $clocks->under ]);
	is(outcome(Kvd::H2->new($node->port), RANGE, range_request('app/1'), token => $token), '0 ',
		'its token works after 40 days and a restart');
	run_command(@ctl, qw(passwd app));
	like(outcome(Kvd::H2->new($node->port), RANGE, range_request('app/1'), token => $token), qr/\A16 /,
		'... until the password changes');
}
done_testing;
