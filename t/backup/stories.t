#!/usr/bin/perl
#
# stories.t - whatever happened to shards and their backups, a restore gives a state that clients could have seen.
#
# Why so: each tool and each change of shards works alone. Faults hide in their combinations, which nobody lists. So
# random stories combine them, and a model of the acknowledged writes judges every restore. A refusal is right, too, if
# its advice works and no successful command has promised more.
#
# KVD_SEED=N KVD_STORIES=1 repeats the story N. KVD_SOAK=1 tells new stories for KVD_SOAK_SECONDS (two hours).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Story::Restore;
use Kvd::Story::Steps;
use Kvd::Story::World;

use constant { CHAPTERS => 2, STEPS => 6, STORIES => 1, SOAK_SECONDS => 7200 };

$ENV{TZ} = 'UTC';
my $first = seed();
my $stories = $ENV{KVD_STORIES} || ($ENV{KVD_SOAK} ? 9**9 : STORIES);
my $until = $ENV{KVD_SOAK} ? time + ($ENV{KVD_SOAK_SECONDS} || SOAK_SECONDS) : 9**99;
# KVD_BIN may name an older release, to show what the stories find there.
my $knows_addresses =
	run_command(kvd_bin('kvd'), '-D', test_dir() . '/probe', '-c', 'shard_addresses=', '--init-only')->{code} == 0;

# Each step has a seed of its own, so that an outcome which depends on timing does not change the steps after it.
sub tell_story
{
	my ($world) = @_;
	my @seeds = map { int rand 2**31 } 1 .. CHAPTERS * (STEPS + 1);
	$world->begin;
	for my $chapter (1 .. CHAPTERS) {
		for (1 .. STEPS) {
			srand shift @seeds;
			Kvd::Story::Steps::take($world);
		}
		srand shift @seeds;
		my @tools = map { Kvd::Story::World::pick(qw(kvd kvd kvctl)) } 1, 2;
		my $kind = Kvd::Story::World::pick(qw(time time backup));
		Kvd::Story::Restore::check($world, 'newest', $tools[0]);
		Kvd::Story::Restore::check($world, $kind, $tools[1]);
	}
	Kvd::Story::Restore::verify($world);
	return !$world->faults;
}

for (my $seed = $first; $seed < $first + $stories && time < $until; $seed++) {
	srand $seed;
	my $world = Kvd::Story::World->new($seed);
	$world->{knows_addresses} = $knows_addresses;
	my $good = eval { tell_story($world) };
	my $why = join '; ', $world->faults, $@ || ();
	$world->end(!$good);
	ok($good, "story $seed");
	diag join "\n", $world->lines, "story $seed fails: $why" if !$good;
	last if !$good && $ENV{KVD_SOAK}; # the directories of failed stories are kept
}
done_testing();
