#!/usr/bin/perl
#
# rejoin.t - a restored shard comes to agree with the moves and rules that were made after its backup.
#
# Why so: each shard has both lost and gained a range since then, next to one that it keeps. It must end with the same
# ranges whether the other shard runs or starts later, and wherever it is killed on the way.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my ($secret, $folder, $delay) = map { test_dir() . "/$_" } qw(secret backups sync_delay);
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my ($coordinator, $second) = my @nodes =
	map { Kvd::Test->new("s$_")->init(port => keep_port(), peer_secret_file => $secret)->start } 1, 2;
my %kept = ($coordinator => 'k:a', $second => 'k:n');
my %gained = ($coordinator => 'k:u', $second => 'k:h');

sub run
{
	my $r = $coordinator->kvctl(@_);
	die "@_: $r->{err}" if $r->{code} != 0;
	Kvd::Shards::wait_moves($_) for @nodes;
	return;
}

sub ask
{
	my ($node, @command) = @_;
	my $answer = Kvd::Redis->new($node->port)->call(@command);
	return ref $answer ? "@$answer" : $answer // 'null';
}

sub restore
{
	my ($node) = @_;
	my $settings = slurp($node->dir . '/kvd.conf');
	$node->stop;
	run_command('rm', '-rf', $node->dir);
	my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', "$folder/" . $node->name);
	die $r->{err} if $r->{code} != 0;
	return spew($node->dir . '/kvd.conf', $settings);
}

sub kill_at_step
{
	my ($node, $step) = @_;
	my $count = sub { scalar(() = run_command(kvd_bin('kv_waldump'), '--ops', $node->dir)->{out} =~ /\t$step\t/g) };
	my $before = $count->();
	spew($delay, "100\n");
	local $ENV{KVD_TEST_SYNC_DELAY} = $delay;
	$node->start;
	poll_until(sub { $count->() > $before }, 60, "the step $step");
	return Kvd::Cluster->kill9($node);
}

sub agrees
{
	my ($node, $other, $how) = @_;
	poll_until(sub { !-e $node->dir . '/kvd.restored' && ask($node, 'GET', $kept{$node}) eq 'old' }, 60, 'the rejoin');
	poll_until(sub { ask($node, qw(ACL USERS)) =~ /late/ }, 60, 'the users, of which the backup has none');
	poll_until(sub { ask($node, 'GET', $gained{$node}) !~ /^LOADING/ }, 60, 'the search for a copy');
	Kvd::Shards::wait_same_map(@nodes);
	is_deeply([ map { ask($node, 'GET', $gained{$_}) } $node, $other ], [qw(null new)], $node->name . ", $how");
	is(ask($other, 'DBSIZE'), 3, '... no range is frozen or counted twice');
	is(ask($node, qw(MSET k:h new k:u new)), 'OK', '... and the keys are still independent');
	return;
}

is(ask($coordinator, 'MSET', map { ("k:$_", 'old') } qw(a h n u)), 'OK', 'four keys');
run(qw(shard add s2), '127.0.0.1:' . $second->port);
run(qw(shard move s2 k:m k:z));
run('backup', $folder, '--secret-file', $secret);
run(qw(user add late =rw));
run(qw(shard spread k: --independent --force));
run(qw(shard move s1 k:t k:z));
run(qw(shard move s2 k:g k:m));
is(ask($second, qw(MSET k:h new k:u new)), 'OK', 'two have moved, and are written together');
Kvd::Shards::wait_same_map(@nodes);

for my $pair ([ $second, $coordinator ], \@nodes) {
	my ($node, $other) = @$pair;
	restore($node);
	agrees($node->start, $other, 'while the other shard runs');

	for my $step (qw(freeze coming)) {
		restore($node);
		kill_at_step($node, $step);
		agrees($node->start, $other, "killed after the step $step");
	}

	restore($node);
	$other->stop;
	is($node->restart->kvctl('get', $kept{$node})->{out}, 'old', 'alone, it serves its backup') for 1, 2;
	$other->start;
	agrees($node, $other, 'before the other shard starts');
}

say_why('Two restored shards do not confirm each other while a third one is down. One has a new address.');
my $third = Kvd::Test->new('s3')->init(port => keep_port(), peer_secret_file => $secret)->start;
run(qw(shard add s3), '127.0.0.1:' . $third->port);
run(qw(shard move s3 k:v k:z));
$folder .= '.later';
run('backup', $folder, '--secret-file', $secret);
run(qw(shard move s1 k:v k:w));
run(qw(shard move s2 k:w k:x));
Kvd::Shards::wait_same_map($third, $coordinator);
$third->stop;
restore($_) for @nodes;
my $port = keep_port();
$third->append_conf(port => $port);
for my $node (@nodes) {
	$node->append_conf(shard_addresses => "s3=127.0.0.1:$port")->start;
	is($node->kvctl('get', $kept{$node})->{out}, 'old', $node->name . ' serves');
}
Kvd::Shards::wait_same_map(@nodes);
$third->start;
poll_until(sub { !grep { -e $_->dir . '/kvd.restored' } @nodes }, 60, 'both to rejoin');
is($coordinator->kvctl('put', $_, 'v')->{err}, '', "some shard takes $_") for qw(k:v k:w k:x);
$_->stop for @nodes, $third;
done_testing;
