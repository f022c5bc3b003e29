#!/usr/bin/perl
#
# upgrade.t - from the first release to this one, node by node, and no client notices; then there is no way back.
#
# Why so: the first release stops at operations that it does not know, so this one must not use them too early, whoever
# leads and whoever is down. The old programs are built from the history of this repository and kept in the build
# directory. Clients of both releases work all the time, since theirs is not upgraded with the servers.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(remove_tree);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);
use Kvd::Release;

use constant { RELEASE => '333f0fa', LEVEL => 8, ELECTION_MS => 500 };

my ($old, $why) = release_programs(RELEASE);
plan skip_all => $why if !defined $old;
seed();

# What CODE starts is of the first release.
sub with_old
{
	my ($code) = @_;
	local $ENV{KVD_BIN} = $old;
	return $code->();
}

sub refused_by_old
{
	my ($node, $args) = @_;
	my $r = with_old(sub { $node->start(fails => 1, args => $args) });
	ok($r->{code} != 0 && $r->{out} =~ /"kvd.control" has format 8, this kvd knows 1: use a newer kvd/,
		'the first release refuses the directory, and says why') or diag "$r->{code}: $r->{out}";
	return;
}

# A new directory with the key that $touch is about.
sub remake
{
	my ($node) = @_;
	remove_tree($node->dir);
	return $node->init->start->client->put('here', 'old');
}

my $touch = [ op(kind => 'check', key => 'here', if => 'present'), op(kind => 'touch', key => 'here', ttl => 900_000) ];

subtest 'a node alone' => sub {
	my $node = Kvd::Test->new('alone');
	is(with_old(sub { remake($node) })->{status}, 'OK', 'a write to the first release');
	is($node->client->batch($touch)->{status}, 'BAD_REQUEST', 'which does not know what came later');
	for my $command ([ 'backup', test_dir() . '/backups' ], ['user'], ['shard']) {
		like($node->kvctl(@$command)->{err}, qr/this server is too old for that/, "kvctl $command->[0] says so");
	}
	my $blocked = $node->dir . '/kvd.control.tmp'; # so the control file cannot be replaced
	mkdir $blocked or die "cannot make $blocked: $!\n";
	$node->restart;
	my $c = $node->client;
	is($c->get('here')->{value}, 'old', 'this release has its data');
	is($c->batch($touch)->{status}, 'BUSY', '... and does nothing new before the directory says so');
	rmdir $blocked or die "cannot remove $blocked: $!\n";
	poll_until(sub { $c->stats('replication.')->{'replication.level'} == LEVEL }, 30, 'the level to rise');
	is($c->batch($touch)->{status}, 'OK', '... then it does');
	$node->stop;
	refused_by_old($node);
	with_old(sub { remake($node) });
	is($node->restart->client->batch($touch)->{status}, 'OK', 'as a rule it is raised before the first client comes');
	$node->stop;
	refused_by_old($node);
	is($node->start->client->get('here')->{value}, 'old', '... and leaves it as it is');
	$node->stop;
};

my $cluster = Kvd::Cluster->new(nodes => 3, spare => 1, election => ELECTION_MS, proxy => 0);
with_old(sub { $cluster->start });
my $leader = $cluster->wait_leader;
my @uri = ('-u', 'kv://' . join(',', map { '127.0.0.1:' . $_->port } $cluster->nodes) . '/', '--timeout', '60s');
my $journal = $cluster->journal('upgrade', writers => 2, rate => 500, uri => 'timeout=60s');
my $history = $cluster->record('seen', '-c', 4, '-k', 4, '-r', 300, { uri => 'timeout=60s' });
$_->wait_progress for $journal, $history;

sub upgrade
{
	my ($node) = @_;
	$cluster->stop_node($node);
	my $mark = $journal->mark;
	$journal->wait_progress(mark => $mark);
	$cluster->start_node($node);
	$cluster->wait_leader;
	$journal->wait_progress;
	for my $release (undef, $old) {
		local $ENV{KVD_BIN} = $release || $ENV{KVD_BIN};
		delete $ENV{KVD_BIN} if !defined $ENV{KVD_BIN};
		my $r = run_command(kvd_bin('kvctl'), @uri, 'put', 'here', $node->name);
		is($r->{code}, 0, $node->name . ' runs this release; kvctl of ' . ($release ? 'the first' : 'this') . ' writes')
			or diag $r->{err};
	}
	return;
}

sub levels { return join ' ', map { ($cluster->stats($_) || {})->{'replication.level'} || 0 } $cluster->running }

# What the leader, who must be of this release, says to something new.
sub asked_too_early
{
	my ($text) = @_;
	my $r;
	$cluster->wait_for(sub {
		$r = eval { $cluster->wait_leader->client(timeout => 20)->batch($touch) };
		return $r && $r->{status} ne 'NOT_LEADER';
	}, 60, 'an answer of the leader');
	is($r->{status}, 'BUSY', $text);
	like(substr($r->{payload}, 8), qr/needs feature level 2, but this cluster has level 1/, '... with the reason');
	return;
}

my @others = grep { $_->name ne $leader->name } $cluster->nodes;
upgrade($others[0]);
$cluster->stop_node($others[0]);
with_old(sub { $cluster->start_node($others[0]) }); # there is a way back
$cluster->wait_leader;
upgrade($_) for @others;
$cluster->stop_node($leader);
asked_too_early('one node is down: nobody knows of which release it will be');
with_old(sub { $cluster->start_node($leader) });
$cluster->wait_leader;
$cluster->by_leader(sub { $_[0]->put('here', 'still') });
if ($cluster->wait_leader->name ne $leader->name) {
	asked_too_early('it is of the first one');
	my $said = $cluster->wait_leader->kvctl('--format', 'table', 'cluster')->{out};
	like($said, qr/^feature level 1; it becomes 8 .*: @{[$leader->name]}$/m, 'kvctl cluster says who is missing');
}
upgrade($leader);
$cluster->wait_for(sub { levels() eq join ' ', (LEVEL) x 3 }, 60, 'the level to rise');
is($cluster->by_leader(sub { $_[0]->batch($touch) })->{status}, 'OK', 'all run this release: now it can be done');
for my $r (map { $_->finish } $journal, $history) {
	is($r->{failed} + $r->{unknown}, 0, "no request failed or ended in doubt, of $r->{operations}");
}
$journal->verify;
$history->check_history;

subtest 'no way back' => sub {
	my $node = ($cluster->followers)[0];
	$cluster->stop_node($node);
	refused_by_old($node, $cluster->arguments($node));
	my $control = $node->dir . '/kvd.control';
	my $first = substr slurp($control), 0, 56;
	substr($first, 8, 4) = pack 'V', 1;
	spew($control, $first . pack 'V', crc32c($first)); # of an old backup, say
	$cluster->start_node($node);
	is(unpack('x8V', slurp($control)), LEVEL, 'a control file from before gets the level of the log');
	my $new = with_old(sub { $cluster->blank('n4') });
	my $r = $cluster->kvctl('cluster', 'add', 'n4@' . $cluster->peer_address($new));
	like($r->{out} . $r->{err}, qr/runs an older release of kvd/, 'a new member of the first release is not let in');
	$new->stop;
};
$cluster->wait_same;
done_testing;
