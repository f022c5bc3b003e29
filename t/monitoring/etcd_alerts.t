#!/usr/bin/perl
#
# etcd_alerts.t - /metrics has the series that the usual alerts for etcd read, and they follow what happens.
#
# Why so: after a move from etcd, a rule on a missing series is silent. The names are those in the rules of etcd's
# mixin.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Metrics;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1000)->start;
my $leader = $cluster->wait_leader;
my ($first, $second) = $cluster->followers;
my $put = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"';

sub m_of { return metrics($_[0]{client_port}) }
sub matching { my ($m, $pattern) = @_; return map { $m->{$_} } grep {/$pattern/} sort keys %$m }

is_deeply([ grep {/^(?:etcd|grpc)_/} keys %{ m_of($leader) } ], [], 'there are none while the API is not used');
wait_for_etcd_api($leader);
my $e = Kvd::Etcd->new($leader->port);
my $before = m_of($leader);
$e->put("k$_", 'v' x 10_000) for 1 .. 40;
$e->call('kv/put', {});
my $m = m_of($leader);
my %name = map { s/\{.*//r => 1 } keys %$m;
my @read = qw(etcd_server_has_leader etcd_server_leader_changes_seen_total etcd_server_proposals_failed_total
	etcd_network_peer_sent_failures_total etcd_network_peer_round_trip_time_seconds_bucket
	etcd_disk_wal_fsync_duration_seconds_bucket etcd_disk_backend_commit_duration_seconds_bucket
	etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes etcd_server_quota_backend_bytes
	grpc_server_handled_total grpc_server_handling_seconds_bucket process_resident_memory_bytes);
is_deeply([ grep { !$name{$_} } @read ], [], 'then each series is there');
ok(poll_until(sub { m_of($first)->{etcd_server_has_leader} }), '... also on a node that no client has asked');

sub growth { my ($name) = @_; return $m->{$name} - ($before->{$name} // 0) }
is(growth(qq(grpc_server_handled_total{grpc_code="OK",$put})), 40, 'calls are counted');
is(growth(qq(grpc_server_handled_total{grpc_code="InvalidArgument",$put})), 1, '... by their codes');
is($m->{qq(grpc_server_handled_total{grpc_code="Unavailable",$put})}, 0, '... also those that have not occurred');
is(growth("grpc_server_handling_seconds_count{$put}"), 41, 'they are timed');
cmp_ok(growth("grpc_server_handling_seconds_sum{$put}"), '>', 0, '... and take a while');
cmp_ok(growth('etcd_disk_wal_fsync_duration_seconds_count'), '>=', 40, 'syncs are timed');
cmp_ok(growth('etcd_mvcc_db_total_size_in_bytes'), '>', 400_000, 'the database grows');
is($m->{etcd_server_proposals_failed_total}, 0, 'a bad request is no failure of the server');
is(scalar(grep { $_ > 0 } matching($m, '^etcd_network_peer_round_trip_time_seconds_sum')), 2, 'both peers answer');
SKIP: {
	skip 'no promtool here', 1 if !program_path('promtool');
	my $r = run_command({ stdin => (scrape($leader->{client_port}))[0] }, qw(promtool check metrics));
	is("$r->{code} $r->{out}$r->{err}", '0 ', 'promtool check metrics');
}

cmp_ok($m->{etcd_mvcc_db_total_size_in_bytes} / $m->{etcd_server_quota_backend_bytes}, '<', 0.95, 'there is room');
my ($id) = map { sprintf '%x', $_->{ID} } grep { $_->{name} eq $first->name }
	@{ $e->call('cluster/member/list', {})->{members} };
my $failures = qq(etcd_network_peer_sent_failures_total{To="$id"});
$cluster->kill9($first);
ok(poll_until(sub { m_of($leader)->{$failures} > $m->{$failures} }), 'a lost member has failures under its id');

$_->kvctl(qw(config set disk_reserve 1000TB)) for $second, $leader;
poll_until(sub { m_of($leader)->{kvd_writes_refused} && $e->call('kv/put', { key => 'k' })->{code} }, 60, 'a refusal');
$m = m_of($leader);
is($m->{etcd_mvcc_db_total_size_in_bytes}, $m->{etcd_server_quota_backend_bytes}, 'a full disk is a full quota');
cmp_ok($m->{etcd_server_proposals_failed_total}, '>', 0, '... and the write has failed');

$cluster->kill9($leader);
ok(poll_until(sub { m_of($second)->{etcd_server_has_leader} == 0 }), 'the last node has no leader');
done_testing;
