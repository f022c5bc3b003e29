#!/usr/bin/perl
#
# sentinel.t - a gateway answers SENTINEL with its own address, so the clients of Sentinel notice no failover.
#
# Why so: only the address of the sentinels changes in these programs. Most sentinels have no password, so the libraries
# ask without a login, each in its own way. The cluster demands logins and TLS, and has its own name for the master.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Counters;
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Steady;
use Kvd::Test;

use constant { NAME => 'shop', PATIENCE_S => 120 };

Kvd::Production->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();

my $cluster = Kvd::Production->new(election => 1000, steady => 1, proxy => 0,
	settings => { sentinel_master_name => NAME })->start;
wait_for_channels($cluster->nodes);
my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
my $port = $gateway->port;

sub address_at { my ($client) = @_; return "@{ $client->call(qw(SENTINEL GET-MASTER-ADDR-BY-NAME any)) }" }
sub masters_at { my ($client) = @_; return map { +{@$_} } @{ $client->call(qw(SENTINEL MASTERS)) } }

subtest 'the answers' => sub {
	my $stranger = $gateway->redis(undef);
	is(address_at($stranger), "127.0.0.1 $port", 'the master is the gateway');
	is(join(' ', map { @$_{qw(name ip port flags)} } masters_at($stranger)), "shop 127.0.0.1 $port master",
		"... under the nodes' name for it");
	is_deeply($stranger->call('SENTINEL', $_, NAME), [], "it lists no $_") for qw(REPLICAS SENTINELS);
	like($gateway->redis->call(qw(SENTINEL CKQUORUM), NAME), qr/\AOK \d usable/, 'the leader tells of the quorum');
	like($stranger->call(qw(SUBSCRIBE +switch-master news)), qr/\ANOAUTH/, 'other channels need a login');
	like(join('', $stranger->ask([qw(HELLO 3)], [qw(GET k)])), qr/\A%.*-NOAUTH/s, 'HELLO needs none, and is none');
	like(($stranger->ask($_))[0], qr/\A>3/, "@$_ needs none") for [qw(SUBSCRIBE +switch-master)], [qw(PSUBSCRIBE *)];
	$stranger->ask([ 'AUTH', 'app', $cluster->password('app') ]);
	my $publisher = $gateway->redis;
	poll_until(sub { $publisher->call(qw(PUBLISH news hello)) && IO::Select->new($stranger->socket)->can_read(0.1) },
		PATIENCE_S, 'a message for the pattern');
	like($stranger->answer, qr/pmessage.*hello/s, 'a pattern gets other messages after a login');
};

subtest 'its own settings, without any node' => sub {
	my $nobody = 'kv://127.0.0.1:' . keep_port();
	my $alone = Kvd::Gateway->new('alone', $nobody)->start('-c', 'listen_addresses=127.0.0.2,127.0.0.1');
	is(address_at($alone->redis), '127.0.0.1 ' . $alone->port, 'it names the address that the client has reached');
	is($alone->redis->call(qw(SUBSCRIBE +switch-master))->[0], 'subscribe', '... and takes a subscription');
	$alone->stop;
	$alone->start(map { ('-c', $_) } 'advertise_address=gateway.test:7', 'sentinel_master_name=cache');
	is(join(' ', map { @$_{qw(name ip port)} } masters_at($alone->redis)), 'cache gateway.test 7', 'both can be set');
	$alone->stop;
};

$cluster->add_user(qw(default =rw));
my %asks = (sentinels => [ { host => '127.0.0.1', port => 0 + $port } ], name => NAME);
my %app = (%asks, username => 'app', password => $cluster->password('app'));
my $counters = Kvd::Counters->new;
my %runs = (
	ioredis => $counters->start(js => { ioredis => { %app, failoverDetector => \1 }, subscriber => \%app,
		'ioredis-login' => { %app, sentinelUsername => 'app', sentinelPassword => $app{password} } }),
	'redis-py' => $counters->start(py => { 'redis-py' => { %app, plain => 1 } }),
	'go-redis' => $counters->start(go => { 'go-redis' => { %asks, password => $cluster->password('default') } }),
);
SKIP: { skip "$_ is not installed: make test-deps", 1 for grep { !$runs{$_} } sort keys %runs }
my @queues = Kvd::Steady->of_kind('sidekiq', $cluster, name => 'sidekiq', port => $port, sentinels => [$port],
	plain => 1);

sub wait_for_programs { $counters->wait_for_calls; return wait_for_calls(@queues) }

wait_for_programs();
$cluster->kill9($cluster->wait_leader);
wait_for_programs();
is(join('', map { $counters->take($_) } qw(wrong error)), '', 'no counter notices that the leader is killed');
drain(@queues);
check_jobs($gateway->redis, @queues);

$_->stop for $counters, @queues;
is($gateway->stop, 0, 'the gateway stops');
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
