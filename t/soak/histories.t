#!/usr/bin/perl
#
# histories.t - what clients of transactions, watches, TTLs, queues and locks are told stays true while machines fail.
#
# Why so: these features keep their promises in quiet tests. Their faults need a second event at the right moment, such
# as a slow sync between an event and a read. So the clients run all the time, each fault happens once, and a checker
# reads the whole history afterwards. All clients must get on after each fault. A second round does the same while the
# keys move between two of three shards. KVD_SOAK=1 repeats both rounds for two hours, or for KVD_SOAK_SECONDS.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Histories::Check;
use Kvd::Histories::Clients;
use Kvd::Histories::Faults;
use Kvd::Production;

use constant FINDINGS_SHOWN => 3;

Kvd::Production->or_skip;
seed();
$SIG{PIPE} = 'IGNORE';

sub check
{
	my ($history) = @_;
	note join ', ', map { @{ $history->{$_} } . " $_" } sort keys %$history;
	for my $rule (rules()) {
		my @findings = findings($history, $rule);
		is(scalar @findings, 0, $rule) or diag join "\n", splice @findings, 0, FINDINGS_SHOWN;
		ok(scalar findings(spoiled($history, $rule), $rule), '... and the checker refuses a spoiled history');
	}
	return;
}

sub round
{
	my ($name, $sharded) = @_;
	my $site = Kvd::Histories::Faults->start(sharded => $sharded);
	my $clients = Kvd::Histories::Clients->start($name, cluster => $site->cluster, ports => [ $site->ports ],
		sharded => $sharded);
	$clients->wait_progress;
	my @survived;
	for my $fault ($site->faults) {
		note sprintf '%.3f %s', Kvd::Test::now(), $fault;
		push @survived, $site->inflict_and_recover($fault, $clients);
	}
	check({ %{ $clients->finish }, survived => \@survived });
	$site->stop;
	return if !Test::More->builder->is_passing;
	File::Path::remove_tree(map { $_->dir } $site->nodes);
	unlink glob test_dir() . "/$name.*";
	return;
}

# The same readers have to notice it if followers do not ask their leader.
sub control
{
	my $site = Kvd::Histories::Faults->start(settings => { stale_reads => 'all' });
	my $clients = Kvd::Histories::Clients->start('control', cluster => $site->cluster, ports => [ $site->ports ],
		only => 'riser');
	ok(poll_until(sub {
		$site->inflict('a follower is cut off from the log', $clients);
		return scalar findings($clients->history_so_far, 'no node serves a stale read');
	}, 120, 'a stale read'), 'without the confirmation, the history has stale reads');
	$clients->end;
	return $site->end;
}

control();
my $until = time + ($ENV{KVD_SOAK} ? $ENV{KVD_SOAK_SECONDS} // 7200 : 0);
do {
	round('plain', 0);
	round('sharded', 1) if Test::More->builder->is_passing;
} while (time < $until && Test::More->builder->is_passing);
done_testing;
