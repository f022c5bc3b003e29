#!/usr/bin/perl
#
# preferred.t - the lead returns to the node with the highest leader_priority, and does not flap (rule C14).
#
# Why so: a busy machine may cause further elections, and those make the waits longer. So only least times are checked.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Damage;

use constant { ELECTION_MS => 600, FIT_S => 6 };

my $cluster = Kvd::Cluster->new(election => ELECTION_MS, steady => 1)->start;
my ($near, $far) = $cluster->followers;
my $journal = $cluster->journal('writes', writers => 1, rate => 20);

sub handovers { return map { $_->log =~ /node (\w+ has a higher leader_priority.*)/g } $cluster->nodes }

# Seconds from the start of the action until the preferred node leads; undef if it has won an election by chance.
sub returns_after
{
	my ($action) = @_;
	my ($began, $before) = (Kvd::Test::now(), scalar(() = handovers()));
	$action->();
	$cluster->wait_for(sub { select undef, undef, undef, 0.1; ($cluster->leader // 0) == $near }, 300, 'its lead');
	my $took = Kvd::Test::now() - $began;
	$cluster->wait_for(sub { $far->kvctl(qw(--format table cluster))->{out} =~ /: ${\ $near->name} leads/ }, 300,
		'the far node to know it');
	return (() = handovers()) > $before ? $took : undef;
}

sub takes_at_least
{
	my ($seconds, $what, $action) = @_;
	my $took = returns_after($action);
	SKIP: {
		skip 'an election came first', 1 if !defined $took;
		cmp_ok($took, '>=', $seconds, $what);
	}
	return;
}

takes_at_least(FIT_S, 'the preferred node gets the lead', sub { $near->kvctl(qw(config set leader_priority 5)) });
like($near->kvctl(qw(--format table cluster))->{out}, qr/, priority 5/, 'kvctl cluster shows the priority');

takes_at_least(FIT_S, 'it gets the lead back after a crash', sub {
	$cluster->kill9($near);
	$cluster->wait_leader;
	$journal->wait_progress;
	$cluster->start_node($near);
});

takes_at_least(2 * FIT_S, 'after a second loss it waits twice as long', sub {
	change_members(sub { $cluster->kvctl(@_) }, qr/leads already/, 'transfer', $far->name);
});
my $name = $near->name;
is_deeply([ grep { !/\A$name / } handovers() ], [], 'the lead is handed to no other node');
$journal->finish;
$journal->verify;
$cluster->stop_node($_, 'fast') for $cluster->nodes;

say_why('the node with the highest priority differs, and takes itself for healthy after a restart');
$cluster = Kvd::Cluster->new(letter => 'd', election => 2 * ELECTION_MS, steady => 1, proxy => 0)->start;
my $judge = $cluster->wait_leader;
my ($bad, $good) = $cluster->followers;
damage_table($bad, 'key');
like($judge->kvctl(qw(--timeout 50s cluster check))->{err}, qr/differs/, 'a comparison raises the alarm');
$bad->kvctl(qw(config set leader_priority 9));
$cluster->stop_node($bad, 'fast');
$cluster->start_node($bad);
$good->kvctl(qw(config set leader_priority 5));
$cluster->wait_for(sub { select undef, undef, undef, 0.2; ($cluster->leader // $judge) != $judge }, 120, 'a change');
unlike($judge->log, qr/node ${\ $bad->name} has a higher/, 'the leader passes that node over');
$cluster->stop_node($_, 'fast') for $cluster->nodes;
done_testing;
