/*
 * test_kept.c - what programs have compiled in stays as it is: structs that callers allocate.
 *
 * A program of the first release runs with the library of today. A member more would write behind its struct.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <cmocka.h>

#include "kv.h"

/* Size, the last member and its place, as in the first release on machines with pointers of 64 bits. */
#define KEPT(type, size, member, offset) { #type, sizeof(type), size, offsetof(type, member), offset }

static void
structs_of_callers_do_not_grow(void **state)
{
	static const struct {
		const char *name;
		size_t size, kept_size, offset, kept_offset;
	} structs[] = {
		KEPT(kv_bytes, 16, len, 8),
		KEPT(kv_info, 392, timeout_ms, 384),
		KEPT(kv_write_options, 56, timeout_ms, 48),
		KEPT(kv_read_options, 24, timeout_ms, 16),
		KEPT(kv_range, 48, end, 32),
		KEPT(kv_value, 40, capacity, 32),
		KEPT(kv_age, 16, lag_ms, 8),
		KEPT(kv_item, 56, ttl_ms, 48),
		KEPT(kv_items, 24, memory, 16),
		KEPT(kv_size, 48, cuts, 40),
		KEPT(kv_scan_options, 96, read, 72),
		KEPT(kv_reply, 56, value, 40),
	};

	(void) state;
	if (sizeof(void *) != 8)
		skip();
	for (size_t i = 0; i < sizeof structs / sizeof structs[0]; i++) {
		if (structs[i].size != structs[i].kept_size || structs[i].offset != structs[i].kept_offset)
			print_error("%s has changed: options that are new come by the URI\n", structs[i].name);
		assert_int_equal(structs[i].size, structs[i].kept_size);
		assert_int_equal(structs[i].offset, structs[i].kept_offset);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(structs_of_callers_do_not_grow) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
