#!/usr/bin/perl
#
# tls_require.t - clients change over to TLS while they work; then plain ones are refused from elsewhere.
#
# Why so: "elsewhere" needs a second machine. In a name space of its own this one has two more addresses, and who comes
# from one to the other is a stranger to the server. A stop in the middle of a handshake is met there, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::INET;
use MIME::Base64;
use Kvd::Acknowledged;
use Kvd::Test;
use Kvd::Tls;
use Kvd::Proto qw(:all);

my ($here, $there, @others) = map {"10.77.0.$_"} 1 .. 4;
if (!$ENV{IN_NAME_SPACE}) {
	my $up = join ' && ', 'ip link set lo up', map {"ip address add $_/32 dev lo"} $here, $there, @others;
	plan(skip_all => 'no name space with a network of its own (unshare -rn, ip)')
		if system("unshare -rn sh -c '$up' >/dev/null 2>&1") != 0;
	$ENV{IN_NAME_SPACE} = 1;
	exec 'unshare', '-rn', 'sh', '-c', "$up && exec \"\$@\"", 'sh', $^X, $0 or die "unshare: $!\n";
}
my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

my $ca = Kvd::Tls->new('ca')->issue('n1', names => "IP:$here,IP:127.0.0.1,DNS:localhost");
# Connections that wait to log in must outlast a slow machine.
my $node = Kvd::Test->new('main')
	->init(listen_addresses => "$here,127.0.0.1", max_connections => 100, login_timeout => '10min')->start;
my $port = $node->port;

sub reload
{
	my (@settings) = @_;
	my $mark = $node->log_size;
	$node->append_conf(@settings);
	$node->signal('HUP');
	poll_until(sub { $node->log($mark) =~ /settings reloaded/ }, 60, 'a reload');
	return;
}

# The first answer to a client from the other address, or from this one.
sub from_there
{
	my ($bytes, $from) = (@_, $there);
	my $s = IO::Socket::INET->new(PeerAddr => $here, PeerPort => $port, LocalAddr => $from) or die "connect: $!\n";
	syswrite $s, $bytes;
	sysread $s, my $answer, 4096;
	return $answer // '';
}
my $hello = frame(id => 1, type => $CMD{HELLO}, payload => hello_payload());
my $http = "GET /v1/status HTTP/1.1\r\nHost: $here\r\n\r\n";

# --- clients at work: a plain one all the time, and an encrypted one as soon as it can ------------
my $uri = "kv://127.0.0.1:$port/?retry=no";
my $secure = "kvs://$here:$port/?retry=no&sslrootcert=" . $ca->pem;
sub journal
{
	my ($name, $to) = @_;
	my $path = test_dir() . "/$name";
	my $o = { out => "$path.report", err => "$path.err" };
	return { path => $path,
		pid => start_command($o, kvd_bin('kvctl'), '-u', $to, qw(--format json journal --rate 200), $path) };
}
sub progress
{
	for my $j (@_) {
		my $writes = Kvd::Acknowledged::keys_in($j->{path});
		poll_until(sub { Kvd::Acknowledged::keys_in($j->{path}) > $writes }, 60,
			sub { "progress; " . slurp("$j->{path}.err") });
	}
	return;
}
my $plain = journal('plain', $uri);
progress($plain);
sub code { return unpack 'x14v', $_[0] }
is(code(from_there($hello)), 0, 'without TLS everybody is served');

# --- passwords that others could read ---------------------------------------------------------------
my @local = (kvd_bin('kvctl'), '-D', $node->dir);
chomp(my $password = run_command(@local, qw(user add app =rw))->{out});
is(run_command(@local, qw(auth local))->{code}, 0, 'who comes from elsewhere has to log in');
my $basic = $http =~ s/\r\n\r\n/"\r\nAuthorization: Basic " . encode_base64("app:$password", '') . "\r\n\r\n"/er;
$basic =~ s{/v1/status}{/v1/kv/none};
like(from_there($basic), qr/^HTTP\/1\.1 401 .*only accepted over TLS or from this machine/s,
	'HTTP: no password in plain text');
like(from_there($basic, $here), qr/^HTTP\/1\.1 404 /, '... but from this machine, by whichever of its addresses');
like(from_there("GET /v1/kv/k HTTP/1.1\r\nHost: kvd.example.org\r\n\r\n"), qr/^HTTP\/1\.1 401 /,
	'... and who comes from elsewhere may know the node by any name');
my $warning = qr/client $there:\d+ has sent the password of user app without encryption/;
is(from_there("AUTH app $password\r\n", $here), "+OK\r\n", 'Redis: from this machine');
unlike($node->log, $warning, '... nobody else can read it');
is(from_there("AUTH app $password\r\n"), "+OK\r\n", '... from another one, too, as with Redis') for 1 .. 2;
is(scalar(() = $node->log =~ /$warning/g), 1, '... and the log warns of it, once');
unlike($node->log, qr/\Q$password\E/, '... without the password');

# --- strangers from several addresses -----------------------------------------------------------------
sub stranger
{
	my ($from, $first) = @_;
	my $s = IO::Socket::INET->new(PeerAddr => $here, PeerPort => $port, LocalAddr => $from) or die "connect: $!\n";
	syswrite $s, $first // $hello;
	sysread $s, my $answer, 4096;
	return ($s, $first ? $answer : code($answer));
}
{
	my @waiting = map { [ stranger($_, "PING\r\n") ] } ($there) x 8, ($others[0]) x 8;
	my $connect = sub { IO::Socket::INET->new(PeerAddr => $here, PeerPort => $port, LocalAddr => $others[1]) };
	my ($silent, @crowd) = map { $connect->() } 1 .. 84;
	poll_until(sub { push @crowd, $connect->(); IO::Select->new($silent)->can_read(0.1) }, 60, 'room to be made');
	is(scalar(() = IO::Select->new(map { $_->[0] } @waiting)->can_read(0)), 0,
		'sixteen may wait to log in, half of them from one address');
	is(sysread($silent, my $nothing, 1), 0, '... a silent one beyond that makes room, from whatever address');
	@crowd = ();
	like($node->log, qr/a client was refused .*at most 16 may wait/, '... for that reason');
	is((stranger($others[1]))[1], 0, '... and one that speaks may still log in');
}

# --- the change to TLS ------------------------------------------------------------------------------
reload(tls_settings('n1'));
my $encrypted = journal('encrypted', $secure);
progress($plain, $encrypted);
is(code(from_there($hello)), 0, 'tls = on: plain clients, too');
reload(tls => 'require');
progress($plain, $encrypted);
my $refused = from_there($hello);
is(code($refused), $CODE{TLS_NEEDED}, 'tls = require: a plain client from elsewhere is refused');
like($refused, qr/accepts only encrypted connections.*kvs:\/\//, '... with what to do');
like(from_there("PING\r\n"), qr/^-\w+ .*accepts only encrypted/, '... as Redis says it');
like(from_there("AUTH app $password\r\n"), qr/^-\w+ .*accepts only encrypted/, '... and no login either');
like(from_there($http), qr/^HTTP\/1\.1 403 .*accepts only encrypted/s, '... and HTTP');
my $own = IO::Socket::INET->new(PeerAddr => $here, PeerPort => $port) or die "connect: $!\n";
syswrite $own, $hello;
sysread $own, my $answer, 4096;
is(code($answer), 0, 'this machine may, by whichever of its addresses');
close $own;

# --- who stops in the middle of the handshake -----------------------------------------------------
my $begun = IO::Socket::INET->new(PeerAddr => $here, PeerPort => $port, LocalAddr => $there) or die "connect: $!\n";
syswrite $begun, "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
progress($plain, $encrypted);
is(scalar(() = IO::Select->new($begun)->can_read(0)), 0, 'a handshake that stops holds up nobody');

for my $j ($plain, $encrypted) {
	kill 'TERM', $j->{pid};
	waitpid $j->{pid}, 0;
	like(slurp("$j->{path}.report"), qr/"lost":0,"failed":0,"unknown":0/, 'no write has failed, or is lost');
}
$node->signal('INT');
is($node->wait_end(60), 0, 'a stop does not wait for it either');
done_testing;
