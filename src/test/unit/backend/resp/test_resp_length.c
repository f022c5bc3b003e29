/*
 * test_resp_length.c - where an answer ends, whatever types it has, and however much of it has come.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/cluster/resp_length.h"

/* It ends where `text` does, also when something follows; any part of it is not whole. */
static void
check(const char *text)
{
	size_t n = strlen(text), len;
	char *more = malloc(n + 3);

	assert_non_null(more);
	memcpy(more, text, n);
	memcpy(more + n, "+OK", 3);
	assert_true(resp_answer_length(slice_of(more, n + 3), &len));
	assert_int_equal(len, n);
	free(more);
	for (size_t part = 0; part < n; part++) {
		char *copy = malloc(part + 1); /* what is behind it is noticed */

		assert_non_null(copy);
		memcpy(copy, text, part);
		assert_true(resp_answer_length(slice_of(copy, part), &len));
		assert_int_equal(len, 0);
		free(copy);
	}
}

static void
answers(void **state)
{
	static const char *const good[] = {
		"+OK\r\n",
		"-ERR no\r\n",
		":-5\r\n",
		"_\r\n",
		",1.5\r\n",
		"#t\r\n",
		"$0\r\n\r\n",
		"$-1\r\n",
		"$3\r\na\r\n\r\n",
		"=5\r\ntxt:a\r\n",
		"*-1\r\n",
		"*0\r\n",
		"*3\r\n:1\r\n*2\r\n$1\r\na\r\n_\r\n+x\r\n",
		"%2\r\n+a\r\n*0\r\n+b\r\n%1\r\n:1\r\n:2\r\n",
		"~1\r\n$2\r\n\r\n\r\n",
	};

	(void) state;
	for (size_t i = 0; i < sizeof good / sizeof *good; i++)
		check(good[i]);
}

static void
others(void **state)
{
	static const char *const bad[] = { "PING\r\n", "*x\r\n",      "$01\r\n",         "*-2\r\n",
									   "$\r\n",    "*1\r\nx\r\n", "*99999999999\r\n" };
	size_t len;

	(void) state;
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		assert_false(resp_answer_length(slice_str(bad[i]), &len));
}

static void
numbers(void **state)
{
	Slice in = slice_str("*2\r\n:7\r\n:-1\r\n");
	int64_t n;

	(void) state;
	assert_true(resp_take_number(&in, &n));
	assert_int_equal(n, 2);
	assert_true(resp_take_number(&in, &n) && n == 7 && resp_take_number(&in, &n) && n == -1);
	assert_int_equal(in.len, 0);
	assert_false(resp_take_number(&in, &n));
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(answers), cmocka_unit_test(others),
										cmocka_unit_test(numbers) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
