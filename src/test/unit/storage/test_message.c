/* test_message.c - a message comes back from the log as it was made, and a malformed one is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/message.h"

static void
a_message_survives_the_log(void **state)
{
	Buf value = { 0 }, body = { 0 };
	Reader r;
	Op op;

	(void) state;
	assert_int_equal(message_make(CHANNEL_SHARD, slice_str("news"), slice_str("text"), &value, &op), ST_OK);
	op.cause = CAUSE_APPEND;
	assert_int_equal(op_encode(&body, &op), ST_OK);
	r = reader_of(body.data, body.len);
	assert_int_equal(op_decode(&r, &op), ST_OK);
	assert_true(slice_eq(op_watched_key(&op), slice_str("\xc1news")));
	assert_true(slice_eq(message_payload(&op), slice_str("text")));
	assert_int_equal(op.cause, CAUSE_APPEND);
	buf_free(&value);
	buf_free(&body);
}

static bool
is_sound(const char *value, size_t len)
{
	return op_is_sound(&(Op){ .kind = OP_MESSAGE, .key = message_key(), .value = slice_of(value, len) });
}

static void
malformed_messages_are_refused(void **state)
{
	Op good = { .kind = OP_MESSAGE, .key = message_key(), .value = slice_of("\1\0\0\0\xc0", 5) }, op;

	(void) state;
	assert_true(op_is_sound(&good));
	assert_false(is_sound("\1\0\0\0", 4));
	assert_false(is_sound("\0\0\0\0\xc0", 5));
	assert_false(is_sound("\2\0\0\0\xc0", 5));
	assert_false(is_sound("\1\0\0\0\x01", 5)); /* a watcher of keys would get it */
	assert_false(is_sound("\1\0\0\0\xe0", 5));
	op = good;
	op.key = slice_of("\0a", 2); /* applying it would overwrite that key */
	assert_false(op_is_sound(&op));
	op = good;
	op.condition = COND_ABSENT;
	assert_false(op_is_sound(&op));
	op = good;
	op.flags = OP_TTL;
	assert_false(op_is_sound(&op));
}

static void
an_unknown_cause_is_that_of_the_kind(void **state)
{
	(void) state;
	assert_int_equal(cause_of(OP_PUT, 0, CAUSE_APPEND), CAUSE_APPEND);
	assert_int_equal(cause_of(OP_PUT, OP_TTL, CAUSE_LAST + 1), CAUSE_SET_EXPIRE);
	assert_int_equal(cause_of(OP_TOUCH, 0, CAUSE_KIND), CAUSE_PERSIST);
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(a_message_survives_the_log),
										cmocka_unit_test(malformed_messages_are_refused),
										cmocka_unit_test(an_unknown_cause_is_that_of_the_kind) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
