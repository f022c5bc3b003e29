#!/usr/bin/perl
#
# full_leader.t - a request that cannot be forwarded because the leader has no free connection names that cause.
#
# Why so: a node that forwards needs a connection of the leader. An answer that speaks of a missing leader or a
# read-only replica sends the operator to look for an election that has never happened.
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

sub on { my ($node) = @_; return Kvd::Redis->new($node->port) }

# Connections that take all of a node's.
sub fill
{
	my ($node) = @_;
	my @held;
	poll_until(sub { push @held, on($node); ($held[-1]->ask(['PING']))[0] =~ /max number of clients/ },
		60, 'a full node');
	pop @held;
	return @held;
}

my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret');
my %settings = (max_connections => 8, follower_requests => 'forward');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { max_connections => $settings{max_connections}, peer_secret_file => $secret })->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
is($follower->kvctl(qw(config set follower_requests forward))->{code}, 0, 'the follower forwards');
my $cause = qr/127\.0\.0\.1:${\ $leader->port}\b.* has reached max_connections/;

my @held = fill($leader);
my $c = on($follower);
like($_, qr/\A-ERR max number of clients reached: .*$cause/, 'Redis') for $c->ask([qw(GET n)], [qw(WATCH n)]);
# go-redis would send the whole pipeline again, and a connection may become free before its last request (rule O13).
like($_, qr/\A-ERR not done: max number of clients reached: .*$cause/, 'a pipeline that writes is not told to repeat')
	for $c->ask([qw(INCR n)], [qw(GET n)]);
my $r = Kvd::Http->new($follower->port)->ask(POST => '/v1/kv/n?incr=1', body => '');
is($r->{code}, 503, 'HTTP');
like($r->{body}, qr/TOO_MANY_CONNECTIONS.*$cause/, '... with the cause');
is($follower->client->put('n', 5)->{status}, 'TOO_MANY_CONNECTIONS', 'the binary protocol');
is($follower->kvctl('config', 'set', 'follower_requests', 'auto')->{code}, 0, 'libkv is redirected now');
like($follower->kvctl('--timeout', '2s', 'get', 'n')->{err}, $cause, 'kvctl');
@held = ();
poll_until(sub { ($c->ask([qw(GET n)]))[0] !~ /\A-/ }, 60, 'a free connection');
is($c->call(qw(INCR n)), 1, 'the same client goes on, and nothing was done before');

is_deeply([ map { $c->call(qw(SET n 1)); $c->call(qw(WAIT 1 1)) >= 1 ? 1 : 0 } 1 .. 5 ], [ (1) x 5 ],
	'WAIT counts the majority that has an acknowledged write');
$cluster->no_crashes;

# Another shard, and no secret.
my ($s1, $s2) = map { Kvd::Test->new($_)->init(port => keep_port(), %settings)->start } qw(s1 s2);
is($s1->kvctl('shard', 'add', 's2', '127.0.0.1:' . $s2->port)->{code}, 0, 'two shards; the first has all keys');
poll_until(sub { (on($s2)->ask([qw(GET n)]))[0] !~ /\A-/ }, 60, 's2 to forward');
poll_until(
	sub {
		$s2->stop; # a link that is open would go on serving
		push @held, fill($s1);
		$s2->start;
		$r = (on($s2)->ask([qw(GET n)]))[0];
		return $r =~ /\A-ERR/; # a client that was just leaving may have made room
	},
	60, 'a refusal');
like($r, qr/\A-ERR max number of clients reached: .*:${\ $s1->port}\b/, 'Redis, through another shard');
is($_->stop, 0, 'stop') for $s1, $s2;
done_testing;
