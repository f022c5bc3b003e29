#!/usr/bin/perl
#
# peer_secret.t - log and tables are given only to nodes that prove that they know the cluster's secret.
#
# Why so: cluster id and numbers of members are told to everybody, so they prove nothing; whoever knew them could copy
# all data or pass for a member. The test speaks both protocols by itself, as a stranger, with another secret, with the
# right one, and with what it has recorded of the right one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(hmac_sha256);
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);

seed();

my $file = test_dir() . '/secret';

sub make_secret
{
	my ($path) = @_;
	my $r = run_command(kvd_bin('kvd'), '--make-secret', $path);
	die "no secret: $r->{err}" if $r->{code} != 0;
	return pack 'H*', substr slurp($path), 0, 64;
}

# --- the file -------------------------------------------------------------------------------------------
my $secret = make_secret($file);
my $other = make_secret("$file.other");
is((stat $file)[2] & 0777, 0600, 'the file is for its owner alone');
like(slurp($file), qr/\A[0-9a-f]{64}\n\z/, '... and holds one secret');
isnt($secret, $other, '... which is new each time');
my $again = run_command(kvd_bin('kvd'), '--make-secret', $file);
is($again->{code}, 1, 'no secret is lost by a second one');
like($again->{err}, qr/exists already/, '... and it says so');
is($secret, pack('H*', substr slurp($file), 0, 64), '... and leaves it alone');

my $canary = 'cafe' x 16; # no message may repeat any of it
for my $case ([ 'readable', "$canary\n", 0640, qr/chmod 600/ ],
	[ 'short', substr($canary, 1) . "\n", 0600, qr/line 1: a/ ],
	[ 'long', "\n${canary}0\n", 0600, qr/line 2: a/ ], [ 'empty', "\n", 0600, qr/holds no secret/ ],
	[ 'many', "$canary\n" x 9, 0600, qr/more than 8/ ], [ 'missing', undef, 0, qr/No such file/ ])
{
	my ($name, $text, $mode, $why) = @$case;
	my $path = "$file.$name";
	spew($path, $text) if defined $text;
	chmod $mode, $path;
	my $r = run_command(kvd_bin('kvd'), '-D', test_dir() . '/never', '-c', "peer_secret_file=$path");
	is($r->{code}, 1, "a $name file: no start");
	like($r->{err}, $why, '... with the reason');
	unlike($r->{out} . $r->{err}, qr/cafeca/, '... but not with the secret');
}
like(run_command(kvd_bin('kvd'), '-D', test_dir() . '/never', '-c', 'peer_auth=require')->{err},
	qr/set peer_secret_file/, 'a proof of nothing cannot be asked for');

# --- what a start warns of ------------------------------------------------------------------------------
my $alone = Kvd::Test->new('alone')->init;
my @peers = ('peer_port=' . keep_port(everywhere => 1), 'peer_listen_addresses=*');
for my $case ([ [], 0, 'on loopback nothing is open' ],
	[ [ 'listen_addresses=*' ], 0, 'a server alone gives them to nobody' ],
	[ [ @peers, 'peer_auth=none' ], 1, 'the operator has waived the secret, and hears of plain text' ],
	[ [ @peers, "peer_secret_file=$file" ], 0, 'but not log and tables' ],
	[ [ "peer_secret_file=$file", 'peer_auth=prefer' ], 1, 'a change-over is to come to its end' ])
{
	my ($settings, $warned, $text) = @$case;
	my $from = $alone->log_size;
	$alone->start(args => [ map { ('-c', $_) } @$settings ]);
	my $said = $alone->log($from);
	is($said =~ /WARNING: .*(?:kvd --make-secret FILE, then|remove peer_auth)/ ? 1 : 0, $warned, $text) or diag $said;
	$alone->stop;
}

$alone->append_conf(peer_secret_file => $file)->start(args => [ map { ('-c', $_) } @peers ]);
$alone->append_conf(peer_secret_file => '');
like(run_command(kvd_bin('kvctl'), '-D', $alone->dir, qw(config reload))->{err}, qr/stays as it was.*peer_port/,
	'a reload does not take the secret from a port that other machines reach');
$alone->stop;

# --- the client port ------------------------------------------------------------------------------------
# Without encryption: proofs have to do where there is no TLS, too.
my $cluster = Kvd::Cluster->new(nodes => 2, spare => 1, proxy => 0,
	settings => { peer_secret_file => $file, peer_tls => 'off' })->start;
my $node = $cluster->wait_leader;
is($node->client->put("key-$_", 'v' x 100)->{status}, 'OK', "put $_") for 1 .. 3;
my $hello = $node->client->call($CMD{HELLO}, hello_payload());
my ($id, $self) = (substr($hello->{payload}, 32, 16), substr $hello->{payload}, 48, 8);
my $first = 1 << 20;

sub log_read { return $_[0]->call($NODE_CMD{LOG_READ}, $id . ($_[1] || $self) . pack 'Q<Q<VV', $first, 0, 1000, 0) }

# AUTH as in dev/protocol-nodes.md. Gives the second step's answer and what was sent, or the first one's if it failed.
sub auth
{
	my ($client, $key, %o) = @_;
	my $random = $o{random} || join '', map { chr int rand 256 } 1 .. 32;
	my $said = $id . $self . $self . $random;
	my $ask = $o{ask} || pack('CCv', 1, 4, 0) . $self . $random . hmac_sha256("kvd node asks\0$said", $key);
	my $a = $client->call($NODE_CMD{AUTH}, $ask);
	return $a if $a->{code} != 0;
	my ($theirs, $proof) = unpack 'a32a32', $a->{payload};
	is(unpack('H*', $proof), unpack('H*', hmac_sha256("kvd node answers\0$said$theirs", $key)), 'it proves itself')
		if !$o{ask};
	my $last = $o{last} || pack('CCv', 2, 4, 0) . hmac_sha256("kvd node reads\0$said$theirs", $key);
	return { %{ $client->call($NODE_CMD{AUTH}, $last) }, ask => $ask, last => $last };
}

my $c = $node->client;
is(log_read($c)->{status}, 'FOREIGN', 'a stranger gets no log');
is($c->call($NODE_CMD{SNAPSHOT_OPEN}, $id . $self . "\0" x 8)->{status}, 'FOREIGN', '... no tables');
is($c->call($NODE_CMD{SNAPSHOT_READ}, pack 'Q<Q<VV', 0, 0, 9, 0)->{status}, 'FOREIGN', '... nor a part');
is($c->call($NODE_CMD{SHARD_STEP}, pack 'Cx3V', 1, 0)->{status}, 'FOREIGN', '... and it gives away no range');
is($c->call($NODE_CMD{SHARD_READ}, '')->{status}, 'FOREIGN', '... nor the data of one');
is(auth($c, $other)->{status}, 'FOREIGN', 'another secret proves nothing');
is(log_read($c)->{status}, 'FOREIGN', '... and opens nothing');
my $good = auth($c, $secret);
is($good->{status}, 'OK', 'the secret does');
is(log_read($c)->{status}, 'OK', '... log');
is($c->call($NODE_CMD{SNAPSHOT_OPEN}, $id . $self . "\0" x 8)->{status}, 'OK', '... and tables');
is(log_read($c, "\1" x 8)->{status}, 'FOREIGN', '... under the name that was proved');
my $replay = $node->client;
is(auth($replay, $secret, ask => $good->{ask}, last => $good->{last})->{status}, 'FOREIGN', 'a recorded one does not');
is(log_read($replay)->{status}, 'FOREIGN', '... and opens nothing');
is($replay->call($NODE_CMD{AUTH}, $good->{last})->{status}, 'BAD_REQUEST', 'no second step without a first one');
for my $bytes ('', 'x', "\1\4\0\0", "\1\2\0\0n,,n=u,r=x", "\4\4\0\0" . 'x' x 32, $good->{ask} . 'x') {
	is($replay->call($NODE_CMD{AUTH}, $bytes)->{status}, 'BAD_REQUEST', length($bytes) . ' bytes that are no step');
}
for my $change ([ 'peer_auth', 'prefer' ], [ 'peer_secret_file', '' ]) {
	my $r = $node->kvctl('config', 'set', @$change);
	ok($r->{code} != 0 && $r->{err} =~ /clients, so they cannot change it/, "a client does not change $change->[0]")
		or diag "$r->{out}$r->{err}";
}

# --- the peer port --------------------------------------------------------------------------------------

# A hello; the answer's version (0: refused) and text, and the connection.
sub greet
{
	my ($key, %o) = @_;
	my $bytes = "KVDPEER\0" . pack('vvV', 2, 1, 0) . chr($o{purpose} || 1) . $id . ($o{from} || $self) . $o{to} .
		pack('Q<', 0) . pack('C/aC/a', 'xx', '127.0.0.1:1');
	my $more = defined $key ? "\1" . 'r' x 32 : '';
	substr($bytes, 12, 4) = pack 'V', length($bytes) + ($more ? 65 : 0) + 4;
	$bytes .= $more;
	$bytes .= hmac_sha256("kvd peer hello\0$bytes", $key) if $more;
	$bytes .= pack 'V', crc32c($bytes);
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $o{port}) or die "cannot connect: $!\n";
	syswrite $s, $bytes;
	my $answer = '';
	1 while length $answer < 16 && sysread $s, $answer, 16 - length $answer, length $answer;
	my ($version, $code, $length) = unpack 'x8vvV', $answer;
	1 while length $answer < $length && sysread $s, $answer, $length - length $answer, length $answer;
	return ($version, $answer, $s, $bytes);
}

my ($follower) = $cluster->followers;
my $to = substr $follower->client->call($CMD{HELLO}, hello_payload())->{payload}, 48, 8;
my %there = (port => $follower->{peer_port}, to => $to);
my ($version, $answer) = greet(undef, %there);
is($version, 0, 'a hello in the name of the leader is refused without a proof');
like($answer, qr/does not prove that it knows the secret/, '... with the reason');
($version, $answer) = greet($other, %there);
is($version, 0, '... with another secret');
like($answer, qr/has another secret/, '... with the reason');
is((greet(undef, %there, purpose => 2))[0], 0, 'nor does a stranger hear who is there');
my $mark = $follower->log_size;
($version, $answer, my $socket) = greet($secret, %there);
is($version, 2, 'a recorded hello is answered');
syswrite $socket, 'x' x 32;
is(sysread($socket, my $none, 1), 0, '... but the connection ends without a proof for this one');
$cluster->wait_for(sub { $follower->log($mark) =~ /does not know the secret that it claimed to/ }, 30, 'a log line');
is((($cluster->wait_leader)->name), $node->name, '... and the real leader did not notice');

# --- in the place of a member ---------------------------------------------------------------------------

# Who listens at a follower's address and says that it is the follower gets no log.
$cluster->stop_node($follower);
my $port = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $follower->{peer_port}, Listen => 5,
	ReuseAddr => 1) or die "cannot listen: $!\n";
for my $proof ('', "\1" . 'x' x 64) {
	my $s = $port->accept;
	sysread $s, my $its_hello, 1024;
	my $bytes = "KVDPEER\0" . pack('vvVC', 2, 0, 0, 0) . $to . pack('C/aC/aC/aCvv', 'n2', '', '', 0, 0, 0) . $proof;
	substr($bytes, 12, 4) = pack 'V', 4 + length $bytes;
	syswrite $s, $bytes . pack 'V', crc32c($bytes);
	my $log = '';
	is(sysread($s, $log, 1024), 0, 'no log for ' . ($proof ? 'a wrong proof' : 'no proof')) or diag unpack 'H*', $log;
}
close $port;
$cluster->start_node($follower);
$cluster->wait_leader;

# --- new members ----------------------------------------------------------------------------------------
my $new = $cluster->node('n3');
for my $case ([ "$file.other", qr/has another secret/ ], [ '', qr/does not prove/ ]) {
	my ($value, $why) = @$case;
	$new->{settings} = { peer_secret_file => $value };
	$cluster->blank('n3');
	my $r = $cluster->kvctl('cluster', 'add', 'n3@' . $cluster->peer_address($new));
	isnt($r->{code}, 0, 'a new node with ' . ($value ? 'another' : 'no') . ' secret is not added');
	like($r->{out} . $r->{err}, $why, '... with the reason');
	$new->stop;
	$cluster->wipe($new);
}
$new->{settings} = {};
is($node->kvctl('checkpoint')->{code}, 0, 'tables');
$cluster->blank('n3');
my $r = $cluster->kvctl('cluster', 'add', 'n3@' . $cluster->peer_address($new));
is($r->{code}, 0, 'one that knows the secret is') or diag $r->{out} . $r->{err};
$cluster->joined('n3');
$cluster->wait_voters(qw(n1 n2 n3));
$cluster->wait_same;
$cluster->stop_node($_) for $cluster->running;
done_testing();
