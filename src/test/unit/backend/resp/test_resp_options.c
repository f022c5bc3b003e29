/*
 * test_resp_options.c - options of SET, GETEX and EXPIRE: what goes together, with Redis' words for the rest.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/syntax/resp_options.h"

#define NOW 1700000000000
#define SYNTAX "syntax error"
#define NUMBER "value is not an integer or out of range"
#define EXCLUSIVE "NX and XX, GT or LT options at the same time are not compatible"

static int
split(const char *text, Slice *arg)
{
	int n = 0;

	while (*text != '\0') {
		arg[n] = slice_of(text, strcspn(text, " "));
		text += arg[n].len + (text[arg[n].len] == ' ');
		n++;
	}
	return n;
}

static void
set_options(void **state)
{
	static const struct {
		const char *command, *options, *error;
		int flags;
		RespDeadlineKind deadline;
		int64_t at_ms;
	} wanted[] = {
		{ "set", "", NULL, 0, DEADLINE_NONE, 0 },
		{ "getex", "", NULL, 0, DEADLINE_KEEP, 0 },
		{ "set", "nx GET", NULL, RESP_NX | RESP_GET, DEADLINE_NONE, 0 },
		{ "set", "XX keepttl keepttl", NULL, RESP_XX, DEADLINE_KEEP, 0 },
		{ "set", "ex 10 nx", NULL, RESP_NX, DEADLINE_AT, NOW + 10000 },
		{ "set", "ex 10 ex 20", NULL, 0, DEADLINE_AT, NOW + 20000 },
		{ "set", "px 7", NULL, 0, DEADLINE_AT, NOW + 7 },
		{ "set", "exat 5", NULL, 0, DEADLINE_AT, 5000 },
		{ "set", "pxat 9223372036854775807", NULL, 0, DEADLINE_AT, INT64_MAX },
		{ "getex", "persist", NULL, 0, DEADLINE_NONE, 0 },
		{ "getex", "pxat 5", NULL, 0, DEADLINE_AT, 5 },
		{ "set", "nx xx", SYNTAX, 0, 0, 0 },
		{ "set", "ex 10 px 10", SYNTAX, 0, 0, 0 },
		{ "set", "keepttl ex 10", SYNTAX, 0, 0, 0 },
		{ "set", "ex 10 keepttl", SYNTAX, 0, 0, 0 },
		{ "set", "ex", SYNTAX, 0, 0, 0 },
		{ "set", "persist", SYNTAX, 0, 0, 0 },
		{ "getex", "nx", SYNTAX, 0, 0, 0 },
		{ "getex", "persist ex 1", SYNTAX, 0, 0, 0 },
		{ "set", "ex x foo", SYNTAX, 0, 0, 0 },
		{ "set", "ex +1", NUMBER, 0, 0, 0 },
		{ "set", "ex 0", "invalid expire time in 'set' command", 0, 0, 0 },
		{ "set", "px -1", "invalid expire time in 'set' command", 0, 0, 0 },
		{ "getex", "ex 9223372036854775", "invalid expire time in 'getex' command", 0, 0, 0 },
		{ "getex", "exat 9223372036854776", "invalid expire time in 'getex' command", 0, 0, 0 },
		{ "set", "px 9223372036854775807", "invalid expire time in 'set' command", 0, 0, 0 },
	};

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		Slice arg[8];
		RespSetOptions o;
		int64_t at_ms = 0;
		Status st =
			resp_set_options(strcmp(wanted[i].command, "getex") == 0, arg, split(wanted[i].options, arg), &o);

		if (st == ST_OK && o.deadline == DEADLINE_AT)
			st = resp_set_deadline(wanted[i].command, o.when, o.unit, NOW, &at_ms);

		print_message("%s %s\n", wanted[i].command, wanted[i].options);
		assert_int_equal(st, wanted[i].error == NULL ? ST_OK : ST_BAD_REQUEST);
		if (st != ST_OK) {
			assert_string_equal(status_detail(), wanted[i].error);
			continue;
		}
		assert_int_equal(o.flags, wanted[i].flags);
		assert_int_equal(o.deadline, wanted[i].deadline);
		assert_true(at_ms == wanted[i].at_ms);
	}
}

static void
expire_options(void **state)
{
	static const struct {
		const char *args, *error;
		int64_t at_ms;
	} wanted[] = {
		{ "10", NULL, NOW + 10000 },
		{ "-10 nx NX", NULL, NOW - 10000 },
		{ "10 xx gt", NULL, NOW + 10000 },
		{ "10 nx lt", EXCLUSIVE, 0 },
		{ "x lt gt", "GT and LT options at the same time are not compatible", 0 },
		{ "x foo", "Unsupported option foo", 0 },
		{ "x", NUMBER, 0 },
		{ "9223372036854775", "invalid expire time in 'expire' command", 0 },
		{ "-9223372036854776", "invalid expire time in 'expire' command", 0 },
	};

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		Slice arg[8];
		RespExpireOptions o;
		int n = split(wanted[i].args, arg);
		Status st = resp_expire_options("expire", arg, n, (RespTimeUnit){ .seconds = true }, NOW, &o);

		print_message("expire %s\n", wanted[i].args);
		assert_int_equal(st, wanted[i].error == NULL ? ST_OK : ST_BAD_REQUEST);
		if (st == ST_OK)
			assert_true(o.at_ms == wanted[i].at_ms);
		else
			assert_string_equal(status_detail(), wanted[i].error);
	}
}

/* No deadline is infinitely far away. */
static void
expire_conditions(void **state)
{
	static const struct {
		RespExpireOptions o;
		bool none, sooner, same, later; /* allowed where there is none, or one before, at, or after at_ms */
	} wanted[] = {
		{ { .at_ms = 100 }, true, true, true, true },
		{ { .at_ms = 100, .nx = true }, true, false, false, false },
		{ { .at_ms = 100, .xx = true }, false, true, true, true },
		{ { .at_ms = 100, .gt = true }, false, true, false, false },
		{ { .at_ms = 100, .lt = true }, true, false, false, true },
		{ { .at_ms = 100, .xx = true, .lt = true }, false, false, false, true },
	};

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		assert_int_equal(resp_expire_allowed(&wanted[i].o, 0), wanted[i].none);
		assert_int_equal(resp_expire_allowed(&wanted[i].o, 99), wanted[i].sooner);
		assert_int_equal(resp_expire_allowed(&wanted[i].o, 100), wanted[i].same);
		assert_int_equal(resp_expire_allowed(&wanted[i].o, 101), wanted[i].later);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(set_options),
		cmocka_unit_test(expire_options),
		cmocka_unit_test(expire_conditions),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
