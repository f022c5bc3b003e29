/*
 * test_extracts.c - after a mass deletion, scans of an idle node read extracts in place of the tables. The clock is the
 * test's, and the tests count keys, blocks and files.
 */
#include "idle_test.h"

#include <glob.h>

#define KEYS 30000
/* One of so many keys stays. The dead keys between two of them are too few for a run (dead_runs.c). */
#define SPACING 50
#define LIVE (KEYS / SPACING)
#define RETENTION_S 600
#define MINUTE_S 60

static void
start(void)
{
	start_engine();
	shortcut_hook.off[SHORTCUT_EXTRACT] = false;
	config.snapshot_retention = RETENTION_S * INT64_C(1000);
}

/* Deletes most keys of [from, to), or gives them a TTL. */
static void
thin_out(uint32_t from, uint32_t to, uint64_t ttl_ms)
{
	for (uint32_t key = from; key < to; key += SPACING)
		write_keys(ttl_ms != 0 ? OP_PUT : OP_DELETE, key + 1, key + SPACING, ttl_ms);
}

typedef struct Cost {
	uint64_t keys, dead_keys, blocks;
} Cost;

static uint64_t
blocks_read(void)
{
	return figure("cache.hits") + figure("cache.misses");
}

/* Scans all keys as a client does. `at` is the snapshot, or 0 for the present. */
static Cost
scan_all(Lsn at, bool reverse)
{
	Cost cost = { .dead_keys = figure("scan.dead_keys"), .blocks = blocks_read() };
	uint8_t start[5], end[5];
	Snapshot s;
	Scan *scan;
	Entry e;
	Status st;

	MUST(kvstore_begin_read_at(&s, 0, at != 0 ? at : kvstore_applied()));
	MUST(kvstore_scan_open(&s, number_key(0, start), number_key(NO_KEY, end), false, reverse, true, &scan));
	scan_bound(scan, SCAN_KEYS_MAX, UINT32_MAX);
	while ((st = kvstore_scan_next(scan, &e)) == ST_OK)
		cost.keys++;
	CHECK(st == ST_NOT_FOUND);
	kvstore_scan_close(scan);
	kvstore_end_read();
	cost.dead_keys = figure("scan.dead_keys") - cost.dead_keys;
	cost.blocks = blocks_read() - cost.blocks;
	return cost;
}

static void
check_recovered(uint64_t keys)
{
	for (int reverse = 0; reverse < 2; reverse++) {
		Cost cost = scan_all(0, reverse);

		CHECK(cost.keys == keys && cost.dead_keys < SPACING && cost.blocks < 40);
	}
}

static size_t
table_files(void)
{
	glob_t files;
	size_t n;

	CHECK(glob("tables/*", 0, NULL, &files) == 0);
	n = files.gl_pathc;
	globfree(&files);
	return n;
}

static size_t
listed_tables(void)
{
	return superversion_version()->nnumbers - superversion_version()->nextracts;
}

static void
child_deleted(void)
{
	Cost slow;
	Lsn before;

	start();
	write_keys(OP_PUT, 0, KEYS, 0);
	flush();
	before = kvstore_applied();
	thin_out(0, KEYS, 0);
	slow = scan_all(0, false);
	CHECK(slow.dead_keys == KEYS - LIVE && slow.blocks > 150);
	pass_seconds(MINUTE_S);
	check_recovered(LIVE);
	CHECK(scan_all(before, false).keys == KEYS && figure("compaction.count") == 0);
	/* The extract is written once, and goes when the dead keys do. */
	pass_seconds(RETENTION_S / 2);
	CHECK(figure("scan.extract_written") == figure("scan.extract_bytes"));
	CHECK(figure("scan.extract_bytes") < figure("flush.bytes") / 20);
	pass_seconds(RETENTION_S);
	CHECK(stored().entries == LIVE && figure("scan.extract_bytes") == 0 && table_files() == listed_tables());
	check_recovered(LIVE);
}

static void
child_in_memory(void)
{
	start();
	write_keys(OP_PUT, 0, KEYS, 0);
	thin_out(0, KEYS, 0);
	pass_seconds(MINUTE_S);
	check_recovered(LIVE);
}

static void
child_expired(void)
{
	start();
	write_keys(OP_PUT, 0, KEYS, 0);
	thin_out(0, KEYS, 300000);
	pass_seconds(MINUTE_S);
	CHECK(figure("scan.extract_written") == 0);
	pass_seconds(5 * MINUTE_S);
	CHECK(figure("compaction.count") == 0);
	check_recovered(LIVE);
}

static void
child_twice(void)
{
	start();
	write_keys(OP_PUT, 0, KEYS, 0);
	thin_out(0, KEYS, 0);
	pass_seconds(MINUTE_S);
	write_keys(OP_PUT, KEYS / 4, 3 * KEYS / 4, 0);
	thin_out(KEYS / 4, 3 * KEYS / 4, 0);
	pass_seconds(MINUTE_S);
	check_recovered(LIVE);
}

static void
child_restart(void)
{
	run_child(child_in_memory);
	start();
	CHECK(figure("scan.extract_bytes") == 0 && table_files() == listed_tables());
	pass_seconds(MINUTE_S);
	check_recovered(LIVE);
}

static void
child_full_disk(void)
{
	child_in_memory();
	config.disk_reserve = INT64_C(1) << 60;
	pass_seconds(5);
	CHECK(figure("scan.extract_bytes") == 0 && table_files() == listed_tables() &&
		  figure("compaction.count") == figure("space.reclaims"));
	CHECK(scan_all(0, false).keys == LIVE);
}

static void
child_few_deleted(void)
{
	start();
	write_keys(OP_PUT, 0, 2 * KEYS, 0);
	for (uint32_t key = 0; key < 2 * KEYS; key += 100)
		write_keys(OP_DELETE, key, key + 30, 0);
	pass_seconds(MINUTE_S);
	CHECK(figure("scan.extract_written") == 0);
}

static void
child_queue(void)
{
	const uint32_t each_second = 200;

	start();
	for (uint32_t head = 0; head < KEYS; head += each_second) {
		write_keys(OP_PUT, head, head + each_second, 0);
		write_keys(OP_DELETE, head, head + each_second, 0);
		pass_seconds(1);
	}
	CHECK(figure("scan.extract_written") == 0 && figure("flush.count") == 0);
}

/* ---- random histories */

static void
change_something(Prng *rng)
{
	static const uint8_t large_value[8192] = { 1 };
	uint32_t at = (uint32_t) prng_below(rng, KEYS), end = at + 1 + (uint32_t) prng_below(rng, 300);
	uint64_t what = prng_below(rng, 100);
	uint8_t from[5], to[5];

	/* Half of the changes meet a key that is in an extract. */
	at -= prng_below(rng, 2) ? at % SPACING : 0;
	if (what < 25)
		write_keys(OP_PUT, at, at + 1, prng_below(rng, 2) * 50000);
	else if (what < 45)
		write_values(OP_PUT, at, at + 1, 0, slice_of(large_value, sizeof large_value - what));
	else if (what < 55)
		write_values(OP_TOUCH, at, at + 1, 50000, slice_of(NULL, 0));
	else if (what < 85)
		write_keys(OP_DELETE, at, at + 1, 0);
	else if (what < 96)
		write_op(&(Op){ .kind = OP_DELETE_RANGE, .key = number_key(at, from), .value = number_key(end, to) });
	else
		flush();
}

static void
compare_at(const Snapshot *old, Prng *rng)
{
	Snapshot s;

	MUST(kvstore_begin_read_at(&s, 0, old->at));
	s.log_time = old->log_time;
	compare_scans(&s, KEYS, rng);
	kvstore_end_read();
}

/* Three ranges are thinned out, so that scans cross the borders of several extracts. */
static void
child_random(void)
{
	uint32_t most_extracts = 0;
	Snapshot old = { 0 }, s;
	Prng rng;

	prng_seed(&rng, 115);
	start();
	for (int round = 0; round < 6; round++) {
		write_keys(OP_PUT, 0, KEYS, 0);
		flush();
		for (uint32_t from = 0; from < KEYS; from += KEYS / 3) {
			thin_out(from + 1000 * (uint32_t) prng_below(&rng, 2), from + 6000, round % 2 * 5000);
			flush();
		}
		for (int i = 0; i < 40; i++) {
			change_something(&rng);
			kvstore_begin_read(&s, 0);
			kvstore_end_read();
			old = i % 10 == 0 ? s : old;
			if (i % 10 == 1)
				pass_seconds(MINUTE_S / 2);
			compare_at(&s, &rng);
			compare_at(&old, &rng);
			if (superversion_version()->nextracts > most_extracts)
				most_extracts = superversion_version()->nextracts;
		}
		pass_seconds(2 * RETENTION_S);
	}
	CHECK(most_extracts >= 3 && table_files() == superversion_version()->nnumbers);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		IN_CHILD("scans recover from a mass deletion, while older snapshots keep their keys", child_deleted),
		IN_CHILD("also if all keys are in the memtable", child_in_memory),
		IN_CHILD("also if the keys have expired", child_expired),
		IN_CHILD("also after a second deletion in the same range", child_twice),
		IN_CHILD("a start removes the extracts, and they are made again", child_restart),
		IN_CHILD("a full disk does without them", child_full_disk),
		IN_CHILD("a range in which most keys live gets no extract", child_few_deleted),
		IN_CHILD("a queue writes nothing more", child_queue),
		IN_CHILD("extracts change no result", child_random),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
