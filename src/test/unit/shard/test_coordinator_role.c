/*
 * test_coordinator_role.c - the home's role goes from shard to shard in random schedules.
 *
 * Each shard has a map in its log. Its mapper tells the home, or whoever its map names, and takes over newer maps.
 * Requests and answers come late; mappers are killed. There is never more than one home, each change that was
 * acknowledged is in the map in the end, and all hear of it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "../../lib/seed.h"
#include "common/prng.h"
#include "shard/coordinator.h"

#define SHARDS 4
#define RUNS 300
#define ITERATIONS 400

static Prng prng;
static Coordinator map[SHARDS + 1];    /* by id: as its log has it */
static Coordinator answer[SHARDS + 1]; /* on its way there; version 0: none */
static uint64_t asked[SHARDS + 1];     /* version of the map that it had when it asked */
static uint64_t changes;

static uint16_t
any(void)
{
	return (uint16_t) (1 + prng_below(&prng, SHARDS));
}

static void
copy(Coordinator *to, const Coordinator *from)
{
	Buf bytes = { 0 };

	assert_int_equal(coordinator_encode(from, &bytes), ST_OK);
	assert_int_equal(coordinator_decode(to, slice_buf(&bytes)), ST_OK);
	buf_free(&bytes);
}

static bool
is_coordinator(uint16_t id)
{
	return coordinator_id(&map[id].map) == id;
}

static void
begin(void)
{
	changes = 0;
	assert_int_equal(coordinator_begin(&map[1], slice_str("s1"), slice_str("h:1"), PLACEMENT_HASHED), ST_OK);
	for (uint16_t i = 2; i <= SHARDS; i++) {
		Cut start = { 1, { (uint8_t) i } }, end = { 1, { (uint8_t) (i + 1) } };
		char name[8], address[8];
		bool changed;
		uint16_t id;

		(void) snprintf(name, sizeof name, "s%u", i);
		(void) snprintf(address, sizeof address, "h:%u", i);
		assert_int_equal(
			coordinator_add(&map[1], slice_str(name), slice_str(address), COORDINATOR_WEIGHT, &id), ST_OK);
		coordinator_shards(&map[1])[i - 1].founded = true;
		assert_int_equal(coordinator_has(&map[1], id, &start, &end, i, &changed),
						 ST_OK); /* none leaves the map */
	}
	map[1].map.version = 1;
	for (uint16_t i = 2; i <= SHARDS; i++)
		copy(&map[i], &map[1]);
}

/* Somebody asks this shard to change the map; only the home does. `last_move` counts what was acknowledged. */
static void
ask_for_change(uint16_t id)
{
	const ShardInfo *coordinator = shard_map_shard(&map[id].map, id);
	bool left;

	if (!is_coordinator(id))
		return;
	if (prng_below(&prng, 3) == 0) {
		size_t n;

		(void) shard_map_shards(&map[id].map, &n);
		for (size_t i = 0; i < n; i++)
			coordinator_shards(&map[id])[i].weight = COORDINATOR_WEIGHT;
		assert_int_equal(coordinator_remove(&map[id], coordinator->name, &left), ST_OK);
		assert_int_not_equal(coordinator_id(&map[id].map), id);
	}
	map[id].last_move = ++changes;
	map[id].map.version++;
}

/* Its mapper asks whom its map names, or another one if that is not reached. */
static void
ask(uint16_t id)
{
	uint16_t to = prng_below(&prng, 4) == 0 ? any() : coordinator_id(&map[id].map);

	asked[id] = map[id].map.version;
	coordinator_free(&answer[id]);
	if (to != id && map[to].map.version > map[id].map.version)
		copy(&answer[id], &map[to]);
}

/* The answer is stored only if the log has no newer map since the question. */
static void
hear(uint16_t id)
{
	if (answer[id].map.version != 0 && map[id].map.version == asked[id])
		copy(&map[id], &answer[id]);
	coordinator_free(&answer[id]);
}

static void
check(void)
{
	int coordinators = 0;

	for (uint16_t i = 1; i <= SHARDS; i++)
		coordinators += is_coordinator(i);
	assert_in_range(coordinators, 0, 1);
}

static void
there_is_one_coordinator_at_most(void **state)
{
	(void) state;
	for (int run = 0; run < RUNS; run++) {
		uint16_t coordinator;

		begin();
		for (int iteration = 0; iteration < ITERATIONS; iteration++) {
			uint16_t id = any();

			switch (prng_below(&prng, 8)) {
			case 0:
				ask_for_change(id);
				break;
			case 1:
				coordinator_free(&answer[id]); /* its mapper was killed, or the answer is lost */
				break;
			case 2:
			case 3:
			case 4:
				ask(id);
				break;
			default:
				hear(id);
				break;
			}
			check();
		}
		for (int i = 0; i < 4 * SHARDS * SHARDS; i++) { /* now all is well */
			uint16_t id = (uint16_t) (1 + i % SHARDS);

			ask(id);
			hear(id);
		}
		coordinator = coordinator_id(&map[1].map);
		assert_true(is_coordinator(coordinator));
		for (uint16_t i = 1; i <= SHARDS; i++) {
			assert_int_equal(map[i].last_move, changes);
			assert_int_equal(coordinator_id(&map[i].map), coordinator);
			coordinator_free(&map[i]);
			coordinator_free(&answer[i]);
		}
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(there_is_one_coordinator_at_most) };

	prng_seed(&prng, seed_or(1));
	return cmocka_run_group_tests(tests, NULL, NULL);
}
