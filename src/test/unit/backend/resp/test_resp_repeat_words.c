/*
 * test_resp_repeat_words.c - only errors lose their repeat word, wherever the stream of answers is divided.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../../backend/resp/syntax/resp_repeat_words.h"

#define HARMLESS                                                                                             \
	"$-1\r\n$13\r\n\r\n-TRYAGAIN x\r\n=14\r\ntxt:\n-LOADING \r\n$0\r\n\r\n:-1\r\n-ERR TRYAGAIN 5\r\n*2\r\n"
#define FULL "max number of clients reached\r\n"

static void
errors_are_replaced_and_values_stay(void **state)
{
	const Slice all = slice_str(HARMLESS "-MASTERDOWN a\r\n+OK\r\n-CLUSTERDOWN b\r\n-ERR " FULL);
	const Slice wanted =
		slice_str(HARMLESS "-ERR not done: a\r\n+OK\r\n-ERR not done: b\r\n-ERR not done: " FULL);

	(void) state;
	for (size_t cut = 0; cut < sizeof HARMLESS; cut++) {
		RespAnswerScan scan = { 0 };
		Buf rest = { 0 };

		assert_false(resp_repeat_words_find(&scan, slice_of(all.data, cut)));
		assert_int_equal(buf_set(&rest, slice_after(all, cut)), ST_OK);
		assert_int_equal(resp_repeat_words_replace(scan, &rest), ST_OK);
		assert_true(slice_eq(slice_buf(&rest), slice_after(wanted, cut)));
		assert_true(resp_repeat_words_find(&scan, slice_after(all, cut)));
		buf_free(&rest);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(errors_are_replaced_and_values_stay) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
