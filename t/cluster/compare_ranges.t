#!/usr/bin/perl
#
# compare_ranges.t - replicas are compared range by range, at a bounded rate, to a verdict (rule C7).
#
# Why so: with hash_check_rate at 4 kB, some kilobytes stand for a terabyte. A held checker stands for a slow disk.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Damage;
use Kvd::StopPoint;

my $cluster = Kvd::Cluster->new(proxy => 0, settings => { log_level => 'info', compression => 'none',
	history_retention => 0, snapshot_retention => 0, blob_threshold => 0, stuck_timeout => '10min' })->start;
my $leader = $cluster->wait_leader->wait_config; # the configuration is an entry, too

sub metric { my ($node, $name) = @_; return $node->client->stats($name)->{$name} }
sub ranges { return metric($_[0], 'replication.compared_ranges') }
sub check { my $r = $cluster->kvctl({ timeout => 100 }, qw(--timeout 90s cluster check)); return $r->{out} . $r->{err} }
sub result { return $_[0] =~ /(\d of 3 nodes hold the same \d+ entries, hash \w+)/ ? $1 : die "no result: $_[0]\n" }

my $c = $leader->client;
$c->put("key$_", 'v' x 1024) for 10 .. 41;
$c->put('long' x 100 . $_, 'v' x 1024) for 10 .. 19;
my $whole = result(check());
$_->kvctl(qw(config set hash_check_rate 4kB)) for $cluster->nodes;

subtest 'a regular comparison outlasts its leader' => sub {
	my ($first, $next) = ($leader, $cluster->followers);
	my $point = Kvd::StopPoint->new(checker => $first->children->{checker}[0]);
	my $began = Kvd::Test::now();
	$first->kvctl(qw(config set hash_check_interval 1ms));
	$point->wait_held;
	$point->advance for 1 .. 4;
	cmp_ok(Kvd::Test::now() - $began, '>=', 4, 'it takes one range a second at most');
	$cluster->wait_settled;
	change_members(sub { $cluster->kvctl(@_) }, qr/leads already/, 'transfer', $next->name);
	$point->release;
	$leader = $next;
	$cluster->wait_for(sub { $leader->log =~ /hold the same/ }, 90, 'a verdict');
	is(result($leader->log), $whole, 'the new leader gives the verdict on all contents');
	$cluster->wait_for(sub { ranges($leader) >= 5 }, 60, 'its count');
	is(ranges($leader), 5, '... after the five ranges that were left');
	$first->kvctl(qw(config set hash_check_interval 1h));
};

subtest 'a drill gets the hash of one position' => sub {
	my $dir = test_dir();
	my $point = Kvd::StopPoint->new(checker => $leader->children->{checker}[0]);
	my $drill = Kvd::Test::start_command({ err => "$dir/drill.err" },
		kvd_bin('kvctl'), '-D', $leader->dir, 'backup', "$dir/backups", '--drill', "$dir/drill");
	$point->wait_held;
	is($leader->client->put('key10', 'changed')->{status}, 'OK', 'the first key changes meanwhile');
	$point->release;
	waitpid $drill, 0;
	is("$? " . slurp("$dir/drill.err"), '0 ', 'the drill passes');
};

subtest 'expired keys are removed while a range is compared' => sub {
	my ($slow) = $cluster->followers;
	my $writer = $leader->client;
	my ($checker, $compactor) = map { $slow->children->{$_}[0] // die "no $_\n" } qw(checker compactor);
	$writer->put("brief$_", 'v' x 200_000, ttl => 3000) for 1 .. 30;
	$cluster->wait_settled;
	$slow->kvctl('checkpoint');
	kill 'STOP', $compactor;
	$cluster->wait_for(sub { $writer->get('brief30')->{status} eq 'NOT_FOUND' }, 60, 'the keys to expire');
	my $point = Kvd::StopPoint->new(checker => $checker);
	$cluster->wait_for(sub { $point->is_held || !$cluster->kvctl(qw(cluster check --timeout 1s)) }, 60, 'a comparison');
	kill 'CONT', $compactor;
	my $bytes = sub { my $sum = 0; $sum += -s $_ // 0 for glob $slow->dir . '/tables/*'; $sum };
	$cluster->wait_for(sub { $bytes->() < 2_000_000 }, 60, 'their space to be free');
	$point->release;
	like(check(), qr/3 of 3 nodes hold the same/, 'the contents are still equal');
};

subtest 'a repeated command lets the comparison under way finish' => sub {
	$leader->client->put("middle$_", 'v' x 20_000) for 10 .. 29;
	my $verdicts = sub { scalar(() = $leader->log =~ /hold the same/g) };
	my ($before, $point) = ($verdicts->(), Kvd::StopPoint->new(checker => $leader->children->{checker}[0]));
	$cluster->wait_for(sub { $point->is_held || !$leader->kvctl(qw(cluster check --timeout 1s)) }, 60, 'a comparison');
	like($leader->kvctl(qw(cluster check --timeout 3s))->{err}, qr/comparison continues/, 'a timeout does not end it');
	$point->release;
	$cluster->wait_for(sub { $verdicts->() == $before + 2 }, 60, 'a verdict for each command');
};

subtest 'a difference in one range is the verdict on all' => sub {
	my ($bad) = $cluster->followers;
	$cluster->wait_settled;
	$bad->kvctl(qw(checkpoint --compact));
	damage_largest_table($bad);
	my $name = $bad->name;
	my ($from, $before) = ($leader->log_size, ranges($leader));
	$leader->kvctl(qw(config set), @$_) for [qw(hash_check_rate 128kB)], [qw(hash_check_interval 1ms)];
	$cluster->wait_for(sub { ranges($leader) >= $before + 5 }, 90, 'a regular comparison, and a range of the next');
	$leader->kvctl(qw(config set hash_check_interval 0));
	like($leader->log($from), qr/$name differs from the other nodes/, 'it names the node');
	unlike($leader->log($from), qr/hold the same/, '... although the last range is equal');
	is(metric($bad, 'replication.damaged'), 1, 'the ranges that it can read do not make it healthy');
	like(check(), qr/$name differs from the other nodes/, 'a comparison on command names it, too');
	$cluster->stop_node($bad, 'fast');
	like(check(), qr/2 of 3 nodes hold the same/, 'a comparison ends without a node that is down');
};
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
