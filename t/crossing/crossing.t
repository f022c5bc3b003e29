#!/usr/bin/perl
#
# crossing.t - every command keeps its promises in every combination of protocol, way, identity and wrapping.
#
# Why so: each of these has suites of its own, but faults lie where they meet, and there are too many combinations to
# write them down. So the steps are drawn, and general rules judge them. doc/dev/testing.md describes both.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(max);
use Kvd::Paths;
use Kvd::Test;
use Kvd::Crossing::Findings;
use Kvd::Crossing::Plan;
use Kvd::Crossing::World;

use constant STEPS => 650;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
$SIG{PIPE} = 'IGNORE';
my $seed = seed();
my %chosen = map { $_ => 1 } split /,/, $ENV{KVD_STEP} // '';
my $steps = max(keys %chosen) // $ENV{KVD_STEPS} // ($ENV{KVD_SOAK} ? 150_000 : STEPS);

my $world = Kvd::Crossing::World->start('redis7');
note 'redis-server 7.0 is not installed: no answers are compared with it' if !$world->{redis};
note 'TLS is not available: all steps run without it' if !$world->{sites}{single}{has_tls};
my $plan = Kvd::Crossing::Plan->new($seed, @{ $world->{protocols} });
my $findings = Kvd::Crossing::Findings->new($seed);

for (1 .. $steps) {
	my $step = $plan->next_step;
	next if %chosen && !$chosen{ $step->{number} };
	$findings->add($step, $_) for $world->run($step);
}
my @kinds = $findings->summary;
is(scalar @kinds, 0, "$steps steps break no rule") or diag join "\n", @kinds;
Kvd::Paths::was_taken($_->{path}, $_->{taken} // $_->shortcuts, $_->nodes > 1 ? () : 'forced.refuse')
	for grep { $_->{path} && !$ENV{KVD_STEP} && $steps >= STEPS } $world->sites;
is($_->stop, 0, $_->name . ' stops') for map { $_->nodes } $world->sites;
done_testing;
