/* test_limit_early.c - a change of the size limits forgets no SET that was answered before its sync (rule Z4). */
#include "engine_test.h"
#include "storage/size_limit.h"

#define CACHES_MOST 4

/* The prefixes are "a", "b" and so on. */
static void
apply_caches(int n)
{
	SizeLimits t = { 0 };
	Buf bytes = { 0 };

	for (int i = 0; i < n; i++) {
		SizeLimit l = { SIZE_LIMIT_LEAST, LIMIT_CACHE, .no_sync = true, .space = KEYSPACE_USER, .len = 1 };

		l.prefix[0] = (uint8_t) ('a' + i);
		MUST(size_limits_put(&t, &l));
	}
	MUST(size_limits_encode(&t, &bytes));
	size_limits_apply(&(Entry){ .key = size_limits_key(), .value = slice_buf(&bytes) });
	buf_free(&bytes);
}

static void
change_limits(void)
{
	const uint8_t key[] = { KEYSPACE_USER, 'a' };
	Buf body = { 0 };
	RecordId set;

	start_engine();
	apply_caches(0);
	CHECK(!size_limits_had_no_sync());
	apply_caches(1);
	CHECK(size_limits_had_no_sync());
	MUST(op_encode(&body, &(Op){ .kind = OP_PUT, .key = slice_of(key, sizeof key) }));
	MUST(kvstore_submit(&(Submission){ slice_buf(&body), 1, wal_generation(), .ack = ACK_NONE }, &set));
	size_limits_publish_early(slice_buf(&body), &set);
	for (int n = 0; n <= CACHES_MOST; n++) {
		apply_caches(n);
		CHECK(size_limits_early_end() == set.end);
		CHECK(size_limits_early_end_of(slice_str("a")) == set.end);
	}
	buf_free(&body);
}

static void
an_early_set_outlasts_changes_of_the_limits(void **state)
{
	(void) state;
	enter_new_dir();
	run_child(change_limits);
	leave_dir();
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_early_set_outlasts_changes_of_the_limits),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
