/*
 * test_ownership.c - who has a range while it moves, told as stories: steps come late, twice, and from movers that
 * somebody else has replaced.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "../../lib/cut.h"
#include "shard/ownership.h"

#define SOURCE 1
#define TARGET 2

static Ownership source, target;

static MoveStep
step(StepKind kind, uint64_t move, uint64_t attempt, uint64_t position)
{
	return (MoveStep){ .kind = kind,
					   .other = kind == STEP_COMING ? SOURCE : TARGET,
					   .move = move,
					   .attempt = attempt,
					   .position = position,
					   .start = cut("g"),
					   .end = cut("p") };
}

static bool
take(Ownership *o, StepKind kind, uint64_t move, uint64_t attempt, uint64_t position, uint64_t at)
{
	MoveStep s = step(kind, move, attempt, position);

	return ownership_step(o, &s, at);
}

static const OwnedRange *
range_of(const Ownership *o, const char *key)
{
	return &o->range[ownership_find(o, slice_of(NULL, 0), slice_str(key))];
}

static int
begin(void **state)
{
	(void) state;
	ownership_init(&source, SOURCE, PLACEMENT_ORDERED, true);
	ownership_init(&target, TARGET, PLACEMENT_ORDERED, false);
	return 0;
}

static void
a_range_moves(void **state)
{
	(void) state;
	assert_true(take(&target, STEP_COMING, 1, 0, 0, 100));
	assert_int_equal(range_of(&target, "h")->state, RANGE_COMING);
	assert_int_equal(range_of(&target, "h")->attempt, 100);
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_int_equal(range_of(&source, "h")->keep, 5000);
	assert_int_equal(range_of(&source, "a")->keep, 0);
	assert_true(take(&target, STEP_COPY, 1, 100, 0, 200));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5100));
	assert_true(take(&source, STEP_GONE, 1, 100, 5100, 5200));
	assert_int_equal(range_of(&source, "h")->state, RANGE_GONE);
	assert_int_equal(range_of(&source, "p")->state, RANGE_OWNED);
	assert_true(take(&target, STEP_OWN, 1, 100, 0, 300));
	assert_true(take(&source, STEP_DROP, 1, 0, 0, 5300));
	assert_true(take(&source, STEP_LOSE, 1, 0, 0, 5400));
	assert_int_equal(source.n, 3);
	assert_int_equal(range_of(&source, "h")->state, RANGE_NONE);
	assert_int_equal(range_of(&target, "h")->state, RANGE_OWNED);
}

/* "NAMED": a copy of GONE that comes after the freeze has ended gives nothing away. */
static void
a_late_gone_does_not_count(void **state)
{
	(void) state;
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5100));
	assert_true(take(&source, STEP_BACK, 1, 0, 5100, 5200));
	assert_false(take(&source, STEP_GONE, 1, 100, 5100, 5300));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5400));
	assert_false(take(&source, STEP_GONE, 1, 100, 5100, 5500));
	assert_false(take(&source, STEP_BACK, 1, 0, 5100, 5500));
	assert_true(take(&source, STEP_GONE, 1, 100, 5400, 5600));
	assert_false(take(&source, STEP_GONE, 1, 100, 5400, 5700));
}

/* "GUARD", "ASK": a new attempt ends the old one on both sides. */
static void
an_old_attempt_does_not_count(void **state)
{
	(void) state;
	assert_true(take(&target, STEP_COMING, 1, 0, 0, 100));
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5100));
	assert_true(take(&target, STEP_COMING, 1, 0, 0, 200));
	assert_false(take(&target, STEP_COPY, 1, 100, 0, 300));
	assert_true(take(&source, STEP_OUT, 1, 200, 0, 5200));
	assert_int_equal(range_of(&source, "h")->state, RANGE_OWNED);
	assert_int_equal(range_of(&source, "h")->keep, 5000);
	assert_false(take(&source, STEP_GONE, 1, 100, 5100, 5300));
	assert_false(take(&source, STEP_OUT, 1, 100, 0, 5400));
	assert_true(take(&target, STEP_COPY, 1, 200, 0, 300));
}

static void
a_cancelled_move_leaves_one_range(void **state)
{
	(void) state;
	assert_true(take(&target, STEP_COMING, 1, 0, 0, 100));
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_int_equal(source.n, 3);
	assert_true(take(&source, STEP_END, 1, 0, 0, 5100));
	assert_int_equal(source.n, 1);
	assert_true(take(&target, STEP_FORGET, 1, 0, 0, 200));
	assert_int_equal(target.n, 1);
	assert_false(take(&source, STEP_OUT, 1, 100, 0, 5200));
	assert_false(take(&target, STEP_COMING, 1, 0, 0, 300));
}

/* The mover of a range that is gone asks again, and hears of its own move whatever went beside it. */
static void
what_is_gone_stays_apart_until_it_is_dropped(void **state)
{
	MoveStep beside = step(STEP_OUT, 2, 300, 0);

	(void) state;
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5100));
	assert_true(take(&source, STEP_GONE, 1, 100, 5100, 5200));
	beside.start = cut("p");
	beside.end = cut("t");
	assert_true(ownership_step(&source, &beside, 5300));
	beside.kind = STEP_FREEZE;
	assert_true(ownership_step(&source, &beside, 5400));
	beside.kind = STEP_GONE;
	beside.position = 5400;
	assert_true(ownership_step(&source, &beside, 5500));
	assert_int_equal(range_of(&source, "h")->move, 1);
	assert_true(take(&source, STEP_DROP, 1, 0, 0, 5600));
	assert_int_equal(range_of(&source, "h")->move, 1);
	beside.kind = STEP_DROP;
	assert_true(ownership_step(&source, &beside, 5700));
	assert_int_equal(range_of(&source, "h")->move, 2);
	assert_int_equal(source.n, 3);
}

/* "RISE": what the target writes has versions above all that the source gave. */
static void
versions_rise(void **state)
{
	MoveStep own = step(STEP_OWN, 1, 100, 0), base = step(STEP_BASE, 1, 100, 0);

	(void) state;
	own.version = base.version = 9000;
	assert_true(take(&target, STEP_COMING, 1, 0, 0, 100));
	assert_true(ownership_version_low(&target, &own, 200));
	assert_false(ownership_step(&target, &own, 200));
	assert_true(take(&target, STEP_NEWBASE, 1, 100, 0, 300));
	assert_true(range_of(&target, "h")->rising);
	assert_true(ownership_step(&target, &base, 400));
	assert_false(range_of(&target, "h")->rising);
	assert_int_equal(ownership_version(&target, 399), 399);
	assert_true(ownership_version(&target, 400) > 9000);
	assert_true(ownership_step(&target, &own, 500));
	assert_int_equal(ownership_version(&target, 501), ownership_version(&target, 500) + 1);
}

/* Versions that clients hand back, also those that nothing has. */
static void
versions_lead_back_to_positions(void **state)
{
	static const VersionBase base[] = { { 100, 1000 }, { 200, 5000 } };

	(void) state;
	for (uint64_t at = 1; at < 300; at++)
		assert_int_equal(position_of_version(base, 2, version_of_position(base, 2, at)), at);
	assert_int_equal(position_of_version(base, 2, 500), 99);
	assert_int_equal(position_of_version(base, 2, 1099), 99);
	assert_int_equal(position_of_version(base, 2, 5199), 199);
	assert_int_equal(position_of_version(base, 2, 9000), 4000);
	assert_int_equal(position_of_version(base, 0, 9000), 9000);
}

static void
nothing_is_cut_in_silence(void **state)
{
	uint32_t wrong = 0;

	(void) state;
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5100));
	assert_int_equal(ownership_verdict(&source, 0, 2, true, &wrong), OWNERSHIP_WAIT);
	assert_int_equal(ownership_verdict(&source, 0, 2, false, &wrong), OWNERSHIP_HERE);
	assert_int_equal(ownership_verdict(&source, 2, 2, true, &wrong), OWNERSHIP_HERE);
	assert_true(take(&source, STEP_GONE, 1, 100, 5100, 5200));
	assert_int_equal(ownership_verdict(&source, 0, 2, false, &wrong), OWNERSHIP_ELSEWHERE);
	assert_int_equal(wrong, 1);
	assert_int_equal(source.range[wrong].other, TARGET);
}

static void
a_move_ends_though_the_table_is_full(void **state)
{
	(void) state;
	assert_true(take(&target, STEP_COMING, 1, 0, 0, 100));
	for (int i = 0; target.n + 2 <= OWNERSHIP_RANGES_MAX; i++) {
		Cut from = { 3, { 'a', (uint8_t) (i / 100 + 1), (uint8_t) (2 * (i % 100) + 1) } }, to = from;

		to.bytes[2]++;
		assert_true(ownership_assign(&target, &from, &to, true, 0));
	}
	assert_false(take(&target, STEP_WIPE, 1, 99, 0, 9000));
	assert_true(take(&target, STEP_WIPE, 1, 100, 0, 9000));
	assert_true(take(&target, STEP_OWN, 1, 0, 0, 9100));
	assert_int_equal(range_of(&target, "h")->state, RANGE_OWNED);
}

/* A deletion of [p, g) would be one of everything else. */
static void
a_full_list_of_bases_takes_no_more(void **state)
{
	uint64_t at = 100;

	(void) state;
	assert_true(take(&target, STEP_COMING, 1, 0, 0, at));
	for (int i = 0; i <= OWNERSHIP_BASES_MAX; i++) {
		MoveStep s = step(STEP_BASE, 1, 100, 0);

		assert_true(take(&target, STEP_NEWBASE, 1, 100, 0, ++at));
		s.version = ownership_version(&target, ++at);
		assert_int_equal(ownership_step(&target, &s, at), i < OWNERSHIP_BASES_MAX);
	}
	assert_int_equal(target.bases, OWNERSHIP_BASES_MAX);
}

static void
bounds_the_wrong_way_round_change_nothing(void **state)
{
	MoveStep s;

	(void) state;
	ownership_init(&target, TARGET, PLACEMENT_ORDERED, false);
	for (StepKind kind = STEP_COMING; kind <= STEP_LOSE; kind++) {
		if (kind == STEP_COMING + 1)
			assert_true(take(&target, STEP_COMING, 1, 0, 0, 100));
		s = step(kind, 1, 100, 0);
		s.start = cut("p");
		s.end = cut(kind % 2 == 0 ? "p" : "g");
		assert_false(ownership_step(&target, &s, 200));
		assert_int_equal(target.n, kind == STEP_COMING ? 1 : 3);
	}
}

static void
table_and_steps_come_back_from_bytes(void **state)
{
	static Ownership back;
	MoveStep s = step(STEP_GONE, 7, 8, 9), again;
	Buf bytes = { 0 }, twice = { 0 };
	size_t used, n;

	(void) state;
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	source.bases = 1;
	source.base[0] = (VersionBase){ 5, 6 };
	assert_int_equal(ownership_encode(&source, &bytes), ST_OK);
	assert_int_equal(ownership_decode(&back, slice_buf(&bytes)), ST_OK);
	assert_int_equal(ownership_encode(&back, &twice), ST_OK);
	assert_true(slice_eq(slice_buf(&bytes), slice_buf(&twice)));
	for (size_t len = 0; len < bytes.len; len++)
		assert_int_equal(ownership_decode(&back, slice_of(bytes.data, len)), ST_CORRUPT);
	buf_clear(&bytes);
	assert_int_equal(move_step_encode(&s, &bytes), ST_OK);
	assert_int_equal(buf_append(&bytes, "more", 4), ST_OK);
	assert_int_equal(move_step_decode(&again, slice_buf(&bytes), &used), ST_OK);
	assert_int_equal(used, bytes.len - 4);
	buf_clear(&twice);
	assert_int_equal(move_step_encode(&again, &twice), ST_OK);
	assert_memory_equal(bytes.data, twice.data, used);
	for (size_t len = 0; len < used; len++)
		assert_int_equal(move_step_decode(&again, slice_of(bytes.data, len), &n), ST_CORRUPT);
	buf_free(&bytes);
	buf_free(&twice);
}

static void
a_gone_is_kept_in_format_2(void **state)
{
	static Ownership back;
	MoveStep gone = step(STEP_GONE, 1, 100, 5100);
	Buf bytes = { 0 };

	(void) state;
	assert_true(take(&source, STEP_OUT, 1, 100, 0, 5000));
	assert_true(take(&source, STEP_FREEZE, 1, 100, 0, 5100));
	assert_true(ownership_step(&source, &gone, 5200));
	ownership_record_gone(&source, &gone, 5200, 77);
	assert_int_equal(ownership_encode(&source, &bytes), ST_OK);
	assert_int_equal(bytes.data[0], 2);
	for (size_t len = 0; len < bytes.len; len++)
		assert_int_equal(ownership_decode(&back, slice_of(bytes.data, len)), ST_CORRUPT);
	assert_int_equal(ownership_decode(&back, slice_buf(&bytes)), ST_OK);
	assert_int_equal(back.gones, 1);
	assert_int_equal(range_of(&back, "h")->gone_version, 5201);
	assert_int_equal(range_of(&back, "h")->gone_time, 77);

	/* Backups get the format that every release reads. */
	buf_clear(&bytes);
	assert_int_equal(ownership_encode_ranges(&source, &bytes), ST_OK);
	assert_int_equal(bytes.data[0], 1);
	assert_int_equal(ownership_decode(&back, slice_buf(&bytes)), ST_OK);
	assert_int_equal(range_of(&back, "h")->state, RANGE_GONE);
	assert_int_equal(back.gones + range_of(&back, "h")->gone_version, 0);
	buf_free(&bytes);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_range_moves, begin),
		cmocka_unit_test_setup(a_late_gone_does_not_count, begin),
		cmocka_unit_test_setup(an_old_attempt_does_not_count, begin),
		cmocka_unit_test_setup(a_cancelled_move_leaves_one_range, begin),
		cmocka_unit_test_setup(what_is_gone_stays_apart_until_it_is_dropped, begin),
		cmocka_unit_test_setup(versions_rise, begin),
		cmocka_unit_test_setup(a_full_list_of_bases_takes_no_more, begin),
		cmocka_unit_test(versions_lead_back_to_positions),
		cmocka_unit_test_setup(nothing_is_cut_in_silence, begin),
		cmocka_unit_test_setup(a_move_ends_though_the_table_is_full, begin),
		cmocka_unit_test_setup(bounds_the_wrong_way_round_change_nothing, begin),
		cmocka_unit_test_setup(table_and_steps_come_back_from_bytes, begin),
		cmocka_unit_test_setup(a_gone_is_kept_in_format_2, begin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
