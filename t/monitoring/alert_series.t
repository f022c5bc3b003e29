#!/usr/bin/perl
#
# alert_series.t - each series that a shipped alert reads moves on a real server when its cause occurs.
#
# Why so: the tests of promtool make each alert fire on invented numbers. That proves nothing if the server's number is
# a constant. The last test fails for a series of a new alert that has no cause here.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Damage;
use Kvd::Http;
use Kvd::Metrics;
use Kvd::Pool;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Tls ();
use Kvd::Watch;

plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';
my %moved;

# The sum of the samples whose name and labels begin so; undef while the node does not answer.
sub value
{
	my ($node, $series) = @_;
	my $m = eval { metrics($node->{client_port} // $node->port) } or return undef;
	my $sum = 0;
	$sum += $m->{$_} for grep {/\A\Q$series\E(?:\{|\z)/} keys %$m;
	return $sum;
}

# A series with a leading minus has to fall, and any other has to rise.
sub moves
{
	my ($node, $cause, $code, @series) = @_;
	my %before = map { $_ => value($node, s/\A-//r) } @series;
	$code->();
	for my $series (@series) {
		my ($name, $sign) = ($series =~ s/\A-//r, $series =~ /\A-/ ? -1 : 1);
		my $has_moved = sub { ((value($node, $name) // return 0) - $before{$series}) * $sign > 0 };
		ok(eval { poll_until($has_moved, 60) }, "$cause: $series");
		$moved{ $name =~ s/\{.*//r } = 1;
	}
	return;
}

sub kvctl_beside
{
	my ($node, @command) = @_;
	return start_command({ err => test_dir() . '/kvctl.log' }, kvd_bin('kvctl'), '-p', $node->port, @command);
}

sub end_process { my ($pid) = @_; kill 'KILL', $pid; return waitpid $pid, 0 }

subtest 'one node' => sub {
	my $node = pool_node('main', port => keep_port(), max_backends => 20, max_connections => 100);
	my ($c, $held, $process);
	moves($node, 'a client', sub { $c = $node->client; $c->put("k$_", 'v') for 1 .. 40 },
		qw(kvd_commands_total kvd_log_sync_duration_seconds_bucket kvd_commit_duration_seconds_bucket
			kvd_request_duration_seconds_bucket));
	my @idle;
	moves($node, 'idle clients', sub { @idle = (member($node), map { $node->client } 1 .. 8) },
		qw(kvd_connections kvd_pool_connections));
	@idle = ();
	moves($node, 'a table', sub { $node->kvctl('checkpoint') }, 'kvd_metadata_used_bytes');
	moves($node, 'an archive', sub { $process = kvctl_beside($node, 'archive', test_dir() . '/backups') },
		qw(kvd_backup_last_seconds kvd_backup_archived_seconds));
	end_process($process);
	moves($node, 'a lease that nobody renews', sub { Kvd::Http->new($node->port)->ask(POST => '/v1/lease?ttl=1s') },
		'kvd_leases_expired_total');

	my $old = $c->put('k1', 'old')->{version};
	my $watch = Kvd::Watch->start($node->client, prefix => 'k');
	# It has no lag before it has noticed the watch. The write is larger than any lag that it has had by itself.
	my $lags = sub {
		kill 'CONT', $held if $held;
		$held = Kvd::Shards::hold($node, 'notifier');
		$c->put('unwatched', 'v' x 100_000);
		return value($node, 'kvd_notifier_lag_bytes') > 50_000;
	};
	moves($node, 'a notifier that stands still', sub { poll_until($lags, 60, 'a lag') }, 'kvd_notifier_lag_bytes');
	kill 'CONT', $held;
	$c->put('k1', 'newest');
	$c->compact(0);
	$c->checkpoint(compact => 1);
	moves($node, 'a watch from before history',
		sub { $watch = Kvd::Watch->new($node->client, prefix => 'k', cursor => $old) }, 'kvd_watch_too_old_total');

	my $file = test_dir() . '/large';
	# A write is paused for at most a second, so few large ones fill the memtables soonest.
	spew($file, join '', map { "large$_\t" . 'v' x 14_000_000 . "\n" } 1 .. 6);
	moves($node, 'a compactor that stands still',
		sub { $held = Kvd::Shards::hold($node, 'compactor'); $process = kvctl_beside($node, 'load', $file) },
		'kvd_write_stalls_total');
	end_process($process);
	kill 'CONT', $held;
	# Other programs use the disk, too, so only a change is certain.
	my $free = value($node, 'kvd_disk_free_bytes');
	$moved{kvd_disk_free_bytes} = ok(poll_until(sub {
		$c->put('more', 'v' x 100_000);
		return value($node, 'kvd_disk_free_bytes') != $free;
	}, 60), 'writes: kvd_disk_free_bytes');

	is($node->kvctl(qw(limit set quota: --quota 64kB))->{code}, 0, 'a quota is set');
	moves($node, 'a write beyond it',
		sub { poll_until(sub { $c->put('quota:a', 'v' x 100_000)->{status} eq 'NO_SPACE' }, 60, 'a refusal') },
		'kvd_limit_refusals_total');

	moves($node, 'a crash', sub { $node->kill9('walwriter') }, 'kvd_restarts_total');
	$node->wait_ready;
	moves($node, 'a full disk', sub { $node->kvctl(qw(config set disk_reserve 1000TB)) },
		qw(kvd_writes_refused kvd_disk_needed_bytes));
	my @tls;
	if (defined Kvd::Tls::tls_missing()) {
		$moved{kvd_tls_certificate_expiry_seconds} = 'cannot be tried here';
	} else {
		Kvd::Tls->new('ca')->issue('main');
		@tls = (tls => 'on', tls_cert_file => Kvd::Tls::file('main.pem'), tls_key_file => Kvd::Tls::file('main.key'));
	}
	moves($node, 'a start with other settings', sub {
		$node->stop;
		$node->append_conf(max_backends => 30, max_connections => 200, metadata_size => '8MB', @tls);
		$node->start;
	}, qw(process_start_time_seconds kvd_connections_max kvd_pool_connections_max kvd_metadata_size_bytes),
		@tls ? 'kvd_tls_certificate_expiry_seconds' : ());
	$node->stop('immediate');
};

subtest 'shards' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($source, $target) = $shards->nodes;
	my $mover = Kvd::Shards::hold($target, 'mover');
	$source->kvctl(qw(shard move b 0-4000));
	poll_until(sub { value($target, 'kvd_shard_moves{state="running"}') }, 60, 'the target to know of the move');
	moves($target, 'a move whose source is gone', sub { $source->stop('immediate'); kill 'CONT', $mover },
		'kvd_shard_move_stuck');
	my $empty = Kvd::Test->new('empty')->init(port => $source->{client_port});
	Kvd::Shards::hold($target, 'mapper');
	$empty->start;
	moves($empty, 'an empty coordinator', sub { kill 'CONT', @{ $target->children->{mapper} } }, 'kvd_shard_problems');
	$empty->stop('immediate');
	$target->stop('immediate');
};

subtest 'a shard that restarts alone' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($node, $other) = $shards->nodes;
	$_->stop for $node, $other;
	$node->append_conf(write_before_rejoin => 'on')->start;
	moves($node, 'it has to wait', sub { $node->kvctl(qw(config set write_before_rejoin off)) },
		'kvd_shard_out_of_service');
	$node->stop;
};

subtest 'a cluster' => sub {
	my $clocks = Kvd::Clocks->new;
	my $cluster = Kvd::Cluster->new(clocks => $clocks, proxy => 0, steady => 1, election => 2000)->start;
	my $leader = $cluster->wait_leader;
	my ($first, $second) = $cluster->followers;
	moves($first, 'a wrong clock', sub { $clocks->wrong($first, 300) }, 'kvd_clock_error_seconds');
	$clocks->wrong($first, 0);

	moves($first, 'a damaged table', sub { damage_table($first, 'd') },
		'kvd_damaged', 'kvd_errors_total{code="CORRUPT"}');
	moves($leader, 'a comparison', sub { $leader->kvctl(qw(cluster check)) }, 'kvd_replicas_differ');

	$cluster->by_leader(sub { $_[0]->put($_, "marked $_") }) for qw(one two three);
	poll_until(sub { $second->kvctl(qw(get three --local))->{code} == 0 }, 60, 'the writes to arrive');
	moves($leader, 'a follower that stands still', sub { $cluster->stop($first); $leader->kvctl(qw(put k w)) },
		'kvd_replication_lag_seconds{peer="' . $first->name . '"}');
	moves($second, 'another leader', sub { $leader->kvctl(qw(cluster transfer), $second->name) },
		'kvd_leader_changes_total');
	$cluster->cont($first);
	my $demote = sub { $second->kvctl(qw(cluster demote), $first->name) };
	moves($second, 'a standby', sub { moves($first, 'a demotion', $demote, 'kvd_standby') },
		'kvd_peer_standby{peer="' . $first->name . '"}');
	moves($second, 'no majority', sub { $cluster->kill9($_) for $first, $leader },
		qw(-kvd_peer_up -kvd_leader_known kvd_leaderless_seconds_total));
	moves($second, 'a damaged log', sub {
		$cluster->kill9($second);
		spew($_, slurp($_) =~ s/marked one/spoilt one/r) for grep {-f} glob $second->dir . '/wal/*';
		$cluster->start_node($second, no_wait => 1);
	}, 'kvd_recovers_log');
};

my $rules = slurp("$FindBin::Bin/../../contrib/monitoring/kvd-alerts.yml");
my %read = map { $_ => 1 } map {/\b((?:kvd|process)_\w+)/g} grep {defined}
	$rules =~ /^ +expr: (?:>-\n((?: {10}.*\n)+)|(.*)\n)/mg;
cmp_ok(scalar keys %read, '>', 25, 'the alerts read many series');
is_deeply([ grep { !$moved{$_} } sort keys %read ], [], '... and each of them has moved');
done_testing;
