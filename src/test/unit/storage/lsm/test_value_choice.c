/*
 * test_value_choice.c - stories of which value files are collected, and whose values are sorted.
 *
 * The tables and files are made up, and sizes are in MB. A file is named by a capital letter. table_size is 64 MB.
 */
#include "lsm_test.h"

#include "../../../../storage/lsm/value_choice.h"

#define TABLES_MAX 64
#define FILES_MAX 26

static Table tables[TABLES_MAX], *lists[LSM_LEVELS][TABLES_MAX];
static ValueShare shares[TABLES_MAX][FILES_MAX];
static ValueFile files[FILES_MAX];
static LiveValues live[FILES_MAX];
static Version store;
static uint32_t ntables;
static GcBatch batch;
static uint64_t below_id;

static const PickConfig settings = { .table_size = 64 * MB, .flush_bytes = 64 * MB };
static const LsmSpace busy = { 0 }, at_rest = { .is_at_rest = true };
static const uint64_t any_room = UINT64_MAX;

static LsmSpace
spare(uint64_t mb)
{
	return (LsmSpace){ .is_known = true, .spare = mb * MB };
}

static void
empty(void)
{
	ntables = 0;
	below_id = UINT64_MAX;
	store = (Version){ .values = live };
	for (int i = 0; i < LSM_LEVELS; i++)
		store.tables[i] = lists[i];
}

/* Adds the next file, A first. All of it is dead until a table refers to it. */
static void
file(double mb)
{
	uint32_t i = store.nvalues++;
	uint64_t bytes = (uint64_t) (mb * MB);

	files[i] = (ValueFile){ .info = { .file_id = 'A' + i, .bytes = bytes, .value_bytes = bytes } };
	live[i] = (LiveValues){ .file = &files[i] };
	store.value_file_bytes += bytes;
	store.dead_bytes += bytes;
}

/* Adds a table, such as one from "a" to "c" that refers to "A10 B2.5": 10 MB of values of 4 kB in file A, and so on. */
static void
table(int level, const char *range, uint64_t mb, const char *refers)
{
	Table *t = &tables[ntables];

	*t = (Table){ .smallest = slice_of(range, 1),
				  .largest = slice_of(range + 1, 1),
				  .values = shares[ntables] };
	t->info.bytes = mb * MB;
	for (const char *at = refers; *at != '\0';) {
		char *end;
		uint64_t bytes = (uint64_t) (strtod(at + 1, &end) * MB);

		shares[ntables][t->info.value_files++] = (ValueShare){ (uint64_t) *at, bytes / 4096 + 1, bytes };
		live[*at - 'A'].bytes += bytes;
		t->apart_bytes += bytes;
		store.dead_bytes -= bytes;
		at = end + (*end == ' ');
	}
	lists[level][store.ntables[level]++] = t;
	store.bytes[level] += t->info.bytes;
	ntables++;
}

/* ---- the need */

static GcNeed
need(uint64_t store_mb, uint64_t dead_mb, LsmSpace space, GcNeed previous)
{
	Version v = { .value_file_bytes = store_mb * MB, .dead_bytes = dead_mb * MB };

	return gc_need(&settings, &v, &space, previous);
}

static void
a_large_store_under_writes_lets_a_fifth_die(void **state)
{
	(void) state;
	assert_int_equal(need(100000, 20000, busy, GC_NONE), GC_NONE);
	assert_int_equal(need(100000, 20001, busy, GC_NONE), GC_MUCH_DEAD);
	/* When the writes have ended, it tidies up. */
	assert_int_equal(need(100000, 6251, at_rest, GC_NONE), GC_AT_REST);
	assert_int_equal(need(100000, 6250, at_rest, GC_AT_REST), GC_HALF_DEAD);
	assert_int_equal(need(100000, 0, at_rest, GC_AT_REST), GC_NONE);
}

static void
a_small_store_collects_only_half_dead_files_until_much_is_deleted(void **state)
{
	(void) state;
	assert_int_equal(need(1000, 450, busy, GC_NONE), GC_HALF_DEAD);
	assert_int_equal(need(1000, 300, at_rest, GC_HALF_DEAD), GC_HALF_DEAD);
	assert_int_equal(need(1000, 400, at_rest, GC_NONE), GC_AT_REST);
	/* Once it has begun, it finishes. */
	assert_int_equal(need(700, 100, at_rest, GC_AT_REST), GC_AT_REST);
}

static void
the_less_room_is_left_the_less_may_be_dead(void **state)
{
	LsmSpace tight = spare(50), with_log = spare(19000);

	(void) state;
	assert_int_equal(need(100000, 10000, spare(5000), GC_NONE), GC_NONE);
	assert_int_equal(need(100000, 10000, spare(4999), GC_NONE), GC_SHORT);
	/* Dead values give way before the log that an absent member needs. */
	with_log.is_wanted = true;
	assert_int_equal(need(100000, 10000, with_log, GC_NONE), GC_SHORT);
	assert_int_equal(need(100000, 1000, spare(200), GC_NONE), GC_NONE);
	tight.is_tight = true;
	assert_int_equal(need(100000, 1000, tight, GC_NONE), GC_TIGHT);
	/* Files that are hardly dead wait until compaction has found out all that is. */
	tight.is_last_resort = true;
	assert_int_equal(need(100000, 1000, tight, GC_NONE), GC_LAST_RESORT);
	/* A disk that is full of live data gains nothing. */
	assert_int_equal(need(100000, 100, tight, GC_NONE), GC_NONE);
	assert_true(gc_priority(GC_AT_REST) == 0 && gc_priority(GC_MUCH_DEAD) < gc_priority(GC_SHORT) &&
				gc_priority(GC_LAST_RESORT) == 0);
}

static void
a_request_collects_nearly_all(void **state)
{
	const LsmSpace requested = { .is_requested = true };

	(void) state;
	assert_int_equal(need(100, 2, requested, GC_NONE), GC_REQUESTED);
	assert_int_equal(need(100, 1, requested, GC_NONE), GC_NONE);
}

static void
nothing_is_copied_during_a_backup_unless_there_is_plenty_of_room(void **state)
{
	LsmSpace space = spare(3000);

	(void) state;
	space.is_exported = true;
	assert_int_equal(need(100000, 30000, space, GC_NONE), GC_NONE);
	space.spare = 200000 * MB;
	assert_int_equal(need(100000, 30000, space, GC_NONE), GC_MUCH_DEAD);
}

/* ---- the batch */

static const char *
chosen(GcNeed why, uint64_t room_mb)
{
	static char text[FILES_MAX + 1];
	size_t n = 0;

	gc_batch_free(&batch);
	ok(gc_choose_batch(&settings, &store, why, room_mb == any_room ? any_room : room_mb * MB, below_id,
					   &batch));
	for (; n < ARRAY_COUNT(batch.files); n++)
		text[n] = (char) (batch.files.items)[n];
	text[n] = '\0';
	return text;
}

static void
during_a_backup_only_released_files_are_collected(void **state)
{
	LsmSpace space = spare(10);

	(void) state;
	empty();
	file(64);
	file(64);
	table(6, "am", 4, "A30");
	table(6, "nz", 4, "B10");
	assert_string_equal(chosen(GC_SHORT, any_room), "B");
	space.is_exported = true;
	space.released_below = 'B';
	assert_int_equal(gc_need(&settings, &store, &space, GC_NONE), GC_SHORT);
	below_id = gc_collectable_below(&store, &space);
	assert_string_equal(chosen(GC_SHORT, any_room), "A");
	gc_batch_free(&batch);
}

/* Such as "6:0-2": the level, and the first and the last table. */
static const char *
step(uint64_t room_mb)
{
	static char text[32];
	Pick p = gc_next_step(&settings, &store, &batch, room_mb * MB);
	uint32_t level = p.out_level;

	if (!p.any)
		return "";
	snprintf(text, sizeof text, "%u:%u-%u", level, p.first[level], p.first[level] + p.n[level] - 1);
	return text;
}

/* A, B and C share their tables, and are 40, 35 and 10 % dead. D is 38 % dead and lies elsewhere. E is all the rest. */
static void
have_two_regions(void)
{
	empty();
	for (int i = 0; i < 4; i++)
		file(100);
	file(10000);
	table(6, "ab", 4, "A30 B35 C45");
	table(6, "cd", 4, "A30 B30 C45");
	table(6, "ef", 4, "D62");
	table(6, "gz", 4, "E10000");
}

static void
a_batch_is_the_deadest_file_and_its_dead_neighbours(void **state)
{
	(void) state;
	have_two_regions();
	assert_string_equal(chosen(GC_MUCH_DEAD, any_room), "AB");
	assert_string_equal(step(1000), "6:0-1");
	/* None of them is half dead. */
	assert_string_equal(chosen(GC_HALF_DEAD, any_room), "");
	files[0].is_damaged = true;
	assert_string_equal(chosen(GC_MUCH_DEAD, any_room), "D");
	assert_string_equal(step(1000), "6:2-2");
}

static void
a_batch_and_its_steps_shrink_with_the_room(void **state)
{
	(void) state;
	have_two_regions();
	assert_string_equal(chosen(GC_TIGHT, 250), "AB");
	assert_string_equal(step(133), "6:0-1");
	assert_string_equal(step(132), "6:0-0");
	assert_string_equal(step(68), "");
	assert_string_equal(chosen(GC_TIGHT, 249), "A");
	/* All that is live in a file has to fit beside a table, or no space would return. */
	assert_string_equal(chosen(GC_TIGHT, 64), "A");
	assert_string_equal(chosen(GC_TIGHT, 63), "");
}

static void
a_batch_is_at_most_a_sixteenth_of_the_store(void **state)
{
	(void) state;
	empty();
	for (int i = 0; i < 16; i++)
		file(64);
	table(6, "az", 4, "A30 B31 C32 D32 E32 F32 G32 H32 I32 J32 K32 L32 M32 N32 O32 P32");
	assert_string_equal(chosen(GC_MUCH_DEAD, any_room), "AB");
}

static void
a_small_gain_is_not_worth_many_keys_unless_the_disk_is_full(void **state)
{
	(void) state;
	empty();
	file(10);
	file(64);
	table(6, "ab", 600, "A1");
	table(6, "cd", 20, "B31");
	assert_string_equal(chosen(GC_HALF_DEAD, any_room), "B");
	files[1].is_damaged = true;
	assert_string_equal(chosen(GC_SHORT, any_room), "");
	assert_string_equal(chosen(GC_TIGHT, any_room), "A");
}

static void
a_neighbour_that_lies_mostly_in_other_tables_waits(void **state)
{
	(void) state;
	empty();
	file(64);
	file(64);
	file(10000);
	table(6, "ab", 64, "A30 B1");
	table(6, "cd", 64, "B31");
	table(6, "ez", 64, "C10000");
	assert_string_equal(chosen(GC_MUCH_DEAD, any_room), "A");
}

/* ---- sorting */

/* Such as "A:sorted B:scattered", for a compaction of all tables from this level on. */
static const char *
fates(uint32_t from, LsmSpace space, const Uint64Array *collected)
{
	static const char *const names[] = { "stay", "scattered", "sorted", "collected" };
	static char text[256];
	Pick p = { .any = true, .out_level = 6, .collected = collected };
	Buf list = { 0 };
	size_t len = 0;

	for (uint32_t level = from; level < LSM_LEVELS; level++)
		p.n[level] = store.ntables[level];
	ok(value_fates(&settings, &store, &p, &space, &list));
	text[0] = '\0';
	for (size_t i = 0; i < list.len / sizeof(FileFate); i++) {
		const FileFate *f = (const FileFate *) (const void *) list.data + i;

		len += (size_t) snprintf(text + len, sizeof text - len, "%s%c:%s", len > 0 ? " " : "",
								 (int) f->file_id, names[f->fate]);
	}
	buf_free(&list);
	return text;
}

static void
a_file_from_above_is_sorted_if_it_would_be_spread_over_more_than_32_tables(void **state)
{
	(void) state;
	empty();
	file(64);
	file(64);
	/* Ten tables come out, with a quarter of A and with half of B. */
	table(5, "az", 10, "A16 B32");
	table(6, "az", 600, "");
	assert_string_equal(fates(5, busy, NULL), "A:sorted");
	files[0].is_damaged = true;
	assert_string_equal(fates(5, busy, NULL), "");
}

static void
a_small_store_and_huge_values_are_not_sorted(void **state)
{
	(void) state;
	empty();
	file(64);
	table(0, "az", 1, "A64");
	table(6, "az", 1900, "");
	assert_string_equal(fates(0, busy, NULL), "");
	/* A file with four values cannot be spread over more than four tables. */
	empty();
	file(64);
	table(5, "az", 1, "A16");
	shares[0][0].values = 1;
	table(6, "az", 1900, "");
	assert_string_equal(fates(5, busy, NULL), "");
}

/* Each table of an earlier release refers to each file. A is such a file, and B has been sorted. */
static void
have_an_old_table(void)
{
	empty();
	file(64);
	file(64);
	file(10000);
	table(5, "az", 1, "");
	table(6, "az", 60, "A0.25 B1");
}

static void
the_files_of_an_earlier_release_are_sorted_by_merges_and_on_request(void **state)
{
	LsmSpace exported = spare(1000);

	(void) state;
	have_an_old_table();
	store.dead_bytes = 0; /* Other tables refer to the rest. */
	assert_string_equal(fates(5, busy, NULL), "A:sorted");
	assert_string_equal(fates(6, (LsmSpace){ .is_requested = true }, NULL), "A:sorted");
	/* A table that is rewritten to free space takes none. */
	assert_string_equal(fates(6, busy, NULL), "A:scattered");
	exported.is_exported = true;
	assert_string_equal(fates(5, exported, NULL), "A:scattered");
	/* Collection has to catch up first. */
	store.dead_bytes = 3000 * MB;
	assert_string_equal(fates(5, busy, NULL), "A:scattered");
}

static void
a_step_of_a_batch_copies_only_its_own_files(void **state)
{
	(void) state;
	empty();
	file(64);
	file(64);
	file(0.5);
	table(6, "az", 4, "A20 B64 C0.5");
	assert_string_equal(chosen(GC_HALF_DEAD, any_room), "A");
	assert_string_equal(fates(6, busy, &batch.files), "A:collected");
	/* Any other compaction merges tiny files. */
	assert_string_equal(fates(6, busy, NULL), "C:sorted");
	gc_batch_free(&batch);
}

static void
sorting_takes_at_most_half_of_the_room_for_writes(void **state)
{
	LsmSpace space = spare(100);

	(void) state;
	assert_int_equal(value_sort_room(&space), 50 * MB);
	space.spare = 0;
	assert_int_equal(value_sort_room(&space), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_large_store_under_writes_lets_a_fifth_die),
		cmocka_unit_test(a_small_store_collects_only_half_dead_files_until_much_is_deleted),
		cmocka_unit_test(the_less_room_is_left_the_less_may_be_dead),
		cmocka_unit_test(a_request_collects_nearly_all),
		cmocka_unit_test(nothing_is_copied_during_a_backup_unless_there_is_plenty_of_room),
		cmocka_unit_test(a_batch_is_the_deadest_file_and_its_dead_neighbours),
		cmocka_unit_test(a_batch_and_its_steps_shrink_with_the_room),
		cmocka_unit_test(during_a_backup_only_released_files_are_collected),
		cmocka_unit_test(a_batch_is_at_most_a_sixteenth_of_the_store),
		cmocka_unit_test(a_small_gain_is_not_worth_many_keys_unless_the_disk_is_full),
		cmocka_unit_test(a_neighbour_that_lies_mostly_in_other_tables_waits),
		cmocka_unit_test(a_file_from_above_is_sorted_if_it_would_be_spread_over_more_than_32_tables),
		cmocka_unit_test(a_small_store_and_huge_values_are_not_sorted),
		cmocka_unit_test(the_files_of_an_earlier_release_are_sorted_by_merges_and_on_request),
		cmocka_unit_test(a_step_of_a_batch_copies_only_its_own_files),
		cmocka_unit_test(sorting_takes_at_most_half_of_the_room_for_writes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
