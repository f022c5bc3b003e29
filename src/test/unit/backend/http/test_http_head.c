/*
 * test_http_head.c - heads of requests: what is understood, and what is refused. Each request goes in whole and byte by
 * byte.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/http/http_client.h"
#include "common/config.h"

static Status
parse(const char *text, size_t len, HttpHead *h)
{
	Slice in = slice_of(text, len);
	size_t searched = 0, end = 0, looked_once = 0, end_at_once;
	Status st = ST_OK, once = http_head_end(in, &looked_once, &end_at_once);

	for (size_t n = 1; n <= len && end == 0 && st == ST_OK; n++)
		st = http_head_end(slice_of(text, n), &searched, &end);
	assert_int_equal(st, once);
	assert_int_equal(end, end_at_once);
	if (st != ST_OK)
		return st;
	assert_int_not_equal(end, 0);
	return http_head_parse(slice_of(text, end), h);
}

#define PARSE(text, h) parse(text, sizeof(text) - 1, h)

static void
assert_slice(Slice s, const char *text)
{
	assert_int_equal(s.len, strlen(text));
	assert_memory_equal(s.data, text, s.len);
}

static void
what_is_understood(void **state)
{
	HttpHead h;

	(void) state;
	assert_int_equal(
		PARSE("GET /a%2Fb//c?x=1?y HTTP/1.1\r\nhOST: \t h:1 \r\nX-Any: \xc3\xa4\r\nAccept: a/b\r\n\r\nGET",
			  &h),
		ST_OK);
	assert_int_equal(h.method, HTTP_GET);
	assert_slice(h.path, "/a%2Fb//c");
	assert_slice(h.query, "x=1?y");
	assert_slice(h.host, "h:1");
	assert_slice(h.accept, "a/b");
	assert_true(h.keep_alive && !h.old && !h.chunked && h.origin.data == NULL);

	assert_int_equal(
		PARSE(
			"PUT http://other:2/k HTTP/1.1\r\nHost: h\r\nContent-Length: 012\r\nConnection: a, Close\r\n\r\n",
			&h),
		ST_OK);
	assert_int_equal(h.method, HTTP_PUT);
	assert_slice(h.path, "/k");
	assert_slice(h.host, "other:2");
	assert_int_equal(h.body, 12);
	assert_false(h.keep_alive);

	assert_int_equal(PARSE("HEAD / HTTP/1.0\r\n\r\n", &h), ST_OK);
	assert_true(h.old && !h.keep_alive && h.host.data == NULL);
	assert_int_equal(PARSE("HEAD / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", &h), ST_OK);
	assert_true(h.keep_alive);
	assert_int_equal(
		PARSE("POST / HTTP/1.1\r\nHost:\r\nTransfer-Encoding: Chunked\r\nExpect: 100-Continue\r\n\r\n", &h),
		ST_OK);
	assert_true(h.chunked && h.expects_continue);
}

#define LINE "GET / HTTP/1.1\r\n"
#define HOST LINE "Host: h\r\n"

/* Nearly every row is something that a server was once fooled with. */
static void
what_is_refused(void **state)
{
	static const struct {
		const char *text;
		size_t len;
	} rows[] = {
#define ROW(text) { text, sizeof(text) - 1 }
		ROW("GET / HTTP/1.1\nHost: h\r\n\r\n"),
		ROW(HOST "A: b\n\r\n"),
		ROW(HOST "A: b\rc\r\n\r\n"),
		ROW(HOST "A: b\0c\r\n\r\n"),
		ROW(HOST "A: b\x7f\r\n\r\n"),
		ROW(HOST "Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n"),
		ROW(HOST "Content-Length: 3\r\nContent-Length: 4\r\n\r\n"),
		ROW(HOST "Content-Length: 3\r\nContent-Length: 3\r\n\r\n"),
		ROW(HOST "Content-Length: 3, 3\r\n\r\n"),
		ROW(HOST "Content-Length: +3\r\n\r\n"),
		ROW(HOST "Content-Length: 0x3\r\n\r\n"),
		ROW(HOST "Content-Length:\r\n\r\n"),
		ROW(HOST "Content-Length: 9999999999999999999\r\n\r\n"),
		ROW(HOST "Content-Length : 28\r\n\r\n"),
		ROW(HOST "Transfer-Encoding: gzip\r\n\r\n"),
		ROW(HOST "Transfer-Encoding: gzip, chunked\r\n\r\n"),
		ROW(HOST "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n"),
		ROW("GET / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n"),
		ROW(HOST "A: b\r\n c\r\n\r\n"),
		ROW(LINE " Host: h\r\n\r\n"),
		ROW(HOST "Host: h\r\n\r\n"),
		ROW(LINE "\r\n"),
		ROW(LINE "Host: a b\r\n\r\n"),
		ROW(LINE "Host: a/b\r\n\r\n"),
		ROW(HOST "no colon\r\n\r\n"),
		ROW(HOST ": no name\r\n\r\n"),
		ROW(HOST "Expect: more\r\n\r\n"),
		ROW("GET  / HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET /a b HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET /\xc3\xa4 HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET a HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET * HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET /#a HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET / HTTP/1.1 \r\nHost: h\r\n\r\n"),
		ROW("GET / HTTP/2.0\r\nHost: h\r\n\r\n"),
		ROW("GET / http/1.1\r\nHost: h\r\n\r\n"),
		ROW("GET /\r\nHost: h\r\n\r\n"),
		ROW("GET HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("G(T / HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW(" / HTTP/1.1\r\nHost: h\r\n\r\n"),
		ROW("\r\n"),
#undef ROW
	};
	HttpHead h;

	(void) state;
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		if (parse(rows[i].text, rows[i].len, &h) != ST_BAD_REQUEST)
			fail_msg("taken, but it should be refused:\n%s", rows[i].text);
}

/* As many bytes and fields as may be, and one more. */
static void
limits(void **state)
{
	static const char end[4] = { '\r', '\n', '\r', '\n' };
	static char text[HTTP_HEAD_MAX + 8];
	HttpHead h;
	size_t n;

	(void) state;
	for (int more = 0; more <= 1; more++) {
		n = (size_t) snprintf(text, sizeof text, HOST "A: ");
		memset(text + n, 'a', sizeof text - n);
		memcpy(text + HTTP_HEAD_MAX - 4 + more, end, sizeof end);
		assert_int_equal(parse(text, HTTP_HEAD_MAX + (size_t) more, &h), more != 0 ? ST_BAD_REQUEST : ST_OK);
	}
	for (int more = 0; more <= 1; more++) {
		n = (size_t) snprintf(text, sizeof text, HOST);
		for (int i = 1; i < HTTP_FIELDS_MAX + more; i++)
			n += (size_t) snprintf(text + n, sizeof text - n, "A: b\r\n");
		n += (size_t) snprintf(text + n, sizeof text - n, "\r\n");
		assert_int_equal(parse(text, n, &h), more != 0 ? ST_BAD_REQUEST : ST_OK);
	}
}

static void
who_may_ask(void **state)
{
	static const struct {
		const char *host, *origin;
		bool local, good;
	} rows[] = {
		{ "localhost:7400", NULL, true, true },
		{ "127.0.0.1:7400", NULL, true, true },
		{ "[::1]:7400", NULL, true, true },
		{ "box", NULL, true, true },
		{ "a.localhost", NULL, true, true },
		{ NULL, NULL, true, true }, /* HTTP/1.0; every browser sends one */
		{ "KV.example.com:7400", NULL, true, true },
		{ "kv.example.com.evil.org", NULL, true, false },
		{ "evil.org", NULL, true, false },
		{ "evil.org:7400", NULL, true, false },
		{ "127.0.0.1.evil.org", NULL, true, false },
		{ "evillocalhost.org", NULL, true, false },
		{ "evil.org", NULL, false, true },
		{ "localhost:7400", "http://localhost:7400", true, true },
		{ "h:1", "https://H:1", false, true },
		{ "localhost:7400", "http://localhost:7401", true, false },
		{ "localhost:7400", "http://evil.org", true, false },
		{ "h", "http://evil.org", false, false },
		{ "h", "null", false, false },
		{ "h", "", false, false },
		{ "h", "file://h", false, false },
		{ NULL, "http://evil.org", false, false },
	};

	(void) state;
	config_init();
	snprintf(config.advertise_address, sizeof config.advertise_address, "kv.example.com:7400");
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		HttpHead h = { 0 };

		if (rows[i].host != NULL)
			h.host = slice_str(rows[i].host);
		if (rows[i].origin != NULL)
			h.origin = slice_str(rows[i].origin);
		if ((http_guard(&h, rows[i].local) == ST_OK) != rows[i].good)
			fail_msg("row %zu: Host %s, Origin %s", i, rows[i].host, rows[i].origin);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_understood),
		cmocka_unit_test(what_is_refused),
		cmocka_unit_test(limits),
		cmocka_unit_test(who_may_ask),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
