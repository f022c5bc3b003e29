/* test_shard.c - the table of this shard's ranges as replicated state: founding, steps, snapshots, starts. */
#include "engine_test.h"
#include "storage/level.h"
#include "storage/access.h"
#include "storage/shard.h"

static Ownership table;

/* Slots [from, to) are here, the rest is shard 2's. */
static void
slots_here(uint32_t from, uint32_t to)
{
	Cut start = shard_cut_of_slot(from), end = shard_cut_of_slot(to), none = { 0 };

	ownership_init(&table, 1, PLACEMENT_HASHED, false);
	CHECK(ownership_assign(&table, &none, &none, false, 2));
	CHECK(ownership_assign(&table, &start, &end, true, 0));
}

static Status
found(void)
{
	kvstore_set_level(LEVEL_NEWEST);
	return kvstore_shard_found(wal_generation(), &table, 1000);
}

static RangeState
state_of_slot(const Ownership *o, uint16_t slot)
{
	uint8_t prefix[2] = { (uint8_t) (slot >> 8), (uint8_t) slot };

	return o->range[ownership_find(o, slice_of(prefix, 2), slice_of(NULL, 0))].state;
}

static void
put(const char *key, size_t len)
{
	Op op = { .kind = OP_PUT, .key = slice_of(key, len), .value = slice_of("v", 1) };

	write_op(&op);
}

static void
whoever_is_alone_has_no_table(void)
{
	uint64_t number;

	start_engine();
	CHECK(shard_number() == 0 && !shard_is_hashed());
	CHECK(shard_table(&number) == NULL);
}

static void
a_founding_counts_once(void)
{
	uint64_t number;

	start_engine();
	kvstore_shard_await();
	CHECK(shard_number() == SHARD_AWAITED && shard_table(&number) == NULL);
	slots_here(0, 100);
	MUST(found());
	CHECK(shard_is_hashed() && shard_number() == 1);
	CHECK(state_of_slot(shard_table(&number), 99) == RANGE_OWNED && number == 1);
	CHECK(state_of_slot(shard_table(&number), 100) == RANGE_GONE);
	slots_here(0, 200);
	CHECK(found() == ST_CONDITION_FAILED);
	CHECK(state_of_slot(shard_table(&number), 100) == RANGE_GONE);
	kvstore_shard_await();
	CHECK(shard_number() == 1);
}

static void
keys_without_slots_are_not_hashed(void)
{
	start_engine();
	put("\1a", 2);
	slots_here(0, SHARD_SLOTS);
	CHECK(found() == ST_CONDITION_FAILED && shard_number() == 0);
	write_op(&(Op){ .kind = OP_DELETE, .key = slice_of("\1a", 2) });
	MUST(found());
}

static void
ordered_keys_may_be_there(void)
{
	start_engine();
	put("\1a", 2);
	ownership_init(&table, 1, PLACEMENT_ORDERED, true);
	MUST(found());
	CHECK(!shard_is_hashed() && shard_number() == 1);
}

/* The range of slots [10, 20) leaves this shard for shard 2. */
static void
step(StepKind kind, uint64_t position, uint64_t *at)
{
	MoveStep s = { .kind = kind,
				   .other = 2,
				   .move = 7,
				   .attempt = 1,
				   .position = position,
				   .start = shard_cut_of_slot(10),
				   .end = shard_cut_of_slot(20) };

	MUST(kvstore_shard_step(wal_generation(), &s, 1000, at));
}

static void
a_snapshot_has_the_table_of_then(void)
{
	static const char key[] = { 1, 0, 15, 'k' }, other[] = { 1, 0, 20, 'k' };
	const Ownership *o;
	Snapshot s;
	Entry e;
	uint64_t frozen, at, number;
	Lsn before;

	start_engine();
	slots_here(0, 100);
	MUST(found());
	put(key, sizeof key);
	put(other, sizeof other);
	before = kvstore_applied();
	step(STEP_OUT, 0, &at);
	step(STEP_FREEZE, 0, &frozen);
	CHECK(state_of_slot(shard_table(&number), 15) == RANGE_LEAVING);
	step(STEP_GONE, frozen + 8, &at); /* names no freeze of ours */
	CHECK(state_of_slot(shard_table(&number), 15) == RANGE_LEAVING);
	step(STEP_GONE, frozen, &at);
	CHECK(state_of_slot(shard_table(&number), 15) == RANGE_GONE);
	CHECK(state_of_slot(shard_table(&number), 20) == RANGE_OWNED);
	step(STEP_DROP, 0, &at);

	MUST(kvstore_begin_read_at(&s, 0, before));
	MUST(shard_table_at(&s, &o));
	CHECK(state_of_slot(o, 15) == RANGE_OWNED);
	MUST(kvstore_get(&s, slice_of(key, sizeof key), &e));
	kvstore_end_read();

	kvstore_begin_read(&s, 0);
	MUST(shard_table_at(&s, &o));
	CHECK(state_of_slot(o, 15) == RANGE_GONE);
	CHECK(kvstore_get(&s, slice_of(key, sizeof key), &e) == ST_NOT_FOUND);
	MUST(kvstore_get(&s, slice_of(other, sizeof other), &e));
	kvstore_end_read();
}

static void
what_was_checked_by_an_older_table_stays_out(void)
{
	static const char key[] = { 1, 0, 15, 'k' };
	Op op = { .kind = OP_PUT, .key = slice_of(key, sizeof key), .value = slice_of("v", 1) };
	Buf body = { 0 };
	Submission s;
	uint64_t at, version;

	start_engine();
	slots_here(0, 100);
	MUST(found());
	MUST(op_encode(&body, &op));
	s = (Submission){
		slice_buf(&body), 1, wal_generation(), { access_epoch_word, access_epoch() }, .timeout_ms = 1000
	};
	MUST(kvstore_commit(&s, &version));
	step(STEP_OUT, 0, &at);
	CHECK(kvstore_commit(&s, &version) == ST_WRONG_SHARD);
	buf_free(&body);
}

static void
found_and_flush(void)
{
	uint64_t at;

	start_engine();
	slots_here(0, 100);
	MUST(found());
	ask_for_flush();
	run_compactor();
	step(STEP_OUT, 0, &at); /* is in the log only */
	step(STEP_FREEZE, 0, &at);
}

static void
a_start_has_the_table(void)
{
	uint64_t number;

	open_engine();
	CHECK(shard_number() == 1 && shard_is_hashed());
	CHECK(state_of_slot(shard_table(&number), 15) == RANGE_OWNED);
	MUST(kvstore_recover(false));
	MUST(kvstore_replay(true));
	CHECK(state_of_slot(shard_table(&number), 15) == RANGE_LEAVING);
}

#define IN_CHILD(name)                                                                                       \
	static void test_##name(void **state)                                                                    \
	{                                                                                                        \
		(void) state;                                                                                        \
		run_child(name);                                                                                     \
	}

IN_CHILD(whoever_is_alone_has_no_table)
IN_CHILD(a_founding_counts_once)
IN_CHILD(keys_without_slots_are_not_hashed)
IN_CHILD(ordered_keys_may_be_there)
IN_CHILD(a_snapshot_has_the_table_of_then)
IN_CHILD(what_was_checked_by_an_older_table_stays_out)

static void
the_table_is_there_after_a_start(void **state)
{
	(void) state;
	run_child(found_and_flush);
	run_child(a_start_has_the_table);
}

#define CASE(f) cmocka_unit_test_setup_teardown(f, engine_test_setup, engine_test_teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(test_whoever_is_alone_has_no_table),     CASE(test_a_founding_counts_once),
		CASE(test_keys_without_slots_are_not_hashed), CASE(test_ordered_keys_may_be_there),
		CASE(test_a_snapshot_has_the_table_of_then),  CASE(test_what_was_checked_by_an_older_table_stays_out),
		CASE(the_table_is_there_after_a_start)
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
