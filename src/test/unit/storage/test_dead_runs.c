/*
 * test_dead_runs.c - scans skip the runs of dead keys that earlier scans have found. The tests count the keys that a
 * scan steps over, and compare its entries with those of a scan that skips nothing.
 */
#include "queue_test.h"

#include "ipc/scaled_bound.h"
#include "storage/level.h"
#include "storage/shard.h"

#define FEW_STEPS 40 /* twice the steps before a scan looks for a run, and a few new deletions */

static void
child_queue(void)
{
	const uint32_t deleted = 1000000;

	start_engine();
	config.snapshot_retention = 60000;
	write_keys(OP_PUT, 0, deleted + 1000, 0);
	write_keys(OP_DELETE, 0, deleted, 0);
	CHECK(steps_to(deleted, false) >= deleted);
	CHECK(steps_to(deleted, false) <= 8 * FEW_STEPS); /* joins the runs of the first scan's pages */
	for (uint32_t head = deleted; head < deleted + 300; head++) {
		CHECK(steps_to(head, false) <= FEW_STEPS);
		write_keys(OP_DELETE, head, head + 1, 0);
		write_keys(OP_PUT, head + 1000, head + 1001, 0);
	}
	/* A key that jumps the queue is found, and the run is still known once it has gone. */
	write_keys(OP_PUT, 5000, 5001, 0);
	CHECK(steps_to(5000, false) <= FEW_STEPS);
	write_keys(OP_DELETE, 5000, 5001, 0);
	CHECK(steps_to(deleted + 300, false) <= 2 * FEW_STEPS);
}

static void
child_stack(void)
{
	start_engine();
	write_keys(OP_PUT, 0, 20000, 0);
	write_keys(OP_DELETE, 1000, 20000, 0);
	CHECK(steps_to(999, true) >= 18000);
	for (uint32_t top = 999; top > 900; top--) {
		CHECK(steps_to(top, true) <= FEW_STEPS);
		write_keys(OP_DELETE, top, top + 1, 0);
	}
}

static void
child_long_log(void)
{
	start_engine();
	scaled_bound_shift = 12; /* LOG_BYTES_MAX is 4 kB */
	write_keys(OP_PUT, 0, 11000, 0);
	write_keys(OP_DELETE, 0, 10000, 0);
	(void) steps_to(10000, false);
	write_keys(OP_PUT, 11000, 12000, 0);
	write_keys(OP_PUT, 5000, 5001, 0);
	CHECK(steps_to(5000, false) >= 4000);
	CHECK(steps_to(5000, false) <= FEW_STEPS);
}

/* Two consumers: one records the run just after the other has taken its snapshot. */
static void
child_older_snapshot(void)
{
	uint64_t before;
	Lsn at;

	start_engine();
	write_keys(OP_PUT, 0, 20000, 0);
	write_keys(OP_DELETE, 0, 10000, 0);
	at = kvstore_applied();
	write_keys(OP_DELETE, 10000, 10010, 0);
	(void) steps_to(10010, false);
	before = figure("scan.dead_keys");
	CHECK(first_key(at, false) == 10000);
	CHECK(figure("scan.dead_keys") - before <= FEW_STEPS);
}

/* A step of a move deletes the range that has left, and its record does not name the keys. */
static void
child_dropped_range(void)
{
	static const StepKind steps[] = { STEP_OUT, STEP_FREEZE, STEP_GONE, STEP_DROP };
	static Ownership table;
	MoveStep s = {
		.other = 2, .move = 7, .attempt = 1, .start = { 3, { 0, 0, 40 } }, .end = { 3, { 0, 0, 41 } }
	};
	uint64_t position;
	Lsn at;

	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	ownership_init(&table, 1, PLACEMENT_ORDERED, true);
	MUST(kvstore_shard_found(wal_generation(), &table, 60000));
	write_keys(OP_PUT, 0, 20000, 0);
	write_keys(OP_DELETE, 0, 40 * 256, 0);
	at = kvstore_applied();
	for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
		s.kind = steps[i];
		MUST(kvstore_shard_step(wal_generation(), &s, 60000, &position));
		if (s.kind == STEP_FREEZE)
			s.position = position;
	}
	write_keys(OP_DELETE, 41 * 256, 41 * 256 + 1, 0);
	(void) steps_to(41 * 256 + 1, false);
	CHECK(first_key(at, false) == 40 * 256);
}

/* ---- random histories */

#define KEYS 3000
#define SNAPSHOTS 8

static void
change_something(Prng *rng)
{
	uint32_t at = (uint32_t) prng_below(rng, KEYS), end = at + 1 + (uint32_t) prng_below(rng, 300);
	uint8_t from[5], to[5];
	uint64_t what = prng_below(rng, 100);

	if (what < 45) {
		write_keys(OP_PUT, at, at + 1, prng_below(rng, 2) * 5000);
	} else if (what < 65) {
		write_keys(OP_DELETE, at, at + 1, 0);
	} else if (what < 80) {
		write_keys(OP_DELETE, at, end, 0);
	} else if (what < 86) {
		write_keys(OP_PUT, at, end, 1 + prng_below(rng, 5000));
	} else if (what < 90) {
		write_op(&(Op){ .kind = OP_DELETE_RANGE, .key = number_key(at, from), .value = number_key(end, to) });
	} else if (what < 99) {
		MUST(kvstore_advance_time(kvstore_applied_time() + 2000));
	} else {
		ask_for_flush();
		run_compactor();
	}
}

static void
child_random(void)
{
	Snapshot past[SNAPSHOTS] = { 0 }, s;
	Prng rng;

	prng_seed(&rng, 28);
	start_engine();
	dead_run_look = 2;
	dead_run_min = 4;
	for (int round = 0; round < 3000; round++) {
		const Snapshot *old = &past[prng_below(&rng, SNAPSHOTS)];

		change_something(&rng);
		kvstore_begin_read(&s, 0);
		past[round % SNAPSHOTS] = s;
		compare_scans(&s, KEYS, &rng);
		kvstore_end_read();
		/* A client may name a position within a record. */
		MUST(kvstore_begin_read_at(
			&s, 0, prng_below(&rng, 8) != 0 && old->at != 0 ? old->at : s.at - prng_below(&rng, 17)));
		if (s.at == old->at)
			s.log_time = old->log_time;
		compare_scans(&s, KEYS, &rng);
		kvstore_end_read();
	}
	CHECK(figure("scan.skips") > 3000);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		IN_CHILD("the head of a queue costs a few steps after a million deletions", child_queue),
		IN_CHILD("so does the top of a stack", child_stack),
		IN_CHILD("after too much log, a scan steps over the run once", child_long_log),
		IN_CHILD("an older snapshot uses a newer run", child_older_snapshot),
		IN_CHILD("but not across a range that a move has dropped", child_dropped_range),
		IN_CHILD("skipping changes no result", child_random),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
