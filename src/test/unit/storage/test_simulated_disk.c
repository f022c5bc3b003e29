/*
 * test_simulated_disk.c - tries space_plan() with seeded writers, deletions, backups, copies and absent members.
 * A run is a function of its seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../lib/seed.h"
#include "common/prng.h"
#include "simulated_disk.h"

#define RUNS 200
#define SECONDS(n) ((n) * 1000 / STEP_MS)

static uint64_t seed;
static Prng rng;

#define EXPECT(condition, d)                                                                                 \
	do {                                                                                                     \
		if (!(condition))                                                                                    \
			fail_msg("seed %llu, at %llu ms: %s", (unsigned long long) seed,                                 \
					 (unsigned long long) (d)->now_ms, #condition);                                          \
	} while (false)

static uint64_t
between(uint64_t least, uint64_t most)
{
	return least + prng_below(&rng, most - least + 1);
}

/* Returns a leader whose data is three quarters of what production.md allows, under steady overwrites. */
static SimDisk
new_disk(void)
{
	SimDisk d = { .now_ms = 1000,
				  .size = between(4096, 16384) * MEGA,
				  .leads = true,
				  .disk_speed = between(100, 400) * MEGA,
				  .absent = CLAIM_NO_LOG,
				  .follower = CLAIM_NO_LOG,
				  .archive = CLAIM_NO_LOG };

	d.live = (d.size - 2048 * MEGA) / 4 * 3;
	d.wanted_rate = between(5, 80) * MEGA;
	return d;
}

/* Returns the bytes that the claims which can give way still keep. */
static uint64_t
bytes_of_lower_claims(const SimDisk *d)
{
	return d->flushed - d->first + d->copy.pinned + d->backup.pinned;
}

static void
step(SimDisk *d)
{
	bool was_full = d->plan.level == SPACE_FULL;

	sim_step(d);
	/* A start has to write the memtables to tables, and needs a new log file. */
	EXPECT(sim_free(d) + (int64_t) d->flush_out >= (int64_t) (d->written - d->flushed + SEGMENT), d);
	/* What remains then is the newest history, which is cut a moment later, and parts of log files. */
	if (!was_full && d->plan.level == SPACE_FULL)
		EXPECT(bytes_of_lower_claims(d) <= 4 * SEGMENT, d);
}

static void
run_for(SimDisk *d, int steps)
{
	while (steps-- > 0)
		step(d);
}

static void
toggle(Lsn *claim, const SimDisk *d)
{
	*claim = *claim == CLAIM_NO_LOG ? d->written : CLAIM_NO_LOG;
}

static void
cause_event(SimDisk *d)
{
	switch (prng_below(&rng, 10)) {
	case 0:
		d->wanted_rate = between(0, 80) * MEGA;
		break;
	case 1:
		d->new_percent = between(0, 100);
		break;
	case 2:
		sim_delete(d, d->live / between(20, 200));
		break;
	case 3:
		toggle(&d->absent, d);
		break;
	case 4:
		toggle(&d->follower, d);
		break;
	case 5:
		toggle(&d->archive, d);
		break;
	case 6:
		if (d->copy.missing == 0 && !sim_gives_way(d, CLAIM_JOINER))
			sim_begin_transfer(d, &d->copy, between(0, 200) * MEGA);
		break;
	case 7:
		if (d->backup.missing == 0)
			sim_begin_transfer(d, &d->backup, between(0, 200) * MEGA);
		break;
	case 8:
		/* The node restarts, and forgets its plan. */
		d->plan =
			(SpacePlan){ .level =
							 d->plan.level == SPACE_FULL && d->plan.room[ROOM_WRITES] < 0 ? SPACE_FULL : 0 };
		break;
	default:
		break;
	}
}

/* Runs `story` for each seed. */
static void
for_each_seed(void (*story)(SimDisk *d))
{
	uint64_t first = seed_or(1140001);

	for (seed = first; seed < first + RUNS; seed++) {
		SimDisk d;

		prng_seed(&rng, seed);
		d = new_disk();
		run_for(&d, SECONDS(60));
		story(&d);
	}
}

static int runs_with_refusals;

static void
anything_happens(SimDisk *d)
{
	for (int i = 0; i < 100; i++) {
		cause_event(d);
		run_for(d, SECONDS((int) between(1, 15)));
	}
	runs_with_refusals += d->refusals > 0;
	d->new_percent = 0;
	d->wanted_rate = MEGA;
	sim_delete(d, d->live / 2);
	run_for(d, SECONDS(120));
	EXPECT(d->plan.level < SPACE_FULL, d);
}

static void
no_write_is_refused_while_a_lower_claim_remains(void **state)
{
	(void) state;
	for_each_seed(anything_happens);
	print_message("%d runs have filled the disk\n", runs_with_refusals);
	assert_true(seed_is_given() || runs_with_refusals > 0);
}

static void
finishes(SimDisk *d, SimTransfer *t, uint64_t seconds)
{
	sim_begin_transfer(d, t, (d->live + d->dead) / seconds);
	while (t->missing > 0)
		step(d);
	EXPECT(t->finished == 1 && d->refusals == 0, d);
}

static void
a_backup_finishes(SimDisk *d)
{
	finishes(d, &d->backup, between(60, 1800));
}

static void
a_copy_finishes(SimDisk *d)
{
	finishes(d, &d->copy, between(60, 300));
}

static void
each_backup_ends_under_heavy_writes(void **state)
{
	(void) state;
	for_each_seed(a_backup_finishes);
}

static void
one_copy_is_enough_under_heavy_writes(void **state)
{
	(void) state;
	for_each_seed(a_copy_finishes);
}

/* The member tries again and again, for as long as no other copy may slow the writers. */
static void
a_crawling_copy_gives_way(SimDisk *d)
{
	int held_steps = 0;

	for (int i = 0; i < SECONDS(500); i++) {
		if (d->copy.missing == 0 && !sim_gives_way(d, CLAIM_JOINER))
			sim_begin_transfer(d, &d->copy, 100000);
		step(d);
		held_steps +=
			d->plan.set_aside > 0 && d->plan.write_rate != 0 && d->plan.write_rate < 2 * SPACE_RATE_MIN;
	}
	EXPECT(held_steps < SECONDS(30) && d->refusals == 0, d);
}

static void
a_slow_link_does_not_hold_the_writers(void **state)
{
	(void) state;
	for_each_seed(a_crawling_copy_gives_way);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_write_is_refused_while_a_lower_claim_remains),
		cmocka_unit_test(each_backup_ends_under_heavy_writes),
		cmocka_unit_test(one_copy_is_enough_under_heavy_writes),
		cmocka_unit_test(a_slow_link_does_not_hold_the_writers),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
