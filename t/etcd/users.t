#!/usr/bin/perl
#
# users.t - logins by password, token and certificate, and permissions for each call and watch.
#
# Why so: one connection of these clients may carry several users, and a watch lasts longer than a permission. A token
# has to work on nodes that did not make it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Test;
use Kvd::Tls;

my $dir = $ENV{HOME} = test_dir(); # no ~/.kvpass
my $has_tls = !defined tls_missing();
my $ca = $has_tls && Kvd::Tls->new('ca')->issue('node')->issue('app')->issue('nobody');
run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { peer_secret_file => "$dir/secret",
	login_timeout => '10min', # The calls to a node share a connection, which a refused token logs out.
	audit_log => 'audit.log', audit_keys => 'hidden/',
	$ca ? (tls_settings('node'), tls_ca_file => $ca->pem) : () })->start;
wait_for_etcd_api($cluster->nodes);
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my $DENIED = '7 etcdserver: permission denied';

sub admin
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

sub client { my ($node, $token) = @_; return Kvd::Etcd->new($node->port, token => $token, grpc => has_grpc()) }
sub failure { my $r = shift->call(@_); return ($r->{code} // 0) . ' ' . ($r->{error} // '') }
sub login { return ('auth/authenticate', { name => $_[0], password => $_[1] }) }
sub at_follower { my ($what, $code) = @_; return ok(poll_until($code, 30, $what), $what) }

my $anybody = client($follower);
$anybody->put($_, 'v') for qw(app/1 hidden/1 read/1);
is(failure($anybody, login('root', 'x')), '9 etcdserver: authentication is not enabled',
	'an open cluster tells clients to go on');
my %password = map { ($_->[0] => admin('user', 'add', @$_)) } [qw(boss --admin)],
	[qw(app app/=rw read/=r --certificate)];
admin(qw(auth required));
at_follower('then a login is needed', sub { failure($anybody, 'kv/range',
	{ key => 'k' }) eq '3 etcdserver: user name is empty' });
like(Kvd::Etcd->new($follower->port)->call('kv/range', { key => 'k' })->{kvd_detail}, qr/--user NAME.*--certificate/,
	"... with advice for etcd's clients");
is(failure($anybody, 'maintenance/status'), '3 etcdserver: user name is empty', '... also for the status');
my $members = Kvd::Etcd->new($follower->port)->must('cluster/member/list')->{members};
is_deeply([ map { join ' ', sort keys %$_ } @$members ],
	[ ('ID clientURLs name') x 2 ], '... but not to learn where clients connect');
is(failure($anybody, login($_, 'wrong')), '3 etcdserver: authentication failed, invalid user ID or password',
	"a wrong password of $_ is refused")
	for qw(app nobody);

my %token = map { ($_ => client($leader)->must(login($_, $password{$_}))->{token}) } keys %password;
my ($app, $boss) = map { client($follower, $token{$_}) } qw(app boss);
is($app->get('app/1')->{value}, 'v', "the leader's token works at a follower");
is($boss->get('hidden/1')->{value}, 'v', '... together with that of another user');
is(failure($anybody, 'kv/range', { key => 'app/1' }), '3 etcdserver: user name is empty',
	'... and a call without one is nobody\'s');
is(Kvd::Etcd->new($leader->port, token => $token{app})->get('app/1')->{value}, 'v', 'the gateway takes it');
is(client($leader, admin(qw(token add app)))->get('app/1')->{value}, 'v', "a token of kvctl works, too");
is(failure(client($leader, $_), 'kv/range', { key => 'app/1' }), '16 etcdserver: invalid auth token',
	'a changed token is refused')
	for $token{app} =~ s/\.app\./.boss./r, $token{app} =~ s/\.\d/.9/r, 'ticket.';

my $lease = $boss->grant(600);
$boss->put($_, 'v', lease => $lease) for qw(app/leased hidden/leased);
my %forbidden = (
	'a key' => [ 'kv/range', { key => 'hidden/1' } ],
	'a range that reaches further' => [ 'kv/range', { key => 'app/', range_end => 'b', count_only => \1 } ],
	'a put' => [ 'kv/put', { key => 'read/1' } ],
	'a deletion of nothing' => [ 'kv/deleterange', { prefix('read/none') } ],
	'a compare' => [ 'kv/txn', { compare => [ { key => 'hidden/1' } ] } ],
	'the branch that is not taken' => [ 'kv/txn', { failure => [ { request_put => { key => 'hidden/1' } } ] } ],
	'a compaction' => [ 'kv/compaction', { revision => 5 } ],
	"the end of another's lease" => [ 'lease/revoke', { ID => $lease } ],
	'its renewal' => [ 'lease/keepalive', { ID => $lease } ],
	'a lock' => [ 'lock/lock', { name => 'read', lease => $lease } ],
);
is(failure($app, @{ $forbidden{$_} }), $DENIED, "denied: $_") for sort keys %forbidden;
is_deeply($app->must('lease/timetolive', { ID => $lease, keys => \1 })->{keys}, ['app/leased'],
	'a lease shows only keys that may be read');

my $w = $app->watch(prefix('hidden/'));
is_deeply([ @{ $w->{created} }{qw(watch_id cancel_reason)} ],
	[ -1, 'rpc error: code = PermissionDenied desc = etcdserver: permission denied' ],
	'a watch is refused as by etcd');
$w = $app->stream('watch', map { +{ create_request => { prefix($_) } } } qw(app/ read/));
$w->next for 1, 2;
admin(qw(user revoke app read/));
$boss->put($_, 'after') for qw(read/1 app/1);
my ($end, $event) = ($w->next, $w->next);
ok($end->{canceled} && $end->{watch_id} == 1 && !$end->{events}, 'a watch ends with its permission');
is($event->{events}[0]{kv}{key}, 'app/1', '... and another one of its stream goes on');
$boss->must('kv/compaction', { revision => $boss->revision });
my $audit = join '', map { slurp($_->dir . '/audit.log') } $cluster->nodes;
like($audit, qr/^(?=.*"app")(?=.*\Q$_\E)(?=.*hidden)(?=.*DENIED)/m, "the audit log has the refused $_")
	for qw(watch read put);
like($audit, qr/^(?=.*"boss")(?=.*hidden)(?=.*"OK")/m, '... and what was allowed');
like($audit, qr/^(?=.*"boss")(?=.*compact history)(?=.*"OK")/m, '... and a compaction');

SKIP: {
	skip 'TLS or etcdctl is not available', 3 if !$ca || !program_path('etcdctl');
	my $ctl = sub { my $name = shift; run_command('etcdctl', '--endpoints=https://127.0.0.1:' . $follower->port,
		'--cacert=' . $ca->pem,
		"--cert=$dir/$name.pem", "--key=$dir/$name.key", '--dial-timeout=60s', '--command-timeout=60s', @_) };
	is($ctl->(qw(app put app/2 v))->{out}, "OK\n", 'a certificate logs its user in');
	like($ctl->(qw(app get hidden/1))->{err}, qr/permission denied/, '... with that user\'s permissions');
	like($ctl->(qw(nobody get app/1))->{err}, qr/user name is empty/, '... if there is such a user');
}

admin(qw(user passwd app));
is(failure(client($leader, $token{app}), 'kv/range', { key => 'app/1' }), '16 etcdserver: invalid auth token',
	'a new password ends the token');
at_follower('... also on a connection that has used it',
	sub { failure($app, 'kv/range', { key => 'app/1' }) =~ /\A16 / });
done_testing;
