#!/usr/bin/perl
#
# proxies.t - who counts as local, and what a client from elsewhere gets before a login and without TLS.
#
# Why so: a proxy or a sidecar connects from the node's own machine, for clients that are somewhere else. Proxies send
# the requests of several clients on one connection, so each request has to be checked by itself. 127.0.0.6 stands for
# another machine. nginx runs with the recipe of doc/monitoring.md, and the monitor is made as contrib/monitoring
# says.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Test;
use Kvd::Http;
use Kvd::Nginx;
use Kvd::Tls;

my $root = "$FindBin::Bin/../..";
my $node = Kvd::Test->new('main')->init->start;
my $port = $node->port;

sub ctl
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}
sub remote { return Kvd::Http->new($port, from => '127.0.0.6') }
sub get { my ($http, $path, @fields) = @_; return $http->ask(GET => $path, fields => \@fields)->{code} }
sub bearer { return 'Authorization: Bearer ' . ctl(qw(token add), @_) }

ctl(qw(user add boss --admin));
my $app = 'Authorization: Basic ' . encode_base64('app:' . ctl(qw(user add app app:=rw)), '');
ctl(qw(put app:1 v));
ctl(qw(put secret s));
ctl(qw(auth local));

# 1. A header of a proxy counts for its own request.
my $http = Kvd::Http->new($port);
my @proxied = ('Forwarded: for=192.0.2.7', 'x-forwarded-for: 127.0.0.1', 'X-Real-IP:', 'Via: 1.1 proxy');
for my $field (@proxied) {
	is(get($http, '/secret'), 200, 'a local request needs no login');
	is(get($http, '/secret', $field), 401, "... the next one does, with $field");
	is($http->ask(PUT => '/v1/settings', fields => [$field], body => '{"log_level":"log"}')->{code}, 401,
		'... a setting');
	is(get($http, '/app:1', $field, $app), 200, '... a user logs in through the proxy');
	is(get($http, '/secret', $field, $app), 403, '... and has only its own permissions');
}

# 2. Addresses.
SKIP: {
	skip 'this system has only one loopback address', 1 if !eval { remote() };
	is(get(remote(), '/secret'), 401, 'another address of the loopback range is not local');
	like(do { my $c = remote()->send_bytes("GET secret\r\n"); readline $c->socket }, qr/\A-NOAUTH/,
		'... for Redis, too');

	is(get(remote(), $_), 200, "$_ needs no login") for qw(/ /livez /readyz /leader);
	is(get(remote(), $_), 401, "$_ needs one") for qw(/metrics /v1/status /v1/settings /v1/txn /v1/what /v1/scan?what);

	my ($make) = slurp("$root/contrib/monitoring/README.md") =~ /^    kvctl (user add prometheus .*)$/m;
	ctl(split ' ', $make);
	my $monitor = bearer('prometheus');
	my $prometheus = remote();
	is(get($prometheus, '/metrics', $monitor), 200, 'the token of a monitor works without TLS');
	is(get($prometheus, '/secret', $monitor), 403, '... and reads no key');
	is(get(remote(), '/metrics', "${monitor}0"), 401, 'a wrong token does not');
	is(get(remote(), '/app:1', $app), 401, '... nor a password');
	is(get(remote(), '/metrics', bearer('boss')), 401, '... nor the token of an administrator');
	for my $more ('a:=r', 'a:=w', '=r', '--backup') {
		ctl(qw(user grant prometheus), $more);
		is(get($prometheus, '/metrics', $monitor), 401, "... nor that of a monitor with $more");
		ctl(qw(user revoke prometheus), $more =~ s/=.\z//r);
		is(get($prometheus, '/metrics', $monitor), 200, '... until that is revoked');
	}
}

# 3. Names.
my %named = (host => 'kv.example.com');
my $r = $http->ask(GET => '/secret', %named);
like("$r->{code} $r->{body}", qr/\A403 .*http_hosts/, 'an unknown name is refused, and the answer names the setting');
ctl(qw(config set http_hosts), 'other.example.com:8443, KV.example.com');
poll_until(sub { $http->ask(GET => '/secret', %named)->{code} == 200 }, 30, 'the name to be allowed');
is(get($http, '/secret', 'Origin: https://other.example.com:8443'), 200, 'a page of an allowed name and port');
is(get($http, '/secret', "Origin: $_"), 403, "... but not $_")
	for qw(https://other.example.com http://kv.example.com:81 http://kv.example.com.example.org http:// null);

# 4. The recipe.
SKIP: {
	skip 'no nginx here', 1 if !Kvd::Nginx->program;
	my ($recipe) = slurp("$root/doc/monitoring.md") =~ /^```nginx\n(.*?)^```/ms;
	my $nginx = Kvd::Nginx->start("gzip on; gzip_types *; gzip_min_length 0;\n" . $recipe =~ s/:7400/:$port/r);
	my $host = 'kv.example.com:' . $nginx->port;
	my $through = sub {
		my ($method, $path, $body, @fields) = @_;
		return Kvd::Http->new($nginx->port)->ask($method, "/kv$path", host => $host, body => $body, fields => \@fields);
	};
	is($through->(GET => '/secret')->{code}, 401, 'through nginx a client has to log in');
	is($through->(GET => '/readyz')->{code}, 200, '... a probe does not');
	my $etag = $through->(GET => '/v1/kv/app:1', undef, $app, 'Accept-Encoding: gzip')->{field}{etag};
	is($through->(PUT => '/v1/kv/app:1', 'x' x 2_000_000, $app, "If-Match: $etag", "Origin: http://$host")->{code},
		204, 'a page writes a large value on the condition of its ETag');
}

# 5. tls = require.
SKIP: {
	skip tls_missing(), 1 if tls_missing();
	Kvd::Tls->new('ca')->issue('n1');
	$node->append_conf(tls => 'require', tls_cert_file => test_dir() . '/n1.pem',
		tls_key_file => test_dir() . '/n1.key');
	$node->restart;
	$port = $node->port;
	for my $field (@proxied) {
		$http = Kvd::Http->new($port);
		is(get($http, '/secret'), 200, 'a local request needs no TLS');
		$r = $http->ask(GET => '/app:1', fields => [ $field, $app ]);
		like("$r->{code} $r->{body}", qr/\A403 .*TLS_NEEDED/, "... the next one does, with $field");
	}
	skip 'this system has only one loopback address', 1 if !eval { remote() };
	is(get(remote(), $_), 200, "a probe gets $_ without TLS") for qw(/livez /readyz /readyz?exclude=space /leader);
	is(get(remote(), $_, bearer('prometheus')), 403, "... and nobody gets $_") for qw(/ /metrics /secret);
}

done_testing;
