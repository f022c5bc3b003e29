/*
 * test_copy.c - the passes of a copy, told as stories, and their bytes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "shard/copy.h"

static CopyProgress p;
static CopyAsk ask;

/* The next page is asked for, and comes: it shows the source as of `at`. last "": the pass ends with it. */
static void
get(uint64_t at, const char *last)
{
	CopyPage page = { .at = at, .ranges = at, .more = last[0] != '\0', .last = slice_str(last) };

	assert_true(copy_goes_on(&p));
	copy_ask(&p, &ask);
	assert_true(at >= ask.least);
	assert_int_equal(copy_got(&p, &page), ST_OK);
}

static int
begin(void **state)
{
	(void) state;
	copy_begin(&p, 7, 100);
	return 0;
}

static int
end(void **state)
{
	(void) state;
	copy_free(&p);
	return 0;
}

static void
all_then_changes(void **state)
{
	(void) state;
	assert_false(copy_goes_on(&p));
	copy_pass(&p, 0);
	get(110, "c");
	assert_int_equal(ask.since, 0);
	assert_int_equal(ask.ranges, 100);
	get(130, "f");
	assert_true(slice_eq(slice_buf(&p.last), slice_str("f")));
	assert_int_equal(ask.ranges, 110);
	get(150, "");
	assert_false(copy_goes_on(&p));
	assert_true(p.copied && p.since == 110 &&
				p.last.len == 0); /* what changed behind the first page comes again */

	copy_pass(&p, 160);
	get(170, "");
	assert_int_equal(ask.since, 110);
	assert_int_equal(ask.ranges, 150);
	assert_int_equal(ask.least, 160);
	assert_int_equal(p.since, 170);
}

/*
 * A page without entries, since there were so many range deletions: the pass goes on where it was. The next page may
 * come from a node that is behind the first one, and what it does not show has to come in the next pass.
 */
static void
nothing_but_range_deletions(void **state)
{
	CopyPage page = { .at = 150, .ranges = 120, .more = true };

	(void) state;
	copy_pass(&p, 140);
	assert_int_equal(copy_got(&p, &page), ST_OK);
	get(145, "c");
	assert_int_equal(ask.ranges, 120);
	assert_int_equal(ask.least, 140);
	page.ranges = 146;
	assert_int_equal(copy_got(&p, &page), ST_OK);
	get(155, "");
	assert_int_equal(ask.last.len, 1); /* behind c */
	assert_int_equal(p.since, 120);
}

/* What another mover left: the first pass goes on, a later one only if it shows enough. */
static void
another_mover_goes_on(void **state)
{
	(void) state;
	copy_pass(&p, 0);
	get(110, "c");
	copy_pass(&p, 200);
	get(210, "");
	assert_int_equal(ask.least, 110);
	copy_pass(&p, 0);
	get(220, "c");
	copy_pass(&p, 220);
	copy_ask(&p, &ask);
	assert_true(slice_eq(ask.last, slice_str("c")));
	copy_pass(&p, 221);
	copy_ask(&p, &ask);
	assert_true(ask.last.len == 0 && ask.since == 110 && ask.least == 221);
}

static void
bytes_and_back(void **state)
{
	const CopyAsk a = { .move = 1,
						.attempt = 2,
						.since = 3,
						.ranges = 4,
						.least = 5,
						.most = 6,
						.wait_ms = 7,
						.chunks = true,
						.lazy_zsets = true,
						.start = { 1, "g" },
						.end = { 2, "pq" },
						.last = slice_str("here") };
	CopyPage page = { .at = 1,
					  .ranges = 2,
					  .version = 3,
					  .more = true,
					  .count = 4,
					  .last = slice_str("k"),
					  .ops = slice_str("op") };
	uint8_t head[COPY_PAGE_HEAD];
	Buf b = { 0 };
	CopyAsk back;
	CopyPage again;

	(void) state;
	assert_int_equal(copy_ask_encode(&a, &b), ST_OK);
	assert_int_equal(copy_ask_decode(&back, slice_buf(&b)), ST_OK);
	assert_true(back.move == 1 && back.attempt == 2 && back.since == 3 && back.ranges == 4 &&
				back.least == 5);
	assert_true(back.most == 6 && back.wait_ms == 7 && back.chunks && back.lazy_zsets &&
				back.start.len == 1 && back.end.bytes[1] == 'q');
	assert_true(slice_eq(back.last, a.last));
	for (size_t n = 0; n < b.len - a.last.len; n++)
		assert_int_equal(copy_ask_decode(&back, slice_of(b.data, n)), ST_CORRUPT);

	buf_clear(&b);
	copy_page_head(&page, head);
	assert_int_equal(buf_append(&b, head, sizeof head), ST_OK);
	assert_int_equal(buf_append(&b, "kop", 3), ST_OK);
	assert_int_equal(copy_page_decode(&again, slice_buf(&b)), ST_OK);
	assert_true(again.more && again.count == 4 && again.version == 3 && again.ranges == 2);
	assert_true(slice_eq(again.last, page.last) && slice_eq(again.ops, page.ops));
	for (size_t n = 0; n <= COPY_PAGE_HEAD; n++)
		assert_int_equal(copy_page_decode(&again, slice_of(b.data, n)), ST_CORRUPT);

	copy_pass(&p, 0);
	get(110, "c");
	buf_clear(&b);
	assert_int_equal(copy_progress_encode(&p, &b), ST_OK);
	copy_begin(&p, 7, 0);
	assert_int_equal(copy_progress_decode(&p, slice_buf(&b)), ST_OK);
	assert_true(p.since == 100 && p.ranges == 110 && p.begun == 110 && !p.copied);
	assert_true(slice_eq(slice_buf(&p.last), slice_str("c")));
	assert_int_equal(copy_progress_decode(&p, slice_of(b.data, 24)), ST_CORRUPT);
	buf_free(&b);
}

#define CASE(f) cmocka_unit_test_setup_teardown(f, begin, end)

int
main(void)
{
	const struct CMUnitTest tests[] = { CASE(all_then_changes), CASE(nothing_but_range_deletions),
										CASE(another_mover_goes_on), CASE(bytes_and_back) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
