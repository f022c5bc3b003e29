/*
 * test_history.c - positions and times in history, the steady clock, and what a start knows of both.
 */
#include "engine_test.h"
#include "storage/history.h"
#include "storage/manifest.h"

#define RECORDS 400
#define HOUR_MS UINT64_C(3600000)

static void
begin_history(void)
{
	Lsn end;

	MUST(history_insert_beginning(wal_generation(), &end));
	CHECK(commit_work(end));
	CHECK(history_begun());
}

/* Two writes: one of a single put, then one of three. */
static Lsn
write_record(uint64_t time)
{
	static const uint8_t value[500];
	uint8_t key[5];
	Buf body = { 0 };
	Slice part;
	Lsn start, end;

	for (uint32_t i = 0; i < 4; i++)
		MUST(op_encode(&body, &(Op){ .kind = OP_PUT,
									 .flags = i > 1 ? OP_GROUPED : 0,
									 .key = number_key(i, key),
									 .value = slice_of(value, sizeof value) }));
	part = slice_buf(&body);
	MUST(wal_insert(wal_generation(), WAL_WRITE, 4, time, &part, 1, &start, &end));
	CHECK(commit_work(end));
	buf_free(&body);
	return start;
}

static void
check_reserved_connection(const Snapshot *s, Lsn cursor, HistoryPosition want)
{
	HistoryPosition p;

	MUST(history_locate(s, cursor, &p));
	CHECK(p.cursor == want.cursor && p.time == want.time);
	CHECK(p.record == want.record && p.record_time == want.record_time);
}

/* Record i has the time base + 10 i, but every third one has a stamp that is older than the log's time. */
static uint64_t
time_of(uint64_t base, int i)
{
	return base + 10 * (uint64_t) (i % 3 == 2 ? i - 1 : i);
}

static void
check_records(const Lsn *start, uint64_t base)
{
	Lsn floor = HISTORY_FROM_FLOOR;
	HistoryPosition p;
	Snapshot s;

	MUST(history_begin_read(&s, &floor));
	for (int i = 1; i < RECORDS - 2; i++) {
		uint64_t before = time_of(base, i - 1), time = time_of(base, i);
		Lsn at = start[i], end = start[i + 1];

		check_reserved_connection(&s, at, (HistoryPosition){ at, before, at, before, 0 });
		check_reserved_connection(&s, at + 1, (HistoryPosition){ at + 1, time, at, before, 0 });
		check_reserved_connection(&s, at + 2, (HistoryPosition){ end, time, end, time, 0 });
		check_reserved_connection(&s, end - 1, (HistoryPosition){ end, time, end, time, 0 });
		MUST(history_locate_time(&s, time, &p));
		CHECK(p.cursor == start[i % 3 == 1 ? i + 2 : i + 1] && p.time == time);
	}
	history_end_read();
}

static Lsn *starts;     /* shared by the runs */
static uint64_t *times; /* the same: the time of the first record */

static void
write_and_locate(void)
{
	start_engine();
	CHECK(!history_begun() && history_floor() == 0 && history_require() == ST_BUSY);
	begin_history();
	CHECK(history_floor() == wal_first_lsn(kvstore_control()));
	times[0] = kvstore_applied_time() + 1;
	for (int i = 0; i < RECORDS; i++) {
		starts[i] = write_record(i % 3 == 2 ? 1 : time_of(times[0], i));
		CHECK(history_now().revision == starts[i] + 3); /* of the last key, which has no attributes */
	}
	check_records(starts, times[0]);
	ask_for_flush();
	run_compactor();
}

/* Now the records are in files, and the marks in tables. */
static void
locate_again(void)
{
	start_engine();
	CHECK(kvstore_lend_log(starts[5]));
	check_records(starts, times[0]);
	CHECK(atomic_load(&kvs->hold[my_slot_no]) == (starts[5] | HOLD_LENT)); /* a backup's hold survives */
}

static void
test_positions_and_times(void **state)
{
	(void) state;
	run_child(write_and_locate);
	run_child(locate_again);
}

static void
step_an_hour(void)
{
	Lsn start, end;
	int stuck;

	CHECK(wal_close_gate(1000, &stuck));
	MUST(wal_begin_term(wal_term() + 1, kvstore_applied_time() + HOUR_MS, &start, &end));
	wal_open_gate();
	CHECK(commit_work(end));
}

static void
count_steps(void)
{
	uint64_t steps;
	Snapshot s;

	start_engine();
	step_an_hour();
	begin_history();
	CHECK(history_steps() == 0);
	step_an_hour();
	ask_for_flush();
	run_compactor();
	(void) write_record(kvstore_applied_time() + HOUR_MS); /* time that passes under a leader is no step */
	begin_history();                                       /* a second beginning does nothing */
	step_an_hour();
	kvstore_begin_read(&s, 0);
	MUST(history_steps_at(&s, &steps));
	kvstore_end_read();
	CHECK(steps == 2 * HOUR_MS && history_steps() == steps);
}

/* One step is in the tables, one in the log. The new term makes none, since the log's time is ahead of the clock. */
static void
count_steps_again(void)
{
	start_engine();
	CHECK(history_steps() >= 2 * HOUR_MS && history_steps() < 2 * HOUR_MS + 60000);
}

static void
test_steps(void **state)
{
	(void) state;
	run_child(count_steps);
	run_child(count_steps_again);
}

static Lsn
floor_in_manifest(void)
{
	ManifestImage image;
	Lsn floor;

	ask_for_flush();
	run_compactor();
	MUST(manifest_read(&image));
	floor = image.floor.at;
	manifest_image_free(&image);
	return floor;
}

static void
begin_late(void)
{
	Lsn begun, cursor = 1;
	Snapshot s;

	start_engine();
	(void) write_record(1);
	CHECK(floor_in_manifest() == 0);
	begun = kvstore_applied();
	begin_history();
	CHECK(history_floor() == begun && history_begin_read(&s, &cursor) == ST_SNAPSHOT_GONE);
	CHECK(floor_in_manifest() == begun);
}

static void
test_history_of_an_older_store(void **state)
{
	(void) state;
	run_child(begin_late);
}

/* The key was written below the floor, and expires above it. */
static void
expire_above_the_floor(void)
{
	uint8_t name[5];
	Slice key = number_key(9, name);
	Snapshot s, then;
	HistoryPosition p;
	Lsn floor;
	Entry e;

	start_engine();
	config.l0_trigger = 2;
	begin_history();
	write_op(&(Op){ .kind = OP_PUT, .flags = OP_TTL, .ttl_ms = HOUR_MS, .key = key });
	floor = write_record(1);
	MUST(history_compact(wal_generation(), floor, 1000));
	config.history_retention = CONFIG_WORD;
	for (int i = 0; i < 3; i++) {
		(void) write_record(kvstore_applied_time() + HOUR_MS);
		atomic_store(&kvs->snapshot_floor, kvstore_applied());
		ask_for_flush();
		run_compactor();
	}
	CHECK(figure("compaction.count") > 0 && figure("history.bytes") == kvstore_applied() - floor);
	MUST(history_begin_read(&s, &floor));
	MUST(history_locate(&s, floor, &p));
	then = (Snapshot){ .at = p.cursor, .log_time = p.time };
	CHECK(kvstore_get(&s, key, &e) == ST_NOT_FOUND);
	MUST(kvstore_get(&then, key, &e));
	history_end_read();
}

static void
test_compaction_keeps_what_expired_later(void **state)
{
	(void) state;
	run_child(expire_above_the_floor);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_positions_and_times, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(test_compaction_keeps_what_expired_later, engine_test_setup,
										engine_test_teardown),
		cmocka_unit_test_setup_teardown(test_steps, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(test_history_of_an_older_store, engine_test_setup,
										engine_test_teardown),
	};

	starts = shared_new(RECORDS * sizeof *starts);
	times = shared_new(sizeof *times);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
