#!/usr/bin/perl
#
# tls.t - clients that encrypt: what they see, what others see of them, and what happens when they may not.
#
# Why so: an encrypted connection has to be like any other for whoever uses it, and unlike any for whoever listens. So
# the server is asked through a program that only adds TLS (kvtunnel), and what travels is recorded on its way.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Tls;
use Kvd::Proto qw(:all);

seed();

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

my $ca = Kvd::Tls->new('ca')->issue('n1')->issue('n2')->issue('old', from => -86400, to => -60);
my $node = Kvd::Test->new('main')->init;
my $canary = 'canary-' . 'x' x 40;

# --- settings that cannot work are refused, with the reason ------------------------------------------------
sub refused
{
	my ($why, $name, @settings) = @_;
	my $r = $node->start(fails => 1, args => [ map { ('-c', $_) } @settings ]);
	is($r->{code}, 1, "no start: $name");
	like($r->{out}, $why, '... with the reason');
	return;
}
my ($cert, $key) = map { "tls_${_}_file=" . Kvd::Tls::file($_ eq 'cert' ? 'n1.pem' : 'n1.key') } qw(cert key);
chmod 0644, Kvd::Tls::file('n2.key');
refused(qr/set tls_cert_file and tls_key_file/, 'TLS without a certificate', 'tls=on');
refused(qr/tls = off: set tls = on/, 'a certificate without TLS', $cert, $key);
refused(qr/name both files/, 'a certificate without its key', 'tls=on', $cert);
refused(qr/cannot read the certificate ".*none": No such file/, 'no such file', 'tls=on', 'tls_cert_file=none', $key);
refused(qr/holds no certificate/, 'another file', 'tls=on', 'tls_cert_file=kvd.conf', $key);
chmod 0600, Kvd::Tls::file('n1.csr');
refused(qr/holds no key/, 'another file as key', 'tls=on', $cert, 'tls_key_file=' . Kvd::Tls::file('n1.csr'));
refused(qr/does not belong to the certificate/, 'the key of another', 'tls=on', $cert,
	'tls_key_file=' . Kvd::Tls::file('old.key'));
refused(qr/users other than its owner can access the key .*chmod 600/, 'a key for everybody', 'tls=on', $cert,
	'tls_key_file=' . Kvd::Tls::file('n2.key'))
	if $> != 0 || chown 12345, -1, Kvd::Tls::file('n2.key');
chmod 0600, Kvd::Tls::file('n2.key');

# --- off: an alert; only libkv gets a sentence ---------------------------------------------------------------
$node->start;
my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port);
print $s "\x16\x03\x01\x00\x05hello";
is(do { local $/; <$s> }, "\x15\x03\x03\x00\x02\x02\x28", 'off: TLS is refused with the alert handshake_failure');
my $r = $node->kvctl('config', 'set', 'tls', 'on');
ok($r->{code} != 0 && $r->{err} =~ /clients, so they cannot change it/, 'a client does not change it');
is($node->client->stats('tls.expires_s')->{'tls.expires_s'}, 0, 'no certificate');

# --- on, by a reload, while a plain client is there ------------------------------------------------------------
my $plain = $node->client;
$plain->put('k', $canary);
$node->append_conf(tls_settings('n1'));
is(run_command(kvd_bin('kvctl'), 'reload', '-D', $node->dir)->{code}, 0, 'kvctl reload');

# What travels: a connection that writes down all that it passes on.
my $record = test_dir() . '/travels';
my $recorder = IO::Socket::INET->new(Listen => 5, LocalAddr => '127.0.0.1') or die "listen: $!";
my $pid = fork // die "fork: $!";
if ($pid == 0) {
	Kvd::Test::die_with_parent(getppid);
	while (my $client = $recorder->accept) {
		my $server = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port) or next;
		my %other = ($client => $server, $server => $client);
		my $both = IO::Select->new($client, $server);
		open my $out, '>>', $record or die "record: $!";
		while ($both->count == 2) {
			for my $from ($both->can_read) {
				my $n = sysread $from, my $bytes, 65536;
				$both->remove($from), last if !$n;
				syswrite $out, $bytes;
				syswrite $other{$from}, $bytes;
			}
		}
	}
	POSIX::_exit(0);
}
my $port = tunnel($recorder->sockport, 'ca');
my $c; # processes that wait for clients may take the settings a moment later
poll_until(sub { eval { $c = Kvd::Client->new(port => $port); 1 } }, 60, 'TLS to be taken');
is($c->get('k')->{value}, $canary, 'a TLS client reads what a plain one wrote');
is($c->put('k2', $canary)->{status}, 'OK', '... and writes');
is($plain->get('k2')->{value}, $canary, '... which the plain one reads');
cmp_ok(-s $record, '>', 500, 'what travelled was recorded');
unlike(slurp($record), qr/canary|kvd-test/, '... and shows nothing');
my $large = join '', map { chr int rand 256 } 1 .. 99_991;
$large x= 167; # nearly 16 MiB
is($c->put('large', $large)->{status}, 'OK', 'a large value goes');
ok($c->get('large')->{value} eq $large, '... and comes');
$c->send_bytes(join '', map { frame(id => 1000 + $_, type => $CMD{PING}, payload => $_) } 1 .. 5000);
is(scalar(grep { $c->receive->{id} == 1000 + $_ } 1 .. 5000), 5000, 'a pipeline');
my $ends = $c->stats('tls.expires_s')->{'tls.expires_s'};
ok(abs($ends - time - 30 * 86400) < 600, 'tls.expires_s');

# --- programs of others ------------------------------------------------------------------------------------------
my %has = map { my $p = $_; $p => scalar grep { -x "$_/$p" } split /:/, $ENV{PATH} } qw(curl redis-cli);
sub curl
{
	return run_command('curl', qw(-sS --noproxy * --max-time 60 --cacert), $ca->pem, @_);
}
SKIP: {
	skip 'no curl here', 3 if !$has{curl};
	is(curl('https://localhost:' . $node->port . '/v1/kv/k')->{out}, $canary, 'curl');
	is(curl('https://127.0.0.1:' . $node->port . '/livez')->{out}, "ok\n", '... by address');
	like(curl('https://localhost:' . $node->port . '/')->{out}, qr{^kvd .* https://localhost:}, '... the first page');
}
SKIP: {
	skip 'no redis-cli here', 1 if !$has{'redis-cli'};
	my $said = run_command('redis-cli', '-p', $node->port, '--tls', '--cacert', $ca->pem, 'get', 'k');
	skip 'redis-cli without TLS', 1 if $said->{err} =~ /Unrecognized option/;
	is($said->{out}, "$canary\n", 'redis-cli --tls');
}

# What openssl sees of the server, and what the server says to "GET".
sub s_client
{
	my ($send, @options) = @_;
	my $said = run_command({ stdin => $send }, 'openssl', 's_client', '-connect', '127.0.0.1:' . $node->port,
		'-CAfile', $ca->pem, '-ign_eof', @options);
	return $said->{out} . $said->{err};
}
my $get = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
like(s_client($get, '-alpn', 'http/1.1'), qr/TLSv1\.3.*ALPN protocol: http\/1\.1.*ok$/ms, 'TLS 1.3, and ALPN');
unlike(s_client($get), qr/Session-ID|TLS session ticket/, '... no session to resume');
like(s_client($get, '-alpn', 'h2,kvd/1'), qr/ALPN protocol: kvd\/1.*kvd\/1 was agreed on.*but the client speaks HTTP/s,
	'who agreed on another protocol is refused');
like(s_client($get, '-alpn', 'smtp'), qr/alert no application protocol/, '... or on one that kvd does not know');
like(s_client($get, '-tls1_2'), qr/alert protocol version/, 'TLS 1.2 is too old');
$node->append_conf(tls_min_version => '1.2');
is(run_command(kvd_bin('kvctl'), 'reload', '-D', $node->dir)->{code}, 0, 'kvctl reload');
poll_until(sub { s_client($get, '-tls1_2') =~ /TLSv1\.2.*ok$/ms }, 60, 'TLS 1.2 to be spoken');
pass('... until it is allowed');

# --- new certificates, one file after the other, while clients come ------------------------------------------------
sub subject { return s_client($get) =~ /subject=CN ?= ?(\w+)/ ? $1 : 'none' }
sub replace
{
	my ($from, $to) = map { Kvd::Tls::file($_) } @_;
	run_command('cp', '-p', $from, "$to.new");
	rename "$to.new", $to or die "rename: $!";
	return;
}
is(subject(), 'n1', 'the first certificate');
replace('n2.pem', 'n1.pem');
is(subject(), 'n1', 'half of a pair changes nothing');
replace('n2.key', 'n1.key');
is(subject(), 'n2', 'the next client after the other half sees the new one');
is($c->get('k')->{value}, $canary, 'who was there before goes on');

# --- a stop is as polite as to others --------------------------------------------------------------------------
my $busy = Kvd::Client->new(port => tunnel($node->port, 'ca'));
is($busy->ping('x')->{status}, 'OK', 'another one');
my %serves = map { $_ => 1 } map {@$_} @{ $node->children }{qw(backend pool)};
kill 'STOP', keys %serves;
poll_until(sub { !grep { -e "/proc/$_/stat" && slurp("/proc/$_/stat") !~ /\) T / } keys %serves }, 60,
	'them to stand still');
$busy->send_bytes(join '', map { frame(id => 2000 + $_, type => $CMD{PING}, payload => 'x') } 1 .. 20);
# All of it is in the sockets of processes that stand still when the server is told to stop.
my $arrived = sprintf ':%04X [0-9A-F]+:[0-9A-F]+ 01 [0-9A-F]+:(?!00000000)', $node->port; # not read yet
poll_until(sub { slurp('/proc/net/tcp') =~ /$arrived/ }, 60, 'the requests to arrive') if -e '/proc/net/tcp';
kill 'CONT', @{ $node->children->{pool} };    # without ALPN, the pool copies them to the socket of the backend
poll_until(sub { slurp('/proc/net/tcp') !~ /$arrived/ }, 60, 'the pool to take them') if -e '/proc/net/tcp';
poll_until(sub { !grep { -e "/proc/$_/stat" && slurp("/proc/$_/stat") !~ /\) S / } @{ $node->children->{pool} } });
$node->signal('INT');
kill 'CONT', keys %serves;
my @answers;
while (my $a = eval { $busy->receive }) { push @answers, $a }
is(scalar(grep { $_->{id} > 2000 } @answers), 20, 'requests that were there are answered');
is($answers[-1]{status}, 'SHUTTING_DOWN', '... and then comes the goodbye');
is($node->wait_end(60), 0, 'the server has stopped');

# --- a certificate that is over ----------------------------------------------------------------------------------
$node->append_conf(tls_settings('old'));
$node->start;
like($node->log, qr/WARNING.*certificate of tls_cert_file has expired/, 'one that is over: a warning at the start');
like(s_client($get), qr/certificate has expired/, '... and clients see it');
$node->stop;
kill 'KILL', $pid;
waitpid $pid, 0;
done_testing;
