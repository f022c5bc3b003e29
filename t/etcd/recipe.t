#!/usr/bin/perl
#
# recipe.t - the recipe for Kubernetes in doc/etcd.md, run as printed: certificates get in, and nothing else does.
#
# Why so: the recipe protects all Secrets of a Kubernetes cluster. Only its paths and ports are replaced here. The
# clients without a certificate come from the node's own machine, which every other setting trusts most.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

my $why = tls_missing() // (program_path('curl') ? undef : 'no program curl here');
plan skip_all => $why if defined $why;
my $dir = $ENV{HOME} = test_dir();
$SIG{PIPE} = 'IGNORE';
Kvd::Tls->new('ca')->issue('node')->issue('client', cn => 'kube-apiserver-etcd-client')
	->issue('colon', cn => 'system:etcd-client');
Kvd::Tls->new('other')->issue('foreign', cn => 'kube-apiserver-etcd-client');
run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");

my ($recipe) = slurp("$FindBin::Bin/../../doc/etcd.md") =~ /^## Kubernetes\n(.*?)^## /ms;
my %settings = map { s{\A'/etc/kvd/(.*)'\z}{$dir/$1}r } $recipe =~ /^    (\w+) = (\S+)$/mg;
my %option = $recipe =~ /--etcd-(cafile|certfile|keyfile)=(\S+)/g;
unlike($recipe, qr/^    kvctl /m, 'the recipe has no step but its settings');
ok(delete $settings{etcd_port}, '... which name a port');

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0,
	settings => { %settings, audit_log => 'audit.log' });
$_->{settings} = { map { ($_ => keep_port()) } qw(etcd_port http_port redis_port) } for $cluster->nodes;
$cluster->start_node($_, no_wait => 1) for $cluster->nodes;
$_->wait_ready for $cluster->nodes;

sub ports { return ($_[0]->port, @{ $_[0]{settings} }{qw(etcd_port http_port redis_port)}) }
sub showing { return defined $_[0] ? ('--cert', "$dir/$_[0].pem", '--key', "$dir/$_[0].key") : () }
sub admin { my $node = shift; return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }

sub curl
{
	my ($port, $path, $certificate, @more) = @_;
	return run_command(qw(curl -s --noproxy * --cacert), "$dir/$option{cafile}", showing($certificate), @more,
		"https://127.0.0.1:$port$path")->{out};
}

sub range { my ($port, @more) = @_; return curl($port, '/v3/kv/range', @more, -d => '{"key":"c2VjcmV0"}') }

sub ctl
{
	my ($port, $certificate, @more) = @_;
	return run_command('etcdctl', "--endpoints=https://127.0.0.1:$port", "--cacert=$dir/$option{cafile}",
		showing($certificate), '--dial-timeout=60s', '--command-timeout=60s', @more)->{out};
}

# All that the server sends over TLS until it closes the connection, which the last request asks for.
sub through_tls
{
	my ($port, $certificate, $bytes) = @_;
	return run_command({ stdin => $bytes }, qw(openssl s_client -quiet -connect), "127.0.0.1:$port",
		map { s/\A--/-/r } showing($certificate))->{out};
}

sub kvctl
{
	my ($node, $certificate, @more) = @_;
	return run_command(kvd_bin('kvctl'), '-u', 'kvs://127.0.0.1:' . $node->port . "/?sslrootcert=$dir/ca.pem"
		. (defined $certificate ? "&sslcert=$dir/$certificate.pem&sslkey=$dir/$certificate.key" : ''), @more);
}

is("@option{qw(certfile keyfile)}", 'client.pem client.key', "the API server's options name its certificate");
my $stored = encode_base64('hidden', '');
for my $node ($cluster->nodes) {
	my ($name, $etcd) = ($node->name, $node->{settings}{etcd_port});
	ok(poll_until(sub { curl($etcd, '/v3/kv/put', 'client', -d => qq({"key":"c2VjcmV0","value":"$stored"}))
		=~ /revision/ }, 60, 'a put'), "$name: the certificate writes");
	like(range($etcd, 'colon'), qr/$stored/, '... and one whose name no user can have reads');
	like(curl($etcd, '/v3/kv/compaction', 'client', -d => '{"revision":1}'), qr/header|has been compacted/,
		'... it may compact');
	is(curl($node->port, '/v1/kv/secret', 'colon', '-L'), 'hidden', '... it works with HTTP');
	like(through_tls($node->port, 'colon', "SET r 1\r\nGET secret\r\nQUIT\r\n"), qr/\A\+OK\r\n\$6\r\nhidden/,
		'... with Redis');
	is(kvctl($node, 'colon', qw(get secret))->{out} =~ s/\n//r, 'hidden', '... with kvctl');
  SKIP: {
		skip 'no program etcdctl here', 1 if !program_path('etcdctl');
		is(ctl($etcd, 'client', qw(get secret)), "secret\nhidden\n", '... and with gRPC');
	}
	is(admin($node, qw(get secret))->{out} =~ s/\n//r, 'hidden', 'kvctl -D needs no certificate');
}
like(join('', map { slurp($_->dir . '/audit.log') } $cluster->nodes), qr/"user":"cn=system:etcd-client"/,
	'the audit log names the certificate');

my ($first) = $cluster->nodes;
my $password = admin($first, qw(user add boss --admin))->{out} =~ s/\n//r;
my $token = admin($first, qw(token add boss))->{out} =~ s/\n//r;
ok($password && $token, 'an administrator with a password and a token is added');

my $REFUSED = qr/tls = certificate/;
for my $node ($cluster->nodes) {
	my @got;
	for my $port (ports($node)) {
		my $h2 = Kvd::H2->new($port);
		my $r = eval { $h2->call(RANGE, range_request('secret'), fields => [ token => $token ]) };
		push @got, @{ $r->{messages} || [] };
		for my $certificate (undef, 'foreign') {
			next if $port == $node->{settings}{redis_port};
			push @got, range($port, $certificate, -H => "Authorization: $token"),
				curl($port, '/v1/kv/secret', $certificate, -u => "boss:$password"),
				curl($port, '/metrics', $certificate);
		}
		next if $port == $node->{settings}{redis_port};
		push @got, map { Kvd::Http->new($port)->ask(@$_)->{body} } [ GET => '/v1/kv/secret' ],
			[ POST => '/v3/kv/range', body => '{"key":"c2VjcmV0"}', fields => ["Authorization: $token"] ];
	}
	is_deeply([ grep { $_ ne '' && $_ !~ $REFUSED } @got ], [], $node->name . ': HTTP and gRPC serve nobody else');
	for my $port ($node->port, $node->{settings}{redis_port}) {
		like((Kvd::Redis->new($port)->ask([ 'AUTH', 'boss', $password ]))[0], $REFUSED, 'Redis refuses plain text');
		like(through_tls($port, undef, "GET secret\r\nQUIT\r\n"), qr/\A-.*$REFUSED.*\r\n\z/,
			'... and TLS without a certificate');
	}
	for my $port ($node->port, $node->{settings}{etcd_port}) {
		my $r = Kvd::H2->new(tunnel($port, 'ca'))->call(RANGE, range_request('secret'));
		like("$r->{status} $r->{message}", qr/\A7 .*$REFUSED/, 'so does gRPC');
	}
	like(curl($node->{settings}{etcd_port}, '/health', undef), qr/"health":"true"/, '/health needs no certificate');
	for my $user (undef, 'boss') {
		local @ENV{qw(KVD_USER KVD_PASSWORD)} = ($user, $password) if $user;
		is_deeply([ map { [ $_->{out}, $_->{code} != 0 ] } $node->kvctl(qw(get secret)),
			kvctl($node, undef, qw(get secret)), $node->kvctl('backup', "$dir/backup") ], [ ([ '', 1 ]) x 3 ],
			'kvctl gets nothing, ' . ($user ? 'with' : 'without') . ' a password');
	}
	is(Kvd::Http->new($node->{settings}{etcd_port})->ask(GET => '/livez')->{code}, 200, 'probes need no certificate');
}

my $single = Kvd::Test->new('single')->init(tls_settings('node'), tls_ca_file => "$dir/ca.pem")->start;
admin($single, qw(user add keeper --admin --certificate --no-password));
is(admin($single, qw(auth required))->{code}, 0,
	'an administrator with only a certificate is enough for auth required');
admin($single, qw(auth open));
my $open = Kvd::Redis->new($single->port);
is($open->call(qw(SET k v)), 'OK', 'a connection is open');
$single->append_conf(tls => 'certificate');
is(admin($single, 'reload')->{code}, 0, '... when the setting is turned on');
ok(poll_until(sub { (eval { ($open->ask([qw(GET k)]))[0] } // '-') =~ /\A-/ }, 30, 'a refusal'),
	'... and is refused then');
$single->stop;
$single->append_conf(tls_ca_file => '');
like($single->start(fails => 1)->{out}, qr/set tls_ca_file/, 'the setting needs a CA');
done_testing;
