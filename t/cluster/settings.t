#!/usr/bin/perl
#
# settings.t - what config set --all and CONFIG SET say holds wherever the cluster's data goes.
#
# Why so: a node without a value does harm only when it leads, perhaps weeks later. So each way in which a node comes to
# the data is tried: a start, a replacement, a restore, a new shard, and a gateway.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(spare => 1, proxy => 0, election => 1000, steady => 1)->start;
my ($leader, $follower, $absent) = ($cluster->wait_leader, $cluster->followers);
my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;

sub call { my ($node, @words) = @_; return scalar Kvd::Redis->new($node->port)->call(@words) }

# The value, its source, and whether it needs a restart.
sub setting
{
	my ($node, $name) = @_;
	return join ' ', (split /\t/, $node->kvctl(qw(config list), $name)->{out})[ 1, 3, 4 ];
}

sub comes_to_have
{
	my ($node, $name, $wanted, $why) = @_;
	return ok(poll_until(sub { setting($node, $name) eq $wanted }, 60, $why), $why);
}

sub outcome { my ($r) = @_; return "$r->{code} $r->{out}$r->{err}" }

subtest 'nodes that are there, away, and new' => sub {
	$absent->kvctl(qw(config set script_timeout 3s));
	$cluster->stop_node($absent);
	like(outcome($follower->kvctl(qw(config set --all script_timeout 7000ms))), qr/\A0 .*not reached/s,
		'a node that is down does not fail the change');
	is(setting($_, 'script_timeout'), '7s cluster no', 'the value is in force at once at ' . $_->name) for $leader,
		$follower;
	$cluster->start_node($absent);
	comes_to_have($absent, 'script_timeout', '7s cluster no', 'the node gets it at its return, in place of its own');

	like(outcome($absent->kvctl(qw(config set script_timeout 4s))), qr/\A4 .*config set --all/,
		'one node cannot differ');
	my $conf = $absent->dir . '/kvd.conf';
	my $lines = slurp($conf);
	spew($conf, "${lines}script_timeout = 4s\n");
	like(outcome($absent->kvctl(qw(config reload))), qr/\A4 .*kvd.conf:\d+: the cluster's value of script_timeout/,
		'... nor by a line of its file');
	ok(poll_until(sub { $absent->log =~ /WARNING.*script_timeout overrides this line/ }), '... which its log names');
	is($absent->kvctl(qw(config reload))->{code}, 0, '... and which fails no later reload');
	spew($conf, $lines);
	is($leader->kvctl(qw(config set --all reserved_connections 5))->{code}, 0, 'a setting that needs a restart');
	like(setting($follower, 'reserved_connections'), qr/ pending\z/, '... waits for one');
	$cluster->stop_node($follower);
	like(run_command(kvd_bin('kvd'), '-D', $follower->dir, '--config')->{out}, qr/^reserved_connections\W+5\W+cluster/m,
		'... shows while the node is stopped');
	$cluster->start_node($follower);
	is(setting($follower, 'reserved_connections'), '5 cluster yes', '... and holds from the next start on');

	my $new = $cluster->blank('n4');
	change_members(sub { $cluster->kvctl(@_) }, qr/already/, 'add', 'n4@' . $cluster->peer_address('n4'), '--standby');
	comes_to_have($new->wait_ready, 'script_timeout', '7s cluster no', 'a node that joins later has the value');
	change_members(sub { $cluster->kvctl(@_) }, qr/no member/, qw(remove n4));
	$new->stop;
};

subtest 'CONFIG SET' => sub {
	$leader = $cluster->wait_leader;
	($follower) = $cluster->followers;
	is(call($follower, qw(CONFIG SET slowlog-max-len 77)), 'OK', 'at a follower');
	is(setting($_, 'slow_log_length'), '77 cluster no', '... it is in force at ' . $_->name) for $follower, $leader;
	$follower->kvctl(qw(config set latency_event_time 33ms));
	call($follower, qw(CONFIG SET latency-monitor-threshold 33));
	is(setting($leader, 'latency_event_time'), '33ms cluster no',
		'a value that one node has already reaches the others');
	is_deeply([ Kvd::Redis->new($follower->port)->ask(['MULTI'], [qw(CONFIG SET slowlog-max-len 78)], ['EXEC']) ]->[-1],
		"*1\r\n+OK\r\n", 'in MULTI');
	is(setting($leader, 'slow_log_length'), '78 cluster no', '... too');

	is($gateway->redis->call(qw(CONFIG SET notify-keyspace-events E$)), 'OK', 'through a gateway');
	my $subscriber = $gateway->redis;
	$subscriber->ask([qw(SUBSCRIBE __keyevent@0__:set)]);
	$cluster->kill9($leader);
	$cluster->wait_leader(not => [$leader]);
	poll_until(sub { $gateway->redis->call(qw(SET heard 1)) eq 'OK' }, 60, 'a write');
	like($subscriber->answer, qr/heard/, 'notifications outlast a failover');
	$cluster->start_node($leader);
	$cluster->wait_settled;
};

subtest 'CONFIG SET meets others, a failover, and a broken file' => sub {
	$leader = $cluster->wait_leader;
	($follower, my $other) = $cluster->followers;
	my @clients = map { Kvd::Redis->new($leader->port) } 1 .. 40;
	$_->send_bytes(Kvd::Redis::encoded(qw(CONFIG SET slowlog-max-len 79))) for @clients;
	is(join('', map { $_->answer } @clients), "+OK\r\n" x @clients, 'many clients set the same value at once');

	my $c = Kvd::Redis->new($follower->port);
	my @same = qw(CONFIG SET slowlog-max-len 79 latency-monitor-threshold 79);
	$c->call(@same);
	comes_to_have($follower, 'latency_event_time', '79ms cluster no', '... which reaches a follower');
	my ($log_size, $logged) = ($follower->log_size, $leader->client->stats->{'log.bytes'});
	is(join('', map { $c->call(@same) } 1 .. 20), 'OK' x 20, 'it is set again');
	cmp_ok($leader->client->stats->{'log.bytes'} - $logged, '<', 20 * 30, '... which writes nothing');
	# Each of the two first changes may still bring two reloads.
	cmp_ok(scalar(() = $follower->log($log_size) =~ /settings reloaded/g), '<=', 4, '... and reloads no file');

	my $point = Kvd::StopPoint->new(insert => 'any');
	$c->send_bytes(Kvd::Redis::encoded(qw(CONFIG SET slowlog-max-len 80 latency-monitor-threshold 80)));
	$point->pid;
	$cluster->kill9($leader);
	$point->release;
	is($c->answer, "+OK\r\n", 'a change outlasts its leader');
	is(join(', ', map { setting($follower, $_) } qw(slow_log_length latency_event_time)),
		'80 cluster no, 80ms cluster no', '... with each parameter');
	$cluster->start_node($leader);
	$cluster->wait_settled;

	my $conf = $other->dir . '/kvd.conf';
	my $lines = slurp($conf);
	spew($conf, "${lines}memroy = 1GB\n");
	like(outcome($cluster->kvctl(qw(config set --all slow_log_length 81))), qr/\A4 .*memroy/s,
		'a node that cannot take a value fails the command');
	spew($conf, $lines);
	is($other->kvctl(qw(config reload))->{code}, 0, '... until its file is mended');
};

sub ends_when_idle
{
	my $idle = $gateway->redis;
	$idle->call('PING');
	return scalar IO::Select->new($idle->socket)->can_read(3);
}

subtest 'a gateway follows the settings for its clients' => sub {
	$cluster->kvctl(qw(config set --all idle_timeout 1s));
	ok(poll_until(sub { ends_when_idle() }, 60, 'an idle connection to end'), 'idle_timeout holds there');
	is($cluster->kvctl(qw(config reset --all idle_timeout))->{code}, 0, 'reset --all');
	is(setting($_, 'idle_timeout'), '0 default no', '... restores the default at ' . $_->name) for $cluster->nodes;
	ok(poll_until(sub { !ends_when_idle() }, 60, 'an idle connection to stay'), '... and at the gateway');
};

subtest 'a restore, which then grows into shards' => sub {
	my $backup = test_dir() . '/backup';
	is($cluster->kvctl('backup', $backup)->{code}, 0, 'a backup');
	$cluster->stop_node($_) for $cluster->nodes;
	my $node = Kvd::Test->new('restored');
	is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', $backup)->{code}, 0, 'is restored');
	$node->append_conf(%Kvd::Test::SMALL, port => keep_port(), script_timeout => '2s');
	is(setting($node->start, 'script_timeout'), '7s cluster no', 'the restored node has the value');
	is(setting($node, 'reserved_connections'), '5 cluster yes', '... also of a setting that needs a restart');
	$node->kvctl(qw(config set script_timeout 8s));
	is(setting($node, 'script_timeout'), '8s cluster no', 'a single node changes it without --all');

	my $shard = Kvd::Test->new('shard')->init(port => keep_port())->start;
	call($shard, qw(CONFIG SET slowlog-max-len 1));
	poll_until(sub { $node->kvctl(qw(shard add s2), '127.0.0.1:' . $shard->port)->{code} == 0 }, 60, 'a second shard');
	comes_to_have($shard, 'script_timeout', '8s cluster no', 'a new shard gets the values');
	is(setting($shard, 'slow_log_length'), '81 cluster no', '... in place of those that it had');
	is(call($shard, qw(CONFIG SET slowlog-max-len 79)), 'OK', 'CONFIG SET at that shard');
	is(setting($_, 'slow_log_length'), '79 cluster no', '... holds at ' . $_->name) for $node, $shard;
	$_->stop for $node, $shard;
};

subtest 'shards from a list share settings from their first start' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	is(call($shards->node('b'), qw(CONFIG SET slowlog-max-len 80)), 'OK', 'CONFIG SET');
	is(setting($_, 'slow_log_length'), '80 cluster no', '... holds at ' . $_->name) for $shards->nodes;
	$_->stop for $shards->nodes;
};

subtest 'a change that would have no effect is refused' => sub {
	local $ENV{KVD_SCRIPT_TIMEOUT} = '6s';
	my $node = Kvd::Test->new('overridden')->init->start(args => [qw(-c slow_log_length=9)]);
	like(outcome($node->kvctl(qw(config set script_timeout 7s))), qr/\A4 .*environment sets script_timeout.*--all/,
		"the environment wins over a node's own value");
	$node->kvctl(qw(config set --all script_timeout 7s));
	is(setting($node, 'script_timeout'), '7s cluster no', "... but not over the cluster's");
	like(outcome($node->kvctl(qw(config set slow_log_length 8), @$_)), qr/\A4 .*command line sets slow_log_length/,
		"the command line wins over config set @$_")
		for [], ['--all'];
	like(call($node, qw(CONFIG SET slowlog-max-len 8)), qr/command line sets slow_log_length/,
		'... and over CONFIG SET');
	is(setting($node->restart, 'slow_log_length'), '128 default no', 'nothing was stored');
	like(outcome($node->kvctl(qw(config set --all tls on))), qr/\A4 .*edit each kvd.conf/, 'clients change no guard');
	is($node->kvctl(qw(config set --all memtable_count 3))->{code}, 0, 'a setting that has to fit the machine');
	like(slurp($node->dir . '/kvd.auto.conf'), qr/^memtable_count/m, '... is checked and stored by each node');
	like($node->kvctl(qw(config set redis_only on))->{err}, qr/cannot change it/, "a client cannot set the launcher's");
	like(call($node, qw(KVD SETTING port 1)), qr/each node has its own port/, "... and no node's own setting for all");
	like(call($node, qw(KVD SETTING write_before_rejoin on)), qr/each node has its own/,
		'... nor a switch for emergencies, which a restore would bring back');
	$node->stop;
};
done_testing;
