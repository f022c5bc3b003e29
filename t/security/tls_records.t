#!/usr/bin/perl
#
# tls_records.t - TLS records that TCP delivers in pieces, or several at once.
#
# Why so: on the loopback each record arrives alone and whole, so other suites never see what a network does. Here a
# relay splits the first record, and a client sends a request and its goodbye in one packet.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::INET;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

my $dir = test_dir();
Kvd::Tls->new('ca')->issue('n1');
run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");
my $node = Kvd::Test->new('main')->init(tls_settings('n1'), peer_secret_file => "$dir/secret",
	peer_port => keep_port());
$node->start->client->put('k', 'v');

# The server only peeks at a hello that is not whole. It has done so when it lists the connection.
sub was_seen
{
	my $port = $_[0]->sockport;
	return Kvd::Redis->new($node->port)->call(qw(CLIENT LIST)) =~ /\baddr=\S+:$port /;
}

# Forwards one connection. The server has seen the first 20 bytes before it gets the rest.
sub relay
{
	my ($client) = @_;
	my $server = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port) or die "connect: $!";
	sysread $client, my $first, 20;
	syswrite $server, $first;
	poll_until(sub { was_seen($server) }, 30, 'the server to look');
	my %other = ($client => $server, $server => $client);
	while (my @ready = IO::Select->new($client, $server)->can_read) {
		for my $from (@ready) {
			sysread $from, my $bytes, 65536 or return;
			$other{$from}->print($bytes);
		}
	}
	return;
}

{
	my $listener = IO::Socket::INET->new(Listen => 5, LocalAddr => '127.0.0.1') or die "listen: $!";
	my $pid = fork // die "fork: $!";
	if ($pid == 0) {
		Kvd::Test::die_with_parent(getppid);
		while (my $client = $listener->accept) {
			next if fork // die "fork: $!";
			relay($client);
			last;
		}
		POSIX::_exit(0);
	}
	my $port = $listener->sockport;
	my $r = run_command(kvd_bin('kvctl'), '-p', $port, 'backup', "$dir/backups", '--secret-file', "$dir/secret");
	is($r->{code}, 0, "a node's hello in two pieces is still a node's") or diag $r->{err};
	$r = run_command(kvd_bin('kvctl'), '-u', "kvs://localhost:$port/?sslrootcert=$dir/ca.pem", 'get', 'k');
	is($r->{out}, 'v', "... and a client's a client's") or diag $r->{err};
	kill 'KILL', $pid;
	waitpid $pid, 0;
}

SKIP: {
	skip 'python3 is not installed', 1 if run_command('sh', '-c', 'command -v python3')->{code} != 0;
	my $r = run_command('python3', '-c', <<'END', "$dir/ca.pem", $node->port);
import socket, ssl, sys
came, goes = ssl.MemoryBIO(), ssl.MemoryBIO()
tls = ssl.create_default_context(cafile=sys.argv[1]).wrap_bio(came, goes, server_hostname='localhost')
s = socket.create_connection(('127.0.0.1', int(sys.argv[2])), timeout=30)
while True:
    try:
        tls.do_handshake()
        break
    except ssl.SSLWantReadError:
        s.sendall(goes.read())
        came.write(s.recv(65536))
tls.write(b'GET k\r\n')
try:
    tls.unwrap()
except ssl.SSLWantReadError:
    pass
s.sendall(goes.read())
for piece in iter(lambda: s.recv(65536), b''):
    came.write(piece)
sys.stdout.buffer.write(tls.read())
END
	is($r->{out}, "\$1\r\nv\r\n", 'a request with the goodbye after it is answered, and the server closes')
		or diag $r->{err};
}

done_testing();
