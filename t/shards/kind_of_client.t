#!/usr/bin/perl
#
# kind_of_client.t - with redis_clients = auto, commands about all keys do not silently cover one shard for plain
# clients, and the log and the doctor name the setting.
#
# Why so: a client of Redis Cluster reads the slots at one node, and uses other connections at others, maybe much later.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;

sub call { my ($node, @words) = @_; return Kvd::Redis->new($node->port)->call(@words) }

my $cluster = Kvd::Production->new(proxy => 0, steady => 1);
my @port = map { keep_port() } 0, 1;
my $list = 'a=' . join(',', map { '127.0.0.1:' . $_->port } $cluster->nodes) . join '',
	map {" s$_=127.0.0.1:$port[$_]"} 0, 1;
@{ $cluster->{settings} }{qw(shards shard)} = ($list, 'a');
my @others = map {
	Kvd::Test->new("s$_")
		->init($cluster->admit($port[$_]), port => $port[$_], shards => $list, shard => "s$_", pool_backends => 3 * $_)
} 0, 1;
$_->start for @others;
my ($reader, $follower) = $cluster->start->followers;
poll_until(sub { eval { call($_, 'PING') } }, 60, 'the users') for @others;
my $plain = Kvd::Redis->new($follower->port);
$plain->ask(map { [ 'SET', "k$_", 1 ] } 1 .. 60);

for my $node ($follower, @others) {
	like(call($node, split ' '), qr/\ACLUSTERDOWN nothing was done.*redis_clients/, $node->name . " refuses $_")
		for 'DBSIZE', 'FLUSHALL', 'FLUSHDB', 'KEYS *', 'SCAN 0';
	like((Kvd::Redis->new($node->port)->ask(['MULTI'], ['FLUSHALL'], ['EXEC']))[-1], qr/\A-EXECABORT/, '... in MULTI');
}
is($plain->call('DBSIZE'), 60, 'no key is gone');
call($reader, qw(CLUSTER SLOTS));
$cluster->stop_node($reader);
$cluster->start_node($reader);
$cluster->wait_settled;
is(sum(map { call($_, 'DBSIZE') } @others, $follower), 60, 'a client of Redis Cluster counts each key once');
like($cluster->kvctl('doctor')->{out}, qr/^advice\tclients\t.*set redis_clients/m, 'the doctor names the setting');
$_->stop for @others, $cluster->running;

say_why('shards that have grown out of one server');
my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second);
is($first->kvctl(qw(--timeout 60s shard add b), '127.0.0.1:' . $second->port)->{code}, 0, 'shard add');
unlike($first->log, qr/redis_clients/, 'the log is silent');
call($first, 'CLUSTER', $_) for qw(SLOTS SHARDS NODES);
is(scalar(() = $first->log =~ /WARNING.*redis_clients = cluster/g), 1, '... until a client reads the slots');
like($first->kvctl('doctor')->{out}, qr/redis_clients/, 'the doctor warns');
is($first->kvctl(qw(redis FLUSHDB))->{err}, '', 'kvctl does not warn of a command that covers all shards');
$_->kvctl(qw(config set redis_clients cluster)) for $first, $second;
ok(poll_until(sub { $first->kvctl(qw(redis FLUSHDB))->{err} =~ /one shard only/ }), '... but of one that does not');
unlike($first->kvctl('doctor')->{out}, qr/redis_clients/, '... until the kind is named');
done_testing;
