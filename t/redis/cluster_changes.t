#!/usr/bin/perl
#
# cluster_changes.t - running clients of Redis Cluster learn of new shards and dead replicas.
#
# Why so: libraries read the map on one connection and send commands on others, and they read it again only after
# MOVED. A node that forwards their commands leaves them with the old map, and their listings miss the new shard. For
# node-redis, NODE_PATH says where it is.
#
use strict;
use warnings;
use IO::Socket::IP;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;

my $dir = test_dir();
sub on { my ($node) = @_; return Kvd::Redis->new($node->port) }

# --- a new shard -----------------------------------------------------------------------------------

my $shards = Kvd::Shards->new(2, redis_clients => 'cluster')->start;
my $first = $shards->node('a');
my @keys = map {"key:$_"} 1 .. 300;
my @leaving = grep { Kvd::Shards::slot($_) < 4096 } @keys;
my $routing = on($first);
on($shards->owner($_))->call(SET => $_, $_) for @keys;

# Each library connects, reads all keys, and waits for the file `moved`. Then it reads and lists them.
my $python = <<'END';
import os, sys, time
from redis.cluster import RedisCluster
c = RedisCluster(host='127.0.0.1', port=int(sys.argv[1]))
def read(): return sum(c.get('key:%d' % i) is not None for i in range(1, 301))
print('ready', read(), flush=True)
while not os.path.exists(sys.argv[2]): time.sleep(0.05)
print('done', read(), len(set(c.scan_iter('key:*'))), flush=True)
END
my $js = <<'END';
(async () => {
  const [port, moved] = process.argv.slice(1);
  const c = require('redis').createCluster({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }] });
  await c.connect();
  const read = async () => {
    let n = 0;
    for (let i = 1; i <= 300; i++) n += await c.get('key:' + i) !== null;
    return n;
  };
  console.log('ready ' + await read());
  while (!require('fs').existsSync(moved)) await new Promise(go => setTimeout(go, 50));
  const found = await read(), keys = new Set();
  for (const master of c.masters) (await (await c.nodeClient(master)).keys('key:*')).forEach(k => keys.add(k));
  console.log(`done ${found} ${keys.size}`);
  process.exit(0);
})();
END
my %library;
my $with = python_with('redis.cluster');
$library{'redis-py'} = [ $with, '-c', $python ] if $with;
$library{'node-redis'} = [ 'node', '-e', $js ] if run_command('sh', '-c', "node -e \"require('redis')\"")->{code} == 0;

sub printed
{
	my ($name, $word) = @_;
	my $line;
	my $has_come = sub { -e "$dir/$name.out" && (($line) = slurp("$dir/$name.out") =~ /^$word (.*)\n/m) };
	eval { poll_until($has_come, 60, $name); 1 } or diag slurp("$dir/$name.err");
	return $line;
}
start_command({ out => "$dir/$_.out", err => "$dir/$_.err" }, @{ $library{$_} }, $first->port, "$dir/moved")
	for keys %library;
is(printed($_, 'ready'), 300, "$_ reads all keys") for sort keys %library;

my $new = Kvd::Test->new('c')->init(port => keep_port(), redis_clients => 'cluster')->start;
my $address = '127.0.0.1:' . $new->port;
for my $command ([ qw(shard add c), $address ], [qw(shard move c 0-4095)]) {
	my $r = $first->kvctl(@$command);
	is($r->{code}, 0, "@$command[0, 1]") or diag $r->{err};
}
poll_until(sub { !grep { on($_)->call(qw(CLUSTER SLOTS))->[0][2][1] != $new->port } $shards->nodes, $new }, 60,
	'all maps to have the move');

my $moved = 'MOVED ' . Kvd::Shards::slot($leaving[0]) . " $address";
is($routing->call(GET => $leaving[0]), $moved, 'a key that has left gets MOVED');
spew("$dir/moved", '');
is(printed($_, 'done'), '300 300', "$_ reads and lists all keys after the move") for sort keys %library;
is($_->stop, 0, 'stop') for $shards->nodes, $new;

# --- a dead follower -------------------------------------------------------------------------------

my ($links, %cluster) = Kvd::Shards::clusters({ settings => { redis_clients => 'cluster' } }, a => 1, b => 3);
$cluster{b}->wait_leader;
my ($dead) = $cluster{b}->followers;
my $port = $dead->port;

# What SLOTS, NODES and SHARDS say about the node that dies.
sub state_at
{
	my ($node) = @_;
	my $c = on($node);
	my $listed = grep { ref && $_->[1] == $port } map {@$_} @{ $c->call(qw(CLUSTER SLOTS)) };
	my ($flags, $link) = $c->call(qw(CLUSTER NODES)) =~ /:$port\@0 (\S+) \S+ \d+ \d+ \d+ (\S+)/;
	my ($health) = map { $_->{health} } grep { $_->{port} == $port }
		map { +{@$_} } map { @{ $_->[3] } } @{ $c->call(qw(CLUSTER SHARDS)) };
	return "$listed $flags $link $health";
}

sub all_say
{
	my ($wanted, $name) = @_;
	for my $node (grep { $_ != $dead } map { $cluster{$_}->nodes } qw(a b)) {
		my $state;
		eval { poll_until(sub { ($state = state_at($node)) eq $wanted }, 30, $wanted) };
		is($state, $wanted, $node->name . ": $name");
	}
	return;
}
$cluster{b}->kill9($dead);
all_say('0 slave,fail disconnected fail', 'a dead follower is left out or marked');
$cluster{b}->start_node($dead);
all_say('1 slave connected online', 'it is back');
for my $cluster (values %cluster) {
	$cluster->stop_node($_) for $cluster->running;
}

# --- IPv6 ------------------------------------------------------------------------------------------

SKIP: {
	skip 'no IPv6 on the loopback', 2 if !IO::Socket::IP->new(LocalHost => '::1', Listen => 1);
	my @ports = map { keep_port() } 1, 2;
	my ($node, $other) = map {
		Kvd::Test->new("six$_")->init(port => $ports[$_], listen_addresses => '::1,127.0.0.1', shard => "s$_",
			shards => "s0=[::1]:$ports[0] s1=[::1]:$ports[1]", redis_clients => 'cluster')->start
	} 0, 1;
	Kvd::Shards::wait_founded($node, $other);
	my $c = on($node);
	is($c->call(GET => 'foo'), "MOVED 12182 ::1:$ports[1]", 'MOVED has an IPv6 address without brackets, as in Redis');
	$other->stop;
	is($node->stop, 0, 'stop');
}
done_testing;
