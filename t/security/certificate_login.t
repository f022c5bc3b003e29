#!/usr/bin/perl
#
# certificate_login.t - users who log in by certificate, and passwords that are good for one connection only.
#
# Why so: who a certificate names must be a user who may log in so, whatever protocol follows, and nobody else whom the
# same CA knows. And an encrypted login by password must be worth nothing to somebody between client and server: such a
# one stands here, with a certificate that the client believes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Tls;
use Kvd::Proto qw(:all);

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $ca = Kvd::Tls->new('ca')->issue('n1');
$ca->issue($_, names => 'DNS:client') for qw(app plain nobody);
$ca->issue('late', cn => 'app', from => -90000, to => -86400);
$ca->issue('server', cn => 'app', for => 'serverAuth');
Kvd::Tls->new('other')->issue('strange', cn => 'app');
my $node = Kvd::Test->new('main')->init;
my $r = $node->start(fails => 1, args => [ '-c', 'tls_ca_file=' . $ca->pem ]);
like($r->{out}, qr/tls_ca_file is set, but tls = off/, 'no start: certificates of clients without TLS');
$node->append_conf(tls_settings('n1'), tls_ca_file => $ca->pem, audit_log => 'audit.log');
$node->start;

sub local_ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }
chomp(my $password = local_ctl(qw(user add boss --admin))->{out});
is(local_ctl(qw(user add app app:=rw --certificate --no-password))->{code}, 0, 'a user who logs in by certificate');
is(local_ctl(qw(user add plain =rw --no-password))->{code}, 0, '... and one who may not');
like(local_ctl(qw(user show app))->{out}, qr/\tcertificate\t/, 'the user shows it');
is(local_ctl(qw(auth required))->{code}, 0, 'all have to log in');

sub uri
{
	my ($name, $port) = @_;
	my ($cert, $key) = map { Kvd::Tls::file("$name.$_") } qw(pem key);
	return 'kvs://localhost:' . ($port // $node->port) . '/?sslrootcert=' . $ca->pem
		. ($name eq '' ? '' : "&sslcert=$cert&sslkey=$key");
}
sub ctl { return run_command(kvd_bin('kvctl'), '-u', uri(shift), @_) }

# --- the binary protocol ---------------------------------------------------------------------------------------
is(ctl('app', 'put', 'app:1', 'one')->{code}, 0, 'kvctl with a certificate writes');
is(ctl('app', 'get', 'app:1')->{out}, 'one', '... and reads');
like(ctl('app', 'get', 'b')->{err}, qr/may not read this key/, '... only what the user may');
like(ctl('', 'get', 'app:1')->{err}, qr/log in first/, 'without a certificate nobody is logged in');
like(ctl('nobody', 'get', 'app:1')->{err}, qr/log in first/, '... nor with one that names no user');
my $from = $node->log_size;
like(ctl('plain', 'get', 'app:1')->{err}, qr/log in first/, '... or one who may not log in so');
like($node->log($from), qr/user plain may not log in: .*kvctl user set plain --certificate/,
	'... and the log says why');
isnt(ctl('strange', 'get', 'app:1')->{code}, 0, 'a certificate of another CA is refused, though it names the user');
isnt(ctl('late', 'get', 'app:1')->{code}, 0, '... and one that is over');
isnt(ctl('server', 'get', 'app:1')->{code}, 0, '... and one that is for servers');
like(slurp($node->dir . '/audit.log'), qr/"user":"app","login":"certificate"/, 'the audit log has it');

# --- Redis and HTTP -------------------------------------------------------------------------------------------------
my @app = map { Kvd::Tls::file("app.$_") } qw(pem key);
sub s_client
{
	my ($send, @options) = @_;
	return run_command({ stdin => $send }, 'openssl', 's_client', '-quiet', '-connect', '127.0.0.1:' . $node->port,
		'-CAfile', $ca->pem, '-ign_eof', @options)->{out};
}
my @by = ('-cert', $app[0], '-key', $app[1]);
my $get = "GET /v1/kv/app:1 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
like(s_client($get, @by), qr/ 200 .*one\z/s, 'HTTP with a certificate');
like(s_client($get), qr/ 401 /, '... and without');
my $wrong = $get =~ s/Connection:/Authorization: Basic eDp5\r\nConnection:/r;
like(s_client($wrong, @by), qr/ 401 /, '... and with a wrong password beside it');
my $redis = "*2\r\n\$3\r\nGET\r\n\$5\r\napp:1\r\n*1\r\n\$4\r\nQUIT\r\n";
like(s_client($redis, @by), qr/\A\$3\r\none\r\n/, 'Redis with a certificate');
like(s_client($redis), qr/\A-NOAUTH /, '... and without');

# --- a right that is taken away ---------------------------------------------------------------------------------------
my $said = Kvd::Tls::file('standing');
my $standing = open(my $in, '|-', 'sh', '-c', 'exec "$@" >"$0" 2>&1', $said, kvd_bin('kvctl'), '-u', uri('app'))
	or die "cannot run kvctl: $!\n";
$in->autoflush(1);
print $in "get app:1\n";
poll_until(sub { -e $said && slurp($said) eq "one\n" }, 60, 'a connection that stands');
is(local_ctl(qw(user revoke app --certificate))->{code}, 0, 'certificates do no longer do');
print $in "get app:1\n";
poll_until(sub { slurp($said) =~ /\Aone\n.+\n/ }, 60, 'its next answer');
like(slurp($said), qr/\Aone\n.*this user may not log in by certificate/, '... not on a connection that stands either');
close $in;
like(ctl('app', 'get', 'app:1')->{err}, qr/log in first/, '... and nobody gets in');

# --- a password is good for its connection only ------------------------------------------------------------------
$ENV{KVD_USER} = 'boss';
$ENV{KVD_PASSWORD} = $password;
is(ctl('', 'get', 'app:1')->{out}, 'one', 'a login by password');
ok(eval { $node->client(user => 'boss', password => $password); 1 }, '... without TLS, too');
is(local_ctl(qw(user set boss --tls-only))->{code}, 0, 'this user may only connect over TLS');
ok(!eval { $node->client(user => 'boss', password => $password); 1 }, '... and does not come without');
is(ctl('', 'get', 'app:1')->{out}, 'one', '... but so');
is(local_ctl(qw(user revoke boss --tls-only))->{code}, 0, '... until that is lifted');

# Takes encrypted clients, shows them a certificate that is right, and passes on to `to` what they say.
sub between
{
	my ($to) = @_;
	my $port = keep_port();
	my $server = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $to) or die "connect: $!";
	my $parent = $$;
	my $pid = fork // die "fork: $!";
	if ($pid == 0) {
		Kvd::Test::die_with_parent($parent);
		open STDIN, '<&', $server or POSIX::_exit(126);
		open STDOUT, '>&', $server or POSIX::_exit(126);
		open STDERR, '>', Kvd::Tls::file('between.log') or POSIX::_exit(126);
		exec 'openssl', 's_server', '-quiet', '-accept', "127.0.0.1:$port", '-alpn', 'kvd/1', '-cert',
			Kvd::Tls::file('n1.pem'), '-key', Kvd::Tls::file('n1.key') or POSIX::_exit(127);
	}
	poll_until(sub { IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) }, 30, 'the one between');
	return $port;
}
my $through = uri('', between(tunnel($node->port, 'ca')));
$r = run_command(kvd_bin('kvctl'), '-u', $through, 'get', 'app:1');
like($r->{err}, qr/this login belongs to another connection: it may be intercepted between/,
	'who passes it on is found out');
unlike($r->{out}, qr/one/, '... and gets nothing');

# Something that ends TLS for the server, and which the client believes, is no such one.
$r = run_command(kvd_bin('kvctl'), '-u', uri('', between($node->port)), 'get', 'app:1');
is($r->{out}, 'one', 'before a server that sees plain text a login is not bound') or diag $r->{err};
my $unchecked = 'kv://localhost:' . between($node->port) . '/?sslmode=require';
$r = run_command(kvd_bin('kvctl'), '-u', $unchecked, 'get', 'app:1');
is($r->{out}, '', '... unless nobody vouches for who ends TLS there');
my $encrypted = Kvd::Client->new(port => tunnel($node->port, 'ca'));
$said = $encrypted->call($NODE_CMD{AUTH}, pack('CCx2', 1, 1) . 'y,,n=boss,r=abc');
is($said->{status}, 'FOREIGN', 'who was told that there is no binding was told wrong');
$said = $encrypted->call($NODE_CMD{AUTH}, pack('CCx2', 1, 1) . 'p=tls-exporter,,n=boss,r=abc');
is($said->{status}, 'BAD_REQUEST', 'a login that is bound says so twice');
done_testing;
