/* test_start_plan.c - start_plan() does what the tables in the launcher's README say, for all facts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "start_plan.h"

#define README "src/bin/kvd-redis-server/README.md"
#define ROWS_MAX 32
#define COMBINATIONS (3 * 4 * 4 * 5 * 32)

enum { STORE, DUMP, LOG, ALSO, ACTION, CELLS };

typedef struct Row {
	char cell[CELLS][80];
	bool has_applied;
} Row;

/* The rows of the table whose first line begins so. */
static int
read_table(const char *head, Row *rows)
{
	FILE *in = fopen(README, "r");
	char line[256];
	int n = 0;

	assert_non_null(in);
	while (fgets(line, sizeof line, in) != NULL && strncmp(line, head, strlen(head)) != 0)
		continue;
	while (n < ROWS_MAX && fgets(line, sizeof line, in) != NULL && line[0] == '|') {
		Row *r = &rows[n];

		n += sscanf(line, "|%79[^|]|%79[^|]|%79[^|]|%79[^|]|%79[^|]", r->cell[0], r->cell[1], r->cell[2],
					r->cell[3], r->cell[4]) > 0 &&
			 line[1] != '-';
	}
	assert_int_equal(fclose(in), 0);
	return n;
}

static bool
has(const Row *r, int cell, const char *word)
{
	return strstr(r->cell[cell], word) != NULL;
}

static bool
allows(const Row *r, int cell, const char *word)
{
	return strcmp(r->cell[cell], " ") == 0 || has(r, cell, word);
}

static bool
fits(const Row *r, const StartFacts *f)
{
	static const char *const stores[] = { "none", "empty", "used" };
	static const char *const files[] = { "none", "known", "redis", "kvd", "parts" };

	return allows(r, STORE, stores[f->store]) && allows(r, DUMP, files[f->dump]) &&
		   allows(r, LOG, f->log == FILE_OF_KVD && !f->appendonly ? "idle" : files[f->log]) &&
		   (f->appendonly || !has(r, ALSO, "appendonly")) && (f->dump_is_back || !has(r, ALSO, "back")) &&
		   (f->log_covers_dump || !has(r, ALSO, "covers")) &&
		   (f->log_is_leftover || !has(r, ALSO, "leftover")) &&
		   (!f->may_replace || !has(r, ALSO, "no-directive"));
}

static StartFacts
facts_of(unsigned n)
{
	return (StartFacts){ .appendonly = (n & 1) != 0,
						 .log_covers_dump = (n & 2) != 0,
						 .log_is_leftover = (n & 4) != 0,
						 .may_replace = (n & 8) != 0,
						 .origin = (StoreOrigin) (n / 16 % 4),
						 .dump = (FileState) (n / 64 % 4),
						 .log = (FileState) (n / 256 % 5),
						 .store = (StoreState) (n / 1280 % 3),
						 .dump_is_back = n >= COMBINATIONS / 2 };
}

static void
each_start_has_its_row(void **state)
{
	static const char *const actions[] = { "start empty",     "set the log aside", "serve ",
										   "import the dump", "import the log",    "store or files",
										   "dump or log",     "unused log",        "no manifest" };
	Row rows[ROWS_MAX] = { 0 };
	int n = read_table("| store |", rows);

	(void) state;
	for (unsigned i = 0; i < COMBINATIONS; i++) {
		const StartFacts f = facts_of(i);
		int at = 0;

		while (at < n - 1 && !fits(&rows[at], &f))
			at++;
		rows[at].has_applied = true;
		if (!fits(&rows[at], &f) || !has(&rows[at], ACTION, actions[start_plan(&f).action]))
			fail_msg("the facts %u give \"%s\", unlike row %d", i, actions[start_plan(&f).action], at + 1);
	}
	for (int at = 0; at < n; at++)
		assert_true(rows[at].has_applied);
}

static void
a_store_keeps_its_ways(void **state)
{
	Row rows[ROWS_MAX] = { 0 };

	(void) state;
	assert_int_equal(read_table("| origin |", rows), ORIGIN_NEW + 1);
	for (unsigned i = 0; i < COMBINATIONS; i++) {
		const StartFacts f = facts_of(i);
		const StartPlan plan = start_plan(&f);
		const Row *r = &rows[plan.action == START_SERVE ? f.origin : ORIGIN_NEW];

		assert_int_equal(plan.ways.follows_save, has(r, 1, "yes"));
		assert_int_equal(plan.ways.follows_appendonly, has(r, 2, "yes"));
		assert_int_equal(plan.ways.follows_appendfsync, has(r, 3, "yes"));
		assert_int_equal(plan.ways.has_small_defaults, has(r, 3, "yes"));
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(each_start_has_its_row),
										cmocka_unit_test(a_store_keeps_its_ways) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
