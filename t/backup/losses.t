#!/usr/bin/perl
#
# losses.t - whichever shards are lost, and however they come back, the recovery loses nothing more than the loss did.
#
# Why so: each way back works alone. Faults hide in the order of starts, and in what happened just before the loss. So
# random stories draw both, and a model says which keys, users, limits and rules have to be there afterwards.
#
# KVD_SEED=N KVD_STORIES=1 repeats the story N. KVD_SOAK=1 tells new stories for KVD_SOAK_SECONDS (two hours).
# A story whose seed ends in 0 has three voters in each shard, TLS and logins. KVD_BIN may name an older release.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Tls;
use Kvd::Story::Disaster;
use Kvd::Story::Routine;
use Kvd::Story::Set;

use constant { CHAPTERS => 2, STEPS => 7, STORIES => 3, SOAK_SECONDS => 7200, PRODUCTION_EVERY => 10 };

my $first = seed();
my $stories = $ENV{KVD_STORIES} || ($ENV{KVD_SOAK} ? 9**9 : STORIES);
my $until = $ENV{KVD_SOAK} ? time + ($ENV{KVD_SOAK_SECONDS} || SOAK_SECONDS) : 9**99;

# Each step has a seed of its own, so that an outcome which depends on timing does not change the steps after it.
sub tell_story
{
	my ($set) = @_;
	my @seeds = map { int rand 2**31 } 1 .. CHAPTERS * (STEPS + 1);
	Kvd::Story::Routine::begin($set);
	for my $chapter (1 .. CHAPTERS) {
		last if $set->shards < 2;
		for (1 .. STEPS) {
			srand shift @seeds;
			Kvd::Story::Routine::take($set);
		}
		srand shift @seeds;
		Kvd::Story::Disaster::strike($set);
	}
	return 1;
}

for (my $seed = $first; $seed < $first + $stories && time < $until; $seed++) {
	srand $seed;
	my $set = Kvd::Story::Set->new($seed, $seed % PRODUCTION_EVERY == 0 && $^O eq 'linux' && !tls_missing());
	my $good = eval { tell_story($set) };
	my $why = $@;
	$set->end(!$good);
	ok($good, "story $seed");
	diag join "\n", $set->lines, "story $seed fails: $why" if !$good;
	note join "\n", $set->lines if $good;
	last if !$good && $ENV{KVD_SOAK}; # the directories of failed stories are kept
}
done_testing();
