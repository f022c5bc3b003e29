#!/usr/bin/perl
#
# default_version.t - the crossing test with the answers of Redis 7.4, which are the default.
#
# Why so: crossing.t runs with redis_version = 7.0, so that the Redis of most machines can judge it. The setting changes
# only Redis commands, so fewer steps are enough here. They prefer the commands that Redis 7.0 lacks.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Crossing::Findings;
use Kvd::Crossing::Plan;
use Kvd::Crossing::World;

use constant STEPS => 250;

my @NEWER = qw(delex delifeq msetex hgetdel hgetex hsetex hexpire hexpireat hpexpire hpexpireat hpersist httl hpttl
	hexpiretime hpexpiretime increx xackdel xdelex);

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
$SIG{PIPE} = 'IGNORE';
my $seed = seed();
my $steps = $ENV{KVD_STEP} // $ENV{KVD_STEPS} // ($ENV{KVD_SOAK} ? 50_000 : STEPS);

my $world = Kvd::Crossing::World->start('redis74');
note 'redis-server 7.4 is not installed: no answers are compared with it' if !$world->{redis};
my @protocols = grep { $_->{family} eq 'Redis' } @{ $world->{protocols} };
$_->{favourites} = \@NEWER for @protocols;
my $plan = Kvd::Crossing::Plan->new($seed, @protocols);
my $findings = Kvd::Crossing::Findings->new($seed);

my %drawn;
for (1 .. $steps) {
	my $step = $plan->next_step;
	next if $ENV{KVD_STEP} ? $step->{number} != $ENV{KVD_STEP} : $step->{check} ne 'Answers';
	$drawn{ $_->{text} =~ /\ASET .* IFEQ /s ? 'set ifeq' : $_->{name} }++ for @{ $step->{requests} };
	$findings->add($step, $_) for $world->run($step);
}
my @kinds = $findings->summary;
is(scalar @kinds, 0, "$steps steps break no rule") or diag join "\n", @kinds;
is(join(' ', grep { !$drawn{$_} } @NEWER, 'set ifeq'), '', 'each newer command was drawn')
	if !$ENV{KVD_STEP} && $steps >= STEPS;
is($_->stop, 0, $_->name . ' stops') for map { $_->nodes } $world->sites;
done_testing;
