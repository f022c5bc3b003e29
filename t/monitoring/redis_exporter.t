#!/usr/bin/perl
#
# redis_exporter.t - prometheus-redis-exporter gets from kvd what the usual alerts for Redis read.
#
# Why so: an alert on a missing series never fires. The names are those in the rules of the exporter's mixin and of
# awesome-prometheus-alerts. The exporter logs in as a user who may only monitor.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd qw(program_path);
use Kvd::Metrics;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'prometheus-redis-exporter is not installed' if !program_path('prometheus-redis-exporter');

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret); # shards share their users only with one
my ($links, %shard) =
	Kvd::Shards::clusters({ election => 1000, settings => { peer_secret_file => $secret } }, a => 3, b => 1);
my $cluster = $shard{a};
my $leader = $cluster->wait_leader;
my ($first, $second) = $cluster->followers;
my $added = $leader->kvctl(qw(user add exporter --monitor));
my ($password) = $added->{out} =~ /(\S+)/ or die $added->{err};
my $port = keep_port();
my $log = test_dir() . '/exporter.log';
my $exporter = start_command({ out => $log, err => $log }, 'prometheus-redis-exporter', '-redis.addr=',
	"-web.listen-address=127.0.0.1:$port", '-redis.user=exporter', "-redis.password=$password",
	'-include-system-metrics');
END { my $code = $?; kill 'KILL', $exporter if $exporter; $? = $code }

sub exported
{
	my ($node) = @_;
	my ($text) = eval { page($port, "/scrape?target=redis://127.0.0.1:$node->{client_port}") } or return {};
	$text =~ s/\r\n[0-9a-f]+\r\n//g; # it comes in chunks
	return { map { /\A(redis_.*) (\S+)\z/ ? ($1 => $2) : () } split /\n/, $text };
}

my $m;
poll_until(sub { ($m = exported($leader))->{redis_up} }, 60, sub { 'the exporter: ' . slurp($log) });
my %name = map { s/\{.*//r => 1 } keys %$m;
my @read = qw(instance_info connected_slaves connected_slave_offset_bytes connected_slave_lag_seconds
	master_repl_offset rdb_last_save_timestamp_seconds rdb_last_bgsave_status aof_last_write_status memory_used_bytes
	memory_used_rss_bytes memory_max_bytes total_system_memory_bytes connected_clients blocked_clients config_maxclients
	rejected_connections_total evicted_keys_total expired_keys_total keyspace_hits_total keyspace_misses_total
	commands_processed_total commands_total net_input_bytes_total net_output_bytes_total uptime_in_seconds
	slowlog_length cluster_state cluster_slots_fail cluster_slots_pfail);
push @read, qw(cpu_user_seconds_total cpu_sys_seconds_total) if $^O eq 'linux';
is_deeply([ grep { !$name{"redis_$_"} } @read ], [], 'each series is there');
is(join('', grep {/^redis_instance_info.*role="master"/} keys %$m) ne '', 1, 'the leader is the master');
cmp_ok($m->{redis_memory_used_bytes}, '<', $m->{redis_total_system_memory_bytes}, 'its memory fits the machine');
is("@$m{qw(redis_connected_slaves redis_cluster_state redis_cluster_slots_fail)}", '2 1 0', 'all is well');
poll_until(sub { ($m = exported($first))->{redis_up} }, 60, 'the user to reach a follower');
is(join('', map { $m->{$_} } grep {/^redis_master_link_up/} keys %$m), 1, 'a follower has its link');

$cluster->kill9($first);
ok(poll_until(sub { (exported($leader)->{redis_connected_slaves} // 2) == 1 }), 'a lost replica is missed');
is(scalar @{ Kvd::Redis->new($leader->port)->call('ROLE')->[2] }, 1, '... also by ROLE');
is(exported($first)->{redis_up}, 0, '... and is down');
$cluster->kill9($leader);
poll_until(sub { (($m = exported($second))->{redis_cluster_state} // 1) == 0 }, 60, 'a cluster that fails');
is($m->{redis_cluster_slots_fail}, 16384, 'a shard without a leader fails the slots of the one master');
done_testing;
