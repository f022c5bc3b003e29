/* test_periods.c - which points in time shards can restore, for histories that are made up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/periods.h"

/* A log position equals its time, unless a test says otherwise. Shards are given as bits. */
enum { A = 1, B = 2, C = 4, SHARDS = 3, END_MS = 60000 };

static BackupSet sets[2];
static Timeline folders[SHARDS];
static Timelines all = { .set = sets, .folder = folders };

static void
add_folder(uint64_t from_ms, uint64_t until_ms)
{
	Timeline *f = &folders[all.folders++];
	RepoWindow w = { .from_ms = from_ms, .until_ms = until_ms };

	f->cluster_id[0] = (uint8_t) all.folders;
	assert_int_equal(buf_append(&f->windows.buf, &w, sizeof w), ST_OK);
}

static void
add_set(uint64_t since_ms, uint64_t until_ms, int shards, uint64_t moves)
{
	BackupSet *s = &sets[all.sets++];

	*s = (BackupSet){ .since_ms = since_ms, .until_ms = until_ms, .map.departed = moves };
	for (int i = 0; i < SHARDS; i++) {
		SetMember m = {
			.shard = (uint16_t) (i + 1), .cluster_id = { (uint8_t) (i + 1) }, .from = since_ms, .to = until_ms
		};

		if ((shards >> i & 1) != 0)
			assert_int_equal(buf_append(&s->members.buf, &m, sizeof m), ST_OK);
	}
}

static void
add_event(int folder, LogEvent m)
{
	m.end = m.end != 0 ? m.end : m.ms;
	assert_int_equal(buf_append(&folders[folder].events.buf, &m, sizeof m), ST_OK);
}

static void
add_map(uint64_t ms, int shards)
{
	for (int i = 0; i < SHARDS; i++)
		if ((shards >> i & 1) != 0)
			add_event(
				0, (LogEvent){ .kind = LOG_EVENT_MAP, .ms = ms, .version = ms, .shard = (uint16_t) (i + 1) });
}

/* A restore, which asks for one moment, has to agree with the list at each one. */
static void
expect_whole(const char *expected)
{
	PeriodArray periods = { 0 }, one = { 0 };
	Buf text = { 0 };
	const Period *p;
	size_t n, ones;

	assert_int_equal(periods_of(&all, 0, END_MS, &periods), ST_OK);
	for (p = periods_list(&periods, &n); n > 0; n--, p++) {
		if (p->kind == PERIOD_WHOLE)
			assert_int_equal(buf_printf(&text, "[%d %d]", (int) p->from_ms, (int) p->until_ms), ST_OK);
		for (uint64_t ms = p->from_ms; ms <= p->until_ms; ms++) {
			buf_clear(&one.buf);
			assert_int_equal(periods_of(&all, ms, ms, &one), ST_OK);
			assert_int_equal(periods_list(&one, &ones)->kind, p->kind);
			assert_int_equal(ms > 0 && periods_nearest(&periods, ms, ms % 2 == 0) == ms,
							 p->kind == PERIOD_WHOLE);
		}
	}
	assert_int_equal(buf_append(&text, "", 1), ST_OK);
	assert_string_equal((const char *) text.data, expected);
	buf_free(&periods.buf);
	buf_free(&one.buf);
	buf_free(&text);
}

static int
begin(void **state)
{
	(void) state;
	while (all.sets > 0)
		set_free(&sets[--all.sets]);
	while (all.folders > 0) {
		buf_free(&folders[--all.folders].windows.buf);
		buf_free(&folders[all.folders].events.buf);
	}
	add_folder(1000, 50000);
	add_folder(2000, 51000);
	add_set(10000, 20000, A | B, 0);
	return 0;
}

static void
all_folders_need_the_moment(void **state)
{
	(void) state;
	expect_whole("[2000 50000]");
	all.folders = 1; /* the other one is elsewhere */
	expect_whole("[1000 20000]");
	all.folders = 2;
}

static void
a_handover_is_avoided_unless_a_set_covers_the_moment(void **state)
{
	(void) state;
	add_set(31000, 40000, A | B, 1);
	add_event(0, (LogEvent){ .kind = LOG_EVENT_HANDOVER, .ms = 30000 });
	expect_whole("[2000 27999][31000 50000]");
	add_event(1,
			  (LogEvent){ .kind = LOG_EVENT_HANDOVER, .ms = 31500, .end = 30000 }); /* its clock is ahead */
	expect_whole("[2000 27999][31500 50000]");
}

static void
each_shard_of_the_map_has_to_have_started(void **state)
{
	(void) state;
	add_map(1000, A | B);
	add_event(1, (LogEvent){ .kind = LOG_EVENT_FOUNDING, .ms = 5000 });
	expect_whole("[5000 50000]");
}

static void
an_added_shard_is_needed_from_then_on(void **state)
{
	(void) state;
	add_map(25000, A | B | C);
	expect_whole("[2000 24999]");
	add_folder(28000, 45000);
	add_set(30000, 40000, A | B | C, 0);
	expect_whole("[2000 24999][28000 45000]");
}

static void
a_removed_shard_is_needed_until_then(void **state)
{
	(void) state;
	add_folder(1000, 41000);
	add_set(30000, 40000, A | B | C, 0);
	add_map(45000, A | B);
	expect_whole("[2000 41000][45000 50000]");
}

static void
damaged_log_may_hide_a_handover(void **state)
{
	(void) state;
	add_set(30000, 40000, A | B, 1);
	add_event(1, (LogEvent){ .kind = LOG_EVENT_DAMAGE, .ms = 25000 });
	expect_whole("[2000 22999][30000 50000]");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(all_folders_need_the_moment, begin),
		cmocka_unit_test_setup(a_handover_is_avoided_unless_a_set_covers_the_moment, begin),
		cmocka_unit_test_setup(each_shard_of_the_map_has_to_have_started, begin),
		cmocka_unit_test_setup(an_added_shard_is_needed_from_then_on, begin),
		cmocka_unit_test_setup(a_removed_shard_is_needed_until_then, begin),
		cmocka_unit_test_setup(damaged_log_may_hide_a_handover, begin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
