#!/usr/bin/perl
#
# node_certificates.t - nodes that show certificates to each other: whose certificate counts, and for whom.
#
# Why so: a CA signs certificates for many. Only the one that has a node's name may stand for that node, or whoever
# has any certificate of the company would be a member. All that nodes say to each other has to go on: log, requests
# passed on, tables for a new member, while a running cluster changes over and while certificates are renewed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Tls;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;
my $secret = test_dir() . '/secret';
my $r = run_command(kvd_bin('kvd'), '--make-secret', $secret);
die $r->{err} if $r->{code} != 0;
my $ca = Kvd::Tls->new('ca');
$ca->issue($_, names => "DNS:$_,DNS:$_.example.org") for qw(n1 n2 n3);
$ca->issue('client', names => 'DNS:client');
sub files
{
	my ($name, $by) = @_;
	return (peer_ca_file => Kvd::Tls::file(($by // 'ca') . '.pem'), tls_cert_file => Kvd::Tls::file("$name.pem"),
		tls_key_file => Kvd::Tls::file("$name.key"));
}

# --- settings that cannot work ------------------------------------------------------------------------------
my $alone = Kvd::Test->new('alone')->init;
my %n1 = files('n1');
for my $case ([ qr/peer_tls = certificate needs peer_ca_file/, peer_secret_file => $secret, peer_tls => 'certificate' ],
	[ qr/peer_ca_file needs a secret/, %n1 ],
	[ qr/peer_ca_file needs a certificate/, peer_secret_file => $secret, peer_ca_file => $n1{peer_ca_file} ],
	[ qr/cannot read the list of CAs/, %n1, peer_secret_file => $secret, peer_ca_file => 'none' ])
{
	my ($why, %settings) = @$case;
	$r = $alone->start(fails => 1, args => [ map { ('-c', "$_=$settings{$_}") } sort keys %settings ]);
	ok($r->{code} == 1 && $r->{out} =~ $why, "no start: $why") or diag $r->{out};
}

# --- a running cluster changes over --------------------------------------------------------------------------
my $cluster = Kvd::Cluster->new(nodes => 2, spare => 1,
	settings => { peer_secret_file => $secret, follower_requests => 'forward' })->start;
my $journal = $cluster->journal('change', writers => 1, rate => 200, uri => 'timeout=60s');
my %conf = map { $_->name => slurp($_->dir . '/kvd.conf') } $cluster->nodes;
sub reload
{
	my ($node, %settings) = @_;
	my $from = $node->log_size;
	spew($node->dir . '/kvd.conf',
		$conf{ $node->name } . join '', map { "$_ = '$settings{$_}'\n" } sort keys %settings);
	$node->signal('HUP');
	$cluster->wait_for(sub { $node->log($from) =~ /settings reloaded/ }, 30, 'a reload');
	$journal->wait_progress for 1, 2; # the second request came after the reload
	return;
}
reload($_, files($_->name)) for $cluster->nodes;
my %from = map { $_->name => $_->log_size } $cluster->nodes;
reload($_, files($_->name), peer_tls => 'certificate') for $cluster->nodes;
for my $node ($cluster->nodes) {
	$cluster->wait_for(sub { $node->log($from{ $node->name }) =~ /connected to node/ }, 60,
		'connections by certificate');
}
my $report = $journal->finish;
is($report->{failed} + $report->{unknown}, 0, "no request failed or ended in doubt, of $report->{operations}");
$journal->verify;
my ($follower) = $cluster->followers;
is($follower->client->put('passed', 'on')->{status}, 'OK', 'a follower passes requests on');

# --- a certificate of that CA alone is not enough at the port of clients ------------------------------------------
sub stranger
{
	my ($port, @options) = @_;
	my $said = run_command({ stdin => "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n" }, 'openssl', 's_client',
		'-connect', "127.0.0.1:$port", '-alpn', 'kvd node 1', '-ign_eof', @options);
	return $said->{out} . $said->{err};
}
my @client = ('-cert', Kvd::Tls::file('client.pem'), '-key', Kvd::Tls::file('client.key'));
like(stranger($follower->{client_port}), qr/subject=CN ?= ?\Q@{[ $follower->name ]}\E.*alert certificate required/s,
	'nodes are asked for a certificate');
my $said = stranger($follower->{client_port}, @client);
ok($said =~ /subject=/ && $said !~ /alert|HTTP/, '... and who has one, but not the secret, is left without an answer')
	or diag $said;

# --- programs that copy data are asked, too ----------------------------------------------------------------------
$r = run_command(kvd_bin('kvctl'), '-D', $follower->dir, 'backup', test_dir() . '/repository');
is($r->{code}, 0, 'a backup by the certificate of a node') or diag $r->{err};
my @by_secret = ('-p', $follower->{client_port}, 'backup', test_dir() . '/repository', '--secret-file', $secret);
isnt(run_command(kvd_bin('kvctl'), @by_secret)->{code}, 0, '... not by the secret alone');
{
	local @ENV{qw(KVD_SSLMODE KVD_SSLROOTCERT KVD_SSLCERT KVD_SSLKEY)} =
		('disable', map { Kvd::Tls::file($_) } qw(ca.pem client.pem client.key));
	$r = run_command(kvd_bin('kvctl'), @by_secret);
	is($r->{code}, 0, '... but with a certificate beside it') or diag $r->{err};
}
for my $setting (qw(off prefer)) {
	local $ENV{KVD_PEER_TLS} = $setting;
	$r = run_command(kvd_bin('kvctl'), @by_secret);
	like("$r->{code} $r->{err}", qr/\A[1-9].*takes the secret only over TLS/, "... nor with KVD_PEER_TLS=$setting");
}

# The first step of a node's login in each protocol. Its proof is wrong, but the connection is refused before that.
sub refuses_login
{
	my ($port, $how) = @_;
	my $step = pack 'CCx2x72', 1, 4;
	my $http = Kvd::Http->new($port);
	my @post = (POST => '/v1/node', fields => ['Connection: kvd-node']);
	$http->ask(@post, body => '');
	like($http->ask(@post, body => $step)->{body}, qr/takes the secret only over TLS/, "$how: no node's login by HTTP");
	like(Kvd::Redis->new($port)->call(qw(KVD AUTH), $step), qr/takes the secret only over TLS/, '... nor by Redis');
	return;
}
refuses_login($follower->{client_port}, 'plain text');
$ca->issue('server', names => 'DNS:localhost,IP:127.0.0.1');
$alone->start(args => [ map { ('-c', $_) } 'tls=on', 'peer_tls=certificate', "peer_secret_file=$secret",
	map { my %files = files('server'); "$_=$files{$_}" } keys %n1 ]);
refuses_login(Kvd::Tls::tunnel($alone->port, 'ca'), "a client's TLS");
$alone->stop;
$alone->start(args => [ '-c', "peer_secret_file=$secret" ]);
refuses_login($alone->port, 'plain text, with the default of peer_tls');
$alone->stop;

# --- a new member gets tables, if its certificate is its own -----------------------------------------------------
is($cluster->wait_leader->kvctl('checkpoint')->{code}, 0, 'tables');
my $new = $cluster->node('n3');
my %settings = (%{ $new->{settings} // {} }, peer_tls => 'certificate');
$new->{settings} = { %settings, files('client') };
$cluster->blank('n3');
my @add = ('cluster', 'add', 'n3@' . $cluster->peer_address('n3'));
$r = $cluster->kvctl(@add);
ok($r->{code} != 0, 'a new node with another certificate of that CA does not join');
like($r->{err} . join('', map { $_->log } $cluster->running), qr/it is for client, and has to have the DNS name n3/,
	'... and somebody says why');
$new->stop;
$cluster->wipe($new);
$new->{settings} = { %settings, files('n3') };
$cluster->blank('n3');
$r = $cluster->kvctl(@add);
is($r->{code}, 0, 'with its own it does') or diag $r->{out} . $r->{err};
$cluster->joined('n3');
$cluster->wait_voters(qw(n1 n2 n3));
$cluster->wait_same;
pass('... and has all data');

# --- a member that shows what is not its own ---------------------------------------------------------------------
sub comes_with
{
	my ($why, %files) = @_;
	$cluster->stop_node($new);
	my %size = map { $_->name => $_->log_size } $cluster->nodes;
	$new->{settings} = { %settings, %files };
	$cluster->start_node($new);
	$cluster->wait_for(sub { join('', map { $_->log($size{ $_->name }) } $cluster->nodes) =~ $why }, 60,
		"a word: $why");
	return;
}
comes_with(qr/node n3 shows a certificate that is not its own: it is for n1, n1\.example\.org/, files('n1'));
pass('a member with the certificate of another one is refused');
Kvd::Tls->new('other')->issue('strange', names => 'DNS:n3');
comes_with(qr/signed by a CA that is not trusted here: CN = other/, files('strange'));
pass('... and one of another CA');

# --- another CA, without a restart -----------------------------------------------------------------------------------
$cluster->stop_node($new);
spew(Kvd::Tls::file('ca.pem'), slurp(Kvd::Tls::file('ca.pem')) . slurp(Kvd::Tls::file('other.pem')));
$new->{settings} = { %settings, files('strange') };
$cluster->start_node($new);
$cluster->wait_voters(qw(n1 n2 n3));
is($cluster->wait_leader->client->put('last', 'one')->{status}, 'OK', 'a second CA in the file counts at once');
$cluster->wait_same;
$cluster->stop_node($_) for $cluster->running;
done_testing;
