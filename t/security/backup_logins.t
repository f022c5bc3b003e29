#!/usr/bin/perl
#
# backup_logins.t - nothing in a backup lets anybody log in.
#
# Why so: more people can read backups than may write to a cluster. So the suite logs in by each way, then takes a
# backup, and looks there for each secret. It also offers whatever can be made from the stored keys as a signature.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(hmac_sha256 sha256);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::GatewayLink;
use Kvd::Redis;
use Kvd::StoredKeys;
use Kvd::Test;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { peer_secret_file => $secret })->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);

sub administer
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_);
	return $r->{code} == 0 ? $r->{out} =~ s/\n\z//r : die "kvctl @_: $r->{err}";
}

sub at_link { my ($signature) = @_; return by_signature(Kvd::GatewayLink->new($leader->port), 'boss', $signature) }

my $password = administer(qw(user add boss --admin));
my $token = administer(qw(token add boss));
administer(qw(auth required));
$cluster->wait_for(sub { by_token($follower, $token) eq 'OK' }, 60, 'the token to arrive');

my $signature = substr Kvd::GatewayLink->new($leader->port)->log_in(boss => $password), 1, 32;
my $signed = Kvd::Etcd->new($follower->port)->must('auth/authenticate', { name => 'boss',
	password => $password })->{token};
is(at_link($signature), 'complete', 'the signature for a password logs in at a link');
is(by_token($_, $signed), 'OK', "... and etcd's token at " . $_->name) for $leader, $follower;
my $redis = Kvd::Redis->new($follower->port);
$redis->ask([ AUTH => 'boss', $password ], [qw(INCR n)], [qw(ACL SETUSER other on >another-password ~* +@all)]);

my $backup = test_dir() . '/backup';
administer('backup', $backup);
my $bytes = bytes_below($backup);
my ($keys, $salted) = stored_keys($backup, 'boss', $password);
my $client_key = hmac_sha256('Client Key', $salted);
my %secrets = (password => $password, 'salted password' => $salted, ClientKey => $client_key, token => $token,
	signature => $signature, "etcd's token" => $signed, 'password from ACL SETUSER' => 'another-password',
	"nodes' secret" => slurp($secret) =~ s/\s+\z//r, 'admin.key' => slurp($leader->dir . '/admin.key') =~ s/\n//r);
ok(index($bytes, $secrets{$_}) < 0, "the backup lacks the $_") for sort keys %secrets;

my ($stored, $bare) = (substr($keys, 0, 32), bare_signature($keys, 'boss'));
is($bare ^ $client_key, $signature, 'the suite knows how a signature is made');
my %forged = ('an HMAC by the stored keys' => $bare, 'StoredKey in place of ClientKey' => $bare ^ $stored);
for my $name (sort keys %forged) {
	is(at_link($forged{$name}), 'closes', "$name is refused at a link");
	is(by_token($follower, token_of('boss', $forged{$name})), 'refused', "... and as etcd's token");
}
is(by_token($leader, unpack 'H*', sha256($token)), 'refused', 'the stored hash of a token is no token');
done_testing;
