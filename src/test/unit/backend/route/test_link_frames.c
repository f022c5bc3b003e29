/* test_link_frames.c - frames come back as they were put, and none is read beyond its end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backend/link_frames.h"

#define ID UINT64_C(0x0102030405060708)

/* `all` is one frame, and no shorter part of it is. */
static Slice
payload_of(const Buf *all, FrameKind kind)
{
	Frame f;

	for (size_t len = 0; len <= all->len; len++) {
		assert_true(frame_take(slice_of(all->data, len), LINK_FRAME_MAX, &f));
		assert_int_equal(f.size, len == all->len ? len : 0);
	}
	assert_int_equal(f.kind, kind);
	assert_int_equal(f.id, ID);
	return f.payload;
}

static void
a_frame_has_its_layout_and_a_limit(void **state)
{
	Buf b = { 0 };
	Frame f;

	(void) state;
	assert_int_equal(frame_put(&b, FRAME_AUTH, ID, slice_str("xyz")), ST_OK);
	assert_true(slice_eq(slice_buf(&b), slice_of("\3\0\0\0\1\10\7\6\5\4\3\2\1xyz", 16)));
	assert_true(slice_eq(payload_of(&b, FRAME_AUTH), slice_str("xyz")));
	assert_true(frame_take(slice_buf(&b), 3, &f));
	assert_false(frame_take(slice_of(b.data, b.len - 3), 2, &f));
	buf_free(&b);
}

static void
check_request(const IdentifiedTry *identified, FrameKind kind)
{
	const RequestFrame q = { ID + 1,     ID + 2, 4, slice_str("who"), slice_str("context"), slice_str("PING"),
							 *identified };
	RequestFrame got = { 0 };
	Buf b = { 0 };
	Slice all;

	assert_int_equal(frame_put_request(&b, ID, &q), ST_OK);
	all = payload_of(&b, kind);
	for (size_t len = 0; len <= all.len; len++)
		assert_int_equal(frame_read_request(&(Frame){ kind, .payload = slice_of(all.data, len) }, &got),
						 len >= all.len - q.requests.len + identified->answered);
	assert_true(got.cutoff_ms == q.cutoff_ms && got.told_version == q.told_version &&
				got.protocol == q.protocol);
	assert_true(slice_eq(got.sender, q.sender) && slice_eq(got.context, q.context) &&
				slice_eq(got.requests, q.requests));
	assert_memory_equal(&got.identified.id, &identified->id, sizeof identified->id);
	assert_true(got.identified.recalls == identified->recalls &&
				got.identified.answered == identified->answered);
	assert_true(got.identified.begins == identified->begins &&
				got.identified.one_ends == identified->one_ends &&
				slice_eq(got.identified.earlier, identified->earlier));
	buf_free(&b);
}

static void
a_request_comes_back(void **state)
{
	const RequestId id = { { 1, 2, [REQUEST_ID_BYTES - 1] = 3 }, ID + 3 };

	(void) state;
	check_request(&(IdentifiedTry){ 0 }, FRAME_REQUEST);
	check_request(&(IdentifiedTry){ id, .begins = 5, .one_ends = 6, .earlier = slice_str("entries") },
				  FRAME_IDENTIFIED);
	check_request(&(IdentifiedTry){ id, .recalls = true, .answered = 2 }, FRAME_RECALL);
}

static void
check_answer(AnswerEnd end, uint16_t shard)
{
	const AnswerFrame a = { end, 70000, ID + 1, slice_str("context"), slice_str("+OK"), shard };
	AnswerFrame got = { 0 };
	Buf b = { 0 };
	Slice all;

	assert_int_equal(frame_put_answer(&b, ID, &a), ST_OK);
	all = payload_of(&b, FRAME_ANSWER);
	for (size_t len = 0; len <= all.len; len++)
		assert_int_equal(frame_read_answer(slice_of(all.data, len), &got), len >= all.len - a.answers.len);
	assert_true(got.end == a.end && got.done == a.done && got.told_version == a.told_version);
	assert_true(slice_eq(got.context, a.context) && slice_eq(got.answers, a.answers));
	assert_int_equal(got.shard, shard);
	b.data[b.len - all.len] = ANSWER_DENIED + 1;
	assert_false(frame_read_answer(all, &got));
	buf_free(&b);
}

static void
an_answer_comes_back(void **state)
{
	(void) state;
	check_answer(ANSWER_FAILED, 0);
	check_answer(ANSWER_REDIRECTED, 700);
}

static void
only_the_last_piece_of_a_long_answer_ends_it(void **state)
{
	Buf answers = { 0 }, b = { 0 }, joined = { 0 };
	AnswerFrame a = { .end = ANSWER_COMPLETE, .done = 9 };
	Frame f;

	(void) state;
	for (uint64_t i = 0; answers.len <= LINK_WINDOW_BYTES; i++)
		assert_int_equal(buf_append(&answers, &i, sizeof i), ST_OK);
	a.answers = slice_buf(&answers);
	assert_int_equal(frame_put_answer(&b, ID, &a), ST_OK);
	for (Slice rest = slice_buf(&b); rest.len > 0; rest = slice_after(rest, f.size)) {
		assert_true(frame_take(rest, LINK_WINDOW_BYTES, &f));
		assert_true(frame_read_answer(f.payload, &a));
		assert_int_equal(a.end, f.size == rest.len ? ANSWER_COMPLETE : ANSWER_CONTINUES);
		assert_int_equal(a.done, f.size == rest.len ? 9 : 0);
		assert_int_equal(buf_append_slice(&joined, a.answers), ST_OK);
	}
	assert_true(slice_eq(slice_buf(&joined), slice_buf(&answers)));
	buf_free(&answers);
	buf_free(&joined);
	buf_free(&b);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_frame_has_its_layout_and_a_limit),
		cmocka_unit_test(a_request_comes_back),
		cmocka_unit_test(an_answer_comes_back),
		cmocka_unit_test(only_the_last_piece_of_a_long_answer_ends_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
