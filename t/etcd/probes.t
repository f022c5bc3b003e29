#!/usr/bin/perl
#
# probes.t - what supervisors, proxies and libraries ask of etcd besides keys, by HTTP/1.1 and by HTTP/2.
#
# Why so: a proxy that offers both versions of HTTP sends gRPC and plain requests on one connection. So HTTP/2 has to
# win on etcd_port, and has to answer all that HTTP/1.1 does there, with the same guards.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use MIME::Base64;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Http;
use Kvd::Test;
use Kvd::Tls;

my $dir = $ENV{HOME} = test_dir();
my $port = keep_port();
my $has_tls = !defined tls_missing();
Kvd::Tls->new('ca')->issue('node') if $has_tls;
my $node = Kvd::Test->new('main')->init(etcd_port => $port, $has_tls ? tls_settings('node') : ())->start;
wait_for_etcd_api($node);
my $e = Kvd::Etcd->new($port);

sub admin { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_)->{out} =~ s/\n\z//r }
sub ask { return Kvd::Http->new($port)->ask(@_) }

subtest 'small things that etcd has' => sub {
	is(ask(GET => $_)->{code}, 200, $_)
		for qw(/readyz/linearizable_read /readyz/serializable_read /livez/serializable_read);
	$e->put("\xfb\xff", 'odd');
	like(ask(POST => '/v3/kv/range', body => qq({"key":"$_"}))->{body}, qr/"value":"b2Rk"/, "the key $_")
		for qw(+/8= +/8 -_8 -_8=);
	is(ask(POST => '/v3/kv/range', body => qq({"key":"$_"}))->{code}, 400, "$_ is no base64") for qw(Y YQ= YWJjY);
	my $status = $e->must('maintenance/status');
	is($status->{storageVersion}, '3.6.0', 'the version of the storage');
	cmp_ok($status->{dbSizeQuota}, '>', $status->{dbSize}, 'the quota is what the disk has room for');
	$e->grant($_->[1], ID => $_->[0]) for [ 1, 900 ], [ 2, 300 ], [ 3, 600 ];
	is(join(' ', map { $_->{ID} } @{ $e->must('lease/leases')->{leases} }), '2 3 1',
		'leases are listed by their expiry');
};

is_deeply([ grep { $_ ne 'header' } keys %{ $e->must("auth/$_/list") } ], [], "the list of ${_}s is empty at first")
	for qw(user role);
my %password = map { ($_->[0] => admin('user', 'add', @$_)) } [qw(boss --admin)], [qw(app app/=rw)],
	[qw(staff --no-password)], [qw(robot --no-password --certificate)];
is("@{ $e->must('auth/user/list')->{users} }", 'app boss robot staff', 'UserList has the users');
is("@{ $e->must('auth/role/list')->{roles} }", 'staff', 'RoleList has the groups');

SKIP: {
	skip 'TLS, or curl with HTTP/2, is not available', 2
		if !$has_tls || !program_path('curl') || run_command(qw(curl -V))->{out} !~ /HTTP2/;

	# The version, the code and the body. curl offers both versions.
	my $curl = sub {
		my ($path, @more) = @_;
		my $r = run_command(qw(curl -s --noproxy * --cacert), "$dir/ca.pem", -w => '|%{http_version} %{http_code} ',
			@more, "https://127.0.0.1:$port$path");
		return $r->{out} =~ s/\A(.*)\|(.*)\z/$2$1/sr;
	};
	my @range = ('/v3/kv/range', -d => '{"key":"YXBwL2s="}');

	subtest 'a client that offers both versions' => sub {
		spew("$dir/call", pack 'C N/a*', 0, put_request('app/k', 'by gRPC'));
		like($curl->(PUT, -i, -H => 'content-type: application/grpc', '--data-binary' => "\@$dir/call"),
			qr/\A2 200 .*grpc-status: 0/s, 'gRPC works');
		is($curl->('/health'), '2 200 {"health":"true"}', '/health');
		like($curl->('/version'), qr/\A2 200 \{"etcdserver":/, '/version');
		like($curl->('/readyz?exclude=space'), qr/\A2 200 .*space excluded/s, '/readyz with its query');
		like($curl->('/health', '-I'), qr/\A2 200 .*content-type: application\/json/s, 'HEAD');
		like($curl->('/metrics', -H => 'Accept: application/openmetrics-text'),
			qr/\A2 200 .*^kvd_build_info.*# EOF\n\z/ms, '/metrics, as the client accepts them');
		like($curl->(@$_), qr/\A2 404 /, "$_->[0] is not there") for ['/v1/kv/a'], [ '/v3/no', -d => '{}' ];
		like($curl->(@range), qr/\A2 200 .*"value":"@{[ encode_base64('by gRPC', '') ]}"/, 'the gateway reads');
		like($curl->('/v3/kv/range', -d => '{"key"'), qr/\A2 400 .*"code":3/, '... and refuses what is malformed');
		my $large = encode_base64('x' x 3_000_000, '');
		spew("$dir/large", qq({"key":"bA==","value":"$large"}));
		like($curl->('/v3/kv/put', -d => "\@$dir/large"), qr/\A2 200 /, 'a request beyond the windows');
		ok(index($curl->('/v3/kv/range', -d => '{"key":"bA=="}'), qq("$large")) > 0, '... and such an answer');

		my $watcher = start_command({ out => "$dir/events", err => "$dir/events" }, qw(curl -sN --noproxy * --cacert),
			"$dir/ca.pem", -d => '{"create_request":{"key":"dw=="}}', "https://127.0.0.1:$port/v3/watch");
		poll_until(sub { -e "$dir/events" && slurp("$dir/events") =~ /"created":true/ }, 60, 'the watch');
		$e->put('w', 'new');
		ok(poll_until(sub { slurp("$dir/events") =~ /^\{"result":.*"value":"bmV3".*\n/m }, 60, 'an event'), 'a watch');
		kill 'TERM', $watcher;
		waitpid $watcher, 0;
	};

	subtest 'the guards of HTTP/1.1 hold' => sub {
		like($curl->(@range, -H => $_), qr/\A2 403 /, $_) for 'Origin: https://other.example', 'Host: other.example';
		admin(qw(auth local));
		like($curl->(@range, -H => 'Via: proxy'), qr/\A2 400 .*user name is empty/, "a proxy's request needs a login");
		admin(qw(auth required));
		like($curl->('/metrics'), qr/\A2 401 /, '/metrics needs a login');
		like($curl->('/metrics', -u => "app:$password{app}"), qr/\A2 403 /, '... and the permission');
		like($curl->('/metrics', -u => "boss:$password{boss}"), qr/\A2 200 /, '... which an administrator has');
		like($curl->(@range, -u => "app:$password{app}"), qr/\A2 200 .*"value"/, 'the gateway takes a password');
		like($curl->(@range, -u => 'app:wrong'), qr/\A2 401 /, '... but no wrong one');
		my $token = admin(qw(token add app));
		like($curl->(@range, -H => "Authorization: Bearer $token"), qr/\A2 200 .*"value"/, '... and a token');
		like($curl->('/v3/auth/user/list', -d => '{}', -H => "Authorization: $token"), qr/\A2 403 /,
			'only administrators list users');
		like($curl->('/health'), qr/\A2 200 /, 'a probe needs no login');
	};
}
done_testing;
