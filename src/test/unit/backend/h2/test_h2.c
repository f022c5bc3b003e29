/*
 * test_h2.c - a connection of HTTP/2 as stories: frames go in byte by byte, and events and frames come out as text.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "../../../../backend/h2/h2_internal.h"
#include "common/big_endian.h"

#define MUST(expr) assert_int_equal(expr, ST_OK)
#define BYTES(s) slice_of(s, sizeof(s) - 1)
#define POST BYTES("\x83")

static H2 h2;
static Buf in, out, story;
static const uint8_t zeros[WINDOW_DEFAULT + 1];

static void
on_field(void *arg, Slice name, Slice value)
{
	(void) name;
	MUST(buf_printf(arg, "%.*s; ", (int) value.len, (const char *) value.data));
}

static void
on_drop_fields(void *arg)
{
	MUST(buf_printf(arg, "drop; "));
}

static Status
on_begin(void *arg, H2Stream *s, bool too_large)
{
	return buf_printf(arg, "begin %u%s%s; ", s->id, s->ended ? " ended" : "", too_large ? " too large" : "");
}

static Status
on_data(void *arg, H2Stream *s, Slice bytes)
{
	return buf_printf(arg, "data %u: %zu%s; ", s->id, bytes.len, s->ended ? " ended" : "");
}

static void
on_reset(void *arg, H2Stream *s)
{
	MUST(buf_printf(arg, "reset %u; ", s->id));
}

static void
on_writable(void *arg, H2Stream *s)
{
	MUST(buf_printf(arg, "writable %u; ", s->id));
}

static const H2Events events = { on_field, on_drop_fields, on_begin, on_data, on_reset, on_writable };

static Status
feed(Slice bytes)
{
	for (size_t i = 0, used; i < bytes.len; i++) {
		MUST(buf_append(&in, bytes.data + i, 1));
		KV_TRY(h2_receive(&h2, slice_buf(&in), &used));
		assert_true(used == 0 || used == in.len);
		in.len -= used;
	}
	return ST_OK;
}

static Status
frame(FrameType type, uint8_t flags, uint32_t id, Slice payload)
{
	Buf bytes = { 0 };
	Status st;

	MUST(h2_put_frame(&bytes, (Frame){ (uint8_t) type, flags, id, payload }));
	st = feed(slice_buf(&bytes));
	buf_free(&bytes);
	return st;
}

static Status
number_frame(FrameType type, uint32_t id, uint32_t number)
{
	uint8_t payload[4];

	put_big_u32(payload, number);
	return frame(type, 0, id, slice_of(payload, sizeof payload));
}

static Status
setting(uint8_t name, uint32_t value)
{
	uint8_t payload[SETTING_BYTES] = { 0, name };

	put_big_u32(payload + 2, value);
	return frame(FRAME_SETTINGS, 0, 0, slice_of(payload, sizeof payload));
}

/* The events, and then the frames: each with its stream, and its length or its number. */
static void
expect(const char *expected)
{
	static const char *const names[] = { "DATA", "HEADERS", "",       "RST",   "SETTINGS",
										 "",     "PING",    "GOAWAY", "WINDOW" };

	for (size_t at = 0; at < out.len; at += H2_FRAME_HEAD + (get_big_u32(out.data + at) >> 8)) {
		const uint8_t *p = out.data + at;
		uint32_t number = get_big_u32(p) >> 8;

		if (p[3] == FRAME_RST_STREAM || p[3] == FRAME_WINDOW_UPDATE || p[3] == FRAME_GOAWAY)
			number = get_big_u32(p + H2_FRAME_HEAD + (p[3] == FRAME_GOAWAY ? 4 : 0));
		MUST(buf_printf(&story, "%s %u: %u; ", names[p[3]], get_big_u32(p + 5), number));
	}
	MUST(buf_append(&story, "", 1));
	if (expected != NULL)
		assert_string_equal((const char *) story.data, expected);
	story.len = out.len = 0;
}

static H2Stream *
open_stream(uint32_t id)
{
	MUST(frame(FRAME_HEADERS, FLAG_END_HEADERS, id, POST));
	expect(NULL);
	return h2_find_stream(&h2, id);
}

static size_t
send_zeros(H2Stream *s, size_t len)
{
	size_t sent;

	MUST(h2_send_data(&h2, s, slice_of(zeros, len), &sent));
	return sent;
}

static int
begin(void **state)
{
	(void) state;
	MUST(h2_begin(&h2, &events, &story, &out));
	expect("SETTINGS 0: 18; WINDOW 0: 16711681; ");
	MUST(feed(slice_str(H2_PREFACE)));
	MUST(setting(99, 1));
	expect("SETTINGS 0: 0; ");
	return 0;
}

static int
end(void **state)
{
	(void) state;
	h2_free(&h2);
	buf_free(&in);
	buf_free(&out);
	buf_free(&story);
	return 0;
}

static void
a_request_and_its_answer(void **state)
{
	H2Stream *s;

	(void) state;
	MUST(frame(FRAME_HEADERS, FLAG_PADDED | FLAG_PRIORITY, 1, BYTES("\2prio.\x83pp")));
	MUST(frame(FRAME_CONTINUATION, FLAG_END_HEADERS, 1, BYTES("\x86")));
	MUST(frame((FrameType) 77, 0, 1, BYTES("unknown")));
	MUST(frame(FRAME_DATA, FLAG_PADDED, 1, BYTES("\1xyzp")));
	MUST(frame(FRAME_PING, 0, 0, BYTES("12345678")));
	MUST(frame(FRAME_HEADERS, FLAG_END_HEADERS | FLAG_END_STREAM, 1, BYTES("")));
	expect("POST; http; begin 1; data 1: 3; drop; data 1: 0 ended; PING 0: 8; ");
	s = h2_find_stream(&h2, 1);
	MUST(h2_send_headers(&h2, s, POST));
	assert_int_equal(send_zeros(s, 20000), 20000);
	MUST(h2_end_stream(&h2, s, POST));
	expect("HEADERS 1: 1; DATA 1: 16384; DATA 1: 3616; HEADERS 1: 1; ");
	assert_int_equal(h2.streams, 0);
}

static void
a_closed_stream_still_fills_the_table(void **state)
{
	(void) state;
	MUST(h2_end_stream(&h2, open_stream(1), POST));
	MUST(frame(FRAME_DATA, 0, 1, BYTES("late")));
	MUST(frame(FRAME_HEADERS, FLAG_END_HEADERS | FLAG_END_STREAM, 1, BYTES("\x40\1n\1v")));
	MUST(frame(FRAME_HEADERS, FLAG_END_HEADERS | FLAG_END_STREAM, 3, BYTES("\xbe")));
	expect("v; drop; v; begin 3 ended; HEADERS 1: 1; RST 1: 0; ");
}

static void
windows_of_streams(void **state)
{
	H2Stream *s = open_stream(1);

	(void) state;
	assert_int_equal(send_zeros(s, 100), 100);
	MUST(setting(SETTING_WINDOW, 40)); /* its window is -60 now */
	assert_int_equal(send_zeros(s, 100), 0);
	MUST(number_frame(FRAME_WINDOW_UPDATE, 1, 60));
	expect("DATA 1: 100; SETTINGS 0: 0; ");
	MUST(setting(SETTING_WINDOW, 47));
	assert_int_equal(send_zeros(s, 100), 7);
	expect("writable 1; SETTINGS 0: 0; DATA 1: 7; ");
	MUST(number_frame(FRAME_WINDOW_UPDATE, 1, 5));
	MUST(number_frame(FRAME_WINDOW_UPDATE, 1, WINDOW_MAX));
	expect("writable 1; reset 1; RST 1: 3; ");
}

static void
the_window_of_the_connection(void **state)
{
	H2Stream *first = open_stream(1), *second = open_stream(3), *third = open_stream(5);

	(void) state;
	assert_int_equal(send_zeros(first, WINDOW_DEFAULT - 1), WINDOW_DEFAULT - 1);
	assert_int_equal(send_zeros(third, 2), 1);
	assert_int_equal(send_zeros(first, 1) + send_zeros(second, 1), 0);
	expect(NULL);
	MUST(number_frame(FRAME_RST_STREAM, 3, H2_CANCEL));
	MUST(number_frame(FRAME_WINDOW_UPDATE, 0, 1));
	expect("reset 3; writable 5; writable 1; ");
}

static void
windows_for_the_client(void **state)
{
	H2Stream *s = open_stream(1);

	(void) state;
	for (int i = 0; i < H2_STREAM_WINDOW / H2_FRAME_MAX; i++)
		MUST(frame(FRAME_DATA, 0, 1, slice_of(zeros, H2_FRAME_MAX)));
	story.len = 0;
	MUST(h2_grant_stream(&h2, s));
	MUST(h2_grant_connection(&h2));
	expect("WINDOW 1: 1048576; ");
	for (int i = 0; i < H2_STREAM_WINDOW / H2_FRAME_MAX; i++)
		MUST(frame(FRAME_DATA, 0, 1, slice_of(zeros, H2_FRAME_MAX)));
	story.len = 0;
	MUST(frame(FRAME_DATA, 0, 1, BYTES("x")));
	expect("reset 1; RST 1: 3; ");
}

static void
after_a_goaway(void **state)
{
	H2Stream *s = open_stream(1);

	(void) state;
	MUST(h2_go_away(&h2, H2_NO_ERROR, "bye"));
	MUST(frame(FRAME_HEADERS, FLAG_END_HEADERS, 3, POST));
	MUST(setting(SETTING_TABLE_SIZE, 0));
	MUST(h2_send_headers(&h2, s, POST)); /* with a byte that confirms the size */
	MUST(h2_send_headers(&h2, s, POST));
	expect("POST; drop; GOAWAY 0: 0; RST 3: 7; SETTINGS 0: 0; HEADERS 1: 2; HEADERS 1: 1; ");
}

static void
errors_of_the_connection(void **state)
{
	const struct {
		Frame frame;
		H2Error error;
	} cases[] = {
		{ { FRAME_DATA, 0, 0, BYTES("") }, H2_PROTOCOL_ERROR },
		{ { FRAME_DATA, FLAG_PADDED, 1, BYTES("\3xy") }, H2_PROTOCOL_ERROR },
		{ { FRAME_DATA, 0, 1, { zeros, H2_FRAME_MAX + 1 } }, H2_FRAME_SIZE_ERROR },
		{ { FRAME_HEADERS, FLAG_PRIORITY, 3, BYTES("abcd") }, H2_PROTOCOL_ERROR },
		{ { FRAME_HEADERS, FLAG_END_HEADERS, 3, BYTES("\x80") }, H2_COMPRESSION_ERROR },
		{ { FRAME_CONTINUATION, FLAG_END_HEADERS, 1, POST }, H2_PROTOCOL_ERROR },
		{ { FRAME_RST_STREAM, 0, 3, BYTES("abcd") }, H2_PROTOCOL_ERROR },
		{ { FRAME_RST_STREAM, 0, 1, BYTES("abc") }, H2_FRAME_SIZE_ERROR },
		{ { FRAME_SETTINGS, 0, 1, BYTES("") }, H2_PROTOCOL_ERROR },
		{ { FRAME_SETTINGS, 0, 0, BYTES("abcde") }, H2_FRAME_SIZE_ERROR },
		{ { FRAME_SETTINGS, 0, 0, BYTES("\0\4\x80\0\0\0") }, H2_FLOW_CONTROL_ERROR },
		{ { FRAME_SETTINGS, 0, 0, BYTES("\0\5\0\0\0\1") }, H2_PROTOCOL_ERROR },
		{ { FRAME_PING, 0, 0, BYTES("1234567") }, H2_FRAME_SIZE_ERROR },
		{ { FRAME_WINDOW_UPDATE, 0, 0, { zeros, 4 } }, H2_PROTOCOL_ERROR },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		const Frame *f = &cases[i].frame;
		char expected[32];

		(void) begin(state);
		(void) open_stream(1);
		assert_int_equal(frame((FrameType) f->type, f->flags, f->id, f->payload), ST_PROTOCOL);
		snprintf(expected, sizeof expected, "GOAWAY 0: %d; ", (int) cases[i].error);
		expect(expected);
		(void) end(state);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_request_and_its_answer, begin, end),
		cmocka_unit_test_setup_teardown(a_closed_stream_still_fills_the_table, begin, end),
		cmocka_unit_test_setup_teardown(windows_of_streams, begin, end),
		cmocka_unit_test_setup_teardown(the_window_of_the_connection, begin, end),
		cmocka_unit_test_setup_teardown(windows_for_the_client, begin, end),
		cmocka_unit_test_setup_teardown(after_a_goaway, begin, end),
		cmocka_unit_test(errors_of_the_connection),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
