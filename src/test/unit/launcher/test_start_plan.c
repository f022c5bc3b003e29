/* test_start_plan.c - start_plan() does what the table in the launcher's README says, for all facts. */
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
#define COMBINATIONS (3 * 4 * 5 * 32)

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

	if (in == NULL) {
		fail_msg("cannot read %s", README);
		return 0;
	}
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
		   allows(r, LOG,
				  f->log == FILE_OF_KVD && !f->appendonly && f->store != STORE_NONE ? "idle"
																					: files[f->log]) &&
		   (f->appendonly || !has(r, ALSO, "appendonly")) && (f->put_back || !has(r, ALSO, "back")) &&
		   (f->log_covers_dump || !has(r, ALSO, "covers")) && (f->has_other_log || !has(r, ALSO, "other")) &&
		   (!f->may_replace || !has(r, ALSO, "no-directive"));
}

static StartFacts
facts_of(unsigned n)
{
	return (StartFacts){ .appendonly = (n & 1) != 0,
						 .log_covers_dump = (n & 2) != 0,
						 .has_other_log = (n & 4) != 0,
						 .may_replace = (n & 8) != 0,
						 .put_back = (n & 16) != 0,
						 .dump = (FileState) (n / 32 % 4),
						 .log = (FileState) (n / 128 % 5),
						 .store = (StoreState) (n / 640) };
}

static void
each_start_has_its_row(void **state)
{
	static const char *const actions[] = { "start empty",    "serve ",         "import the dump",
										   "import the log", "store or files", "dump or log",
										   "unused log",     "no manifest",    "put back",
										   "shared store" };
	Row rows[ROWS_MAX] = { 0 };
	int n = read_table("| store |", rows);

	(void) state;
	for (unsigned i = 0; i < COMBINATIONS; i++) {
		const StartFacts f = facts_of(i);
		int at = 0;

		while (at < n - 1 && !fits(&rows[at], &f))
			at++;
		rows[at].has_applied = true;
		if (!fits(&rows[at], &f) || !has(&rows[at], ACTION, actions[start_plan(&f)]))
			fail_msg("the facts %u give \"%s\", unlike row %d", i, actions[start_plan(&f)], at + 1);
	}
	for (int at = 0; at < n; at++)
		assert_true(rows[at].has_applied);
}

/* Inodes and times set put_back. */
static void
times_never_choose_the_data(void **state)
{
	(void) state;
	for (unsigned i = 0; i < COMBINATIONS; i++) {
		StartFacts f = facts_of(i);
		StartAction action = start_plan(&f);

		f.put_back = false;
		assert_true(action == start_plan(&f) || action == REFUSE_PUT_BACK);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(each_start_has_its_row),
										cmocka_unit_test(times_never_choose_the_data) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
