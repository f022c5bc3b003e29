/*
 * test_outcome.c - what each code says about a write, held against the table in doc/dev/protocol.md, which clients are
 * written from.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/outcome.h"

#define DOCUMENT "doc/dev/protocol.md" /* tests run in the source tree */

static const char *const words[] = { [OUTCOME_DONE] = "done",
									 [OUTCOME_REJECTED] = "decided",
									 [OUTCOME_REFUSED] = "refused",
									 [OUTCOME_IN_DOUBT] = "in doubt" };

/* The last cell of the row of the status table whose second cell has this name; "" if there is none. */
static void
documented(const char *name, char word[64])
{
	FILE *f = fopen(DOCUMENT, "r");
	char line[1024];
	bool found = false;

	assert_non_null(f);
	word[0] = '\0';
	while (!found && fgets(line, sizeof line, f) != NULL) {
		char codes[64], names[128], *end;
		size_t len = strlen(name);

		if (sscanf(line, "| %63[0-9, ] | %127[A-Z_, ] |", codes, names) != 2)
			continue;
		for (char *p = names; !found && (p = strstr(p, name)) != NULL; p += len)
			found = (p == names || p[-1] == ' ') && strchr(", ", p[len]) != NULL;
		end = strrchr(line, '|');
		if (!found || end == NULL)
			continue;
		*end = '\0';
		assert_int_equal(sscanf(strrchr(line, '|'), "| %63[a-z ]", word), 1);
		word[strlen(word) - 1] = '\0'; /* the blank before the line */
	}
	fclose(f);
}

static void
the_document_says_the_same(void **state)
{
	static const struct {
		const char *name;
		Status code;
	} all[] = {
#define ROW(name, number, text) { #name, ST_##name },
		STATUS_LIST(ROW)
#undef ROW
	};

	(void) state;
	for (size_t i = 0; i < sizeof all / sizeof all[0] && all[i].code < ST_CANNOT_CONNECT; i++) {
		char word[64];

		documented(all[i].name, word);
		assert_string_equal(word, words[outcome_of(all[i].code)]);
	}
}

static void
other_copies_count(void **state)
{
	(void) state;
	assert_int_equal(outcome_with_doubt(ST_OK), ST_OK);
	assert_int_equal(outcome_with_doubt(ST_CONDITION_FAILED), ST_CONDITION_FAILED);
	assert_int_equal(outcome_with_doubt(ST_NOT_LEADER), ST_OUTCOME_UNKNOWN);
	assert_int_equal(outcome_with_doubt(ST_SESSION_EXPIRED), ST_OUTCOME_UNKNOWN);
	assert_int_equal(outcome_with_doubt(ST_IO_ERROR), ST_OUTCOME_UNKNOWN);
}

static void
unknown_statuses_are_in_doubt(void **state)
{
	(void) state;
	assert_int_equal(outcome_of(-1), OUTCOME_IN_DOUBT);
	assert_int_equal(outcome_of(39), OUTCOME_IN_DOUBT);
	assert_int_equal(outcome_of(ST_PROTOCOL), OUTCOME_IN_DOUBT);
	assert_int_equal(outcome_of(ST_CLOSED), OUTCOME_REFUSED);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_document_says_the_same),
		cmocka_unit_test(other_copies_count),
		cmocka_unit_test(unknown_statuses_are_in_doubt),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
