#!/usr/bin/perl
#
# first_user.t - the first user of a new cluster can log in from the start, at any node.
#
# Why so: programs start together with the servers. They try again after LOADING, but give up after WRONGPASS. They may
# reach only a follower, or a shard that is about to take over the first shard's users.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(%NODE_CMD);
use Kvd::Redis;
use Kvd::Shards;

use constant PASSWORD => 'a long password';

$ENV{HOME} = test_dir(); # no ~/.kvpass
my ($secret, $file) = map { test_dir() . "/$_" } qw(secret password);
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret for the nodes');
spew($file, PASSWORD . "\n");
my %first = (peer_secret_file => $secret, first_auth => 'required', first_user => 'boss', first_password_file => $file);

# Returns a connection that has logged in, and the codes of the answers until then.
sub log_in
{
	my ($node) = @_;
	my ($c, %codes);
	poll_until(sub {
		my ($answer) = eval { ($c = Kvd::Redis->new($node->port))->ask([ 'AUTH', 'boss', PASSWORD ]) } or return 0;
		$codes{ ($answer =~ /(\w+)/)[0] } = 1;
		return $codes{OK} || $codes{WRONGPASS};
	}, 60, 'a login');
	delete $codes{LOADING};
	return ($c, join ' ', sort keys %codes);
}

my $cluster = Kvd::Cluster->new(nodes => 2, steady => 0, proxy => 0, settings => \%first);
$cluster->start;
my $follower = poll_until(sub { (grep { $_->log =~ /following / } $cluster->nodes)[0] }, 60, 'a follower');
is((log_in($follower))[1], 'OK', 'the user logs in at a follower, although no client has reached the leader');
$cluster->stop_node($_) for $cluster->running;

# Without spare backends, the pool has to store the user. It must not sleep meanwhile, which KV_DEBUG asserts.
$cluster = Kvd::Cluster->new(nodes => 2, letter => 'p', steady => 0, proxy => 0,
	settings => { %first, spare_backends => 0 });
$cluster->start;
my $leader = poll_until(sub { (grep { $_->log =~ /this node is the leader/ } $cluster->nodes)[0] }, 60, 'a leader');
is((log_in($leader))[1], 'OK', 'the user logs in at the leader');
unlike($leader->log, qr/assert/i, '... whose pool does not sleep');
$cluster->stop_node($_) for $cluster->running;

my $shards = Kvd::Shards->new(2, %first);
my ($home, $other) = $shards->nodes;
$_->start for $home, $other;
my ($c, $codes) = log_in($other);
is($codes, 'OK', 'the user logs in at the second of two new shards');
log_in($home);
my $challenge = sub { $_[0]->client->call($NODE_CMD{AUTH}, pack('CCx2', 1, 1) . 'n,,n=boss,r=nonce')->{payload} };
my @salts = map { $challenge->($_) =~ /,s=([^,]+)/ ? $1 : die "no salt\n" } $home, $other;
is($salts[1], $salts[0], 'both shards have made the same user, so copying the users ends no login');
is(($c->ask([ 'SET', $shards->key_of('b'), 'v' ]))[0], "+OK\r\n", '... and the connection writes');
$_->stop for $home, $other;
done_testing();
