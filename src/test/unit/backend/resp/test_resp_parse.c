/*
 * test_resp_parse.c - requests of the Redis protocol: each goes in whole, byte by byte, and in pieces that move.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/syntax/resp_parse.h"

#define MAX_VALUE 100
#define MAX_REQUEST 1000

/* What was found in `text`: "GET|a b;" for a request, "-;" for an empty one, "!reason;", "?" for what is not whole. */
static void
parse(const char *text, size_t len, size_t step, char *said, size_t size)
{
	RespParser p = { .max_value = MAX_VALUE, .max_request = MAX_REQUEST };
	RespFound found = RESP_MORE;
	uint8_t *in = NULL; /* on the heap, as long as what has come: each byte behind it is noticed */
	size_t have = 0, at = 0, used, n = 0;

	while (found != RESP_BROKEN) {
		found = resp_parse(&p, slice_of(in + at, have - at), &used);
		assert_true(used <= have - at);
		if (found == RESP_REQUEST) {
			int count;
			const Slice *arg = resp_args(&p, &count);
			Slice home = in != NULL && in[at] == '*' ? slice_of(in + at, used) : slice_buf(&p.copies);

			assert_true(count > 0);
			for (int i = 0; i < count; i++) {
				assert_true(arg[i].data > home.data && arg[i].data + arg[i].len <= home.data + home.len);
				n += (size_t) snprintf(said + n, size - n, "%s%.*s", i > 0 ? "|" : "", (int) arg[i].len,
									   (const char *) arg[i].data);
			}
		}
		at += used;
		if (found == RESP_REFUSED || found == RESP_BROKEN)
			n += (size_t) snprintf(said + n, size - n, "!%s", status_detail());
		if (found != RESP_MORE) {
			n += (size_t) snprintf(said + n, size - n, "%s;", found == RESP_NOTHING ? "-" : "");
			continue;
		}
		if (have == len)
			break;
		step = step < len - have ? step : len - have;
		{ /* elsewhere, without what is used up */
			uint8_t *moved = malloc(have - at + step);

			assert_non_null(moved);
			if (have > at)
				memcpy(moved, in + at, have - at);
			memcpy(moved + have - at, text + have, step);
			free(in);
			in = moved;
			text += at;
			len -= at;
			have += step - at;
			at = 0;
		}
	}
	if (found == RESP_MORE && (have > at || resp_refusing(&p)))
		snprintf(said + n, size - n, "?");
	free(in);
	buf_free(&p.args.buf);
	buf_free(&p.copies);
}

static void
check_bytes(const char *text, size_t len, const char *expected)
{
	for (size_t step = 1; step <= len; step += 1 + step / 2) {
		char said[2048] = "";

		parse(text, len, step, said, sizeof said);
		assert_string_equal(said, expected);
	}
}

#define CHECK(text, expected) check_bytes(text, sizeof(text) - 1, expected)

static void
arrays(void **state)
{
	(void) state;
	CHECK("*2\r\n$3\r\nGET\r\n$3\r\na b\r\n", "GET|a b;");
	CHECK("*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nECHO\r\n$0\r\n\r\n", "PING;ECHO|;");
	CHECK("*0\r\n*-1\r\n*1\r\n$1\r\nx\r\n", "-;-;x;");
	CHECK("*1\r\n$4\r\nPINGab*1\r\n$1\r\nx\r\n", "PING;x;"); /* what ends a string is not looked at */
	CHECK("*2\r\n$3\r\nGET\r\n$1", "?");
	CHECK("*2\r\n$3\r\nGET\r\n$2\r\na", "?");
	CHECK("*", "?");
}

/* The words are those of Redis. */
static void
bad_arrays(void **state)
{
	static const char *const counts[] = { "01", " 1", "+1",         "-0",
										  "1x", "",   "2147483648", "99999999999999999999" };
	static const char *const sizes[] = { "-1", "x", "", "01", "536870913", "99999999999999999999" };
	char text[64];

	(void) state;
	for (size_t i = 0; i < sizeof counts / sizeof *counts; i++)
		check_bytes(text, (size_t) snprintf(text, sizeof text, "*%s\r\n", counts[i]),
					"!invalid multibulk length;");
	for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
		check_bytes(text, (size_t) snprintf(text, sizeof text, "*2\r\n$1\r\na\r\n$%s\r\n", sizes[i]),
					"!invalid bulk length;");
	CHECK("*1\r\nfoo\r\n", "!expected '$', got 'f';");
	CHECK("*1\r\n$1\r\nx\r\n*01\r\n$1\r\nx\r\n", "x;!invalid multibulk length;");
}

static void
lines(void **state)
{
	(void) state;
	CHECK("GET a\nGET b\r\n", "GET|a;GET|b;");
	CHECK("\r\n\n  \n PING \t\n", "-;-;-;PING;");
	CHECK("SET x \"a\\x41\\tb\\\"\\q\" ''\n", "SET|x|aA\tb\"q|;");
	CHECK("SET 'it\\'s \\n' a\"b c\"\n", "SET|it's \\n|ab c;");
	CHECK("SET \"\\x4\" \"\\xag\"\n", "SET|x4|xag;");
	CHECK("GET \"a\n", "!unbalanced quotes in request;");
	CHECK("GET 'a'b\n", "!unbalanced quotes in request;");
	CHECK("GET \"a\\\"\n", "!unbalanced quotes in request;");
	CHECK("GET", "?");
}

static void
endless_lines(void **state)
{
	static const char *const begins[] = { "", "*", "*1\r\n$" };
	static const char *const why[] = { "!too big inline request;", "!too big mbulk count string;",
									   "!too big bulk count string;" };
	size_t len = RESP_LINE_MAX + 10;
	char *text = malloc(len), said[128];

	(void) state;
	assert_non_null(text);
	for (size_t i = 0; i < 3; i++) {
		memset(text, '1', len);
		memcpy(text, begins[i], strlen(begins[i]));
		parse(text, len, 1000, said, sizeof said);
		assert_string_equal(said, why[i]);
	}
	free(text);
}

/* It is thrown away as it comes; what follows is answered. */
static void
too_large(void **state)
{
	static const char tail[] = "\r\n$1\r\nx\r\n*1\r\n$4\r\nPING\r\n";
	char text[4096];
	size_t n = (size_t) snprintf(text, sizeof text, "*3\r\n$3\r\nSET\r\n$%d\r\n", 500);
	RespParser p = { .max_value = MAX_VALUE, .max_request = MAX_REQUEST };
	size_t used;

	(void) state;
	memset(text + n, 'v', 500);
	memcpy(text + n + 500, tail, sizeof tail);
	check_bytes(text, n + 500 + sizeof tail - 1,
				"!string exceeds maximum allowed size (proto-max-bulk-len);PING;");
	assert_int_equal(resp_parse(&p, slice_of(text, n + 100), &used), RESP_MORE);
	assert_int_equal(used, n + 100); /* nothing of it is kept */
	assert_true(resp_refusing(&p) && resp_coming(&p));
	buf_free(&p.args.buf);
	buf_free(&p.copies);

	n = (size_t) snprintf(text, sizeof text, "*20\r\n");
	for (int i = 0; i < 20; i++)
		n += (size_t) snprintf(text + n, sizeof text - n, "$80\r\n%080d\r\n", i);
	n += (size_t) snprintf(text + n, sizeof text - n, "PING\r\n");
	check_bytes(text, n, "!request exceeds maximum allowed size of 1000 bytes;PING;");
}

/* No memory for what is announced. */
static void
announced(void **state)
{
	static const char text[] = "*2147483647\r\n$100\r\n";
	RespParser p = { .max_value = MAX_VALUE, .max_request = MAX_REQUEST };
	size_t used;

	(void) state;
	assert_int_equal(resp_parse(&p, slice_of(text, sizeof text - 1), &used), RESP_MORE);
	assert_int_equal(p.args.buf.cap, 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(arrays),        cmocka_unit_test(bad_arrays), cmocka_unit_test(lines),
		cmocka_unit_test(endless_lines), cmocka_unit_test(too_large),  cmocka_unit_test(announced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
