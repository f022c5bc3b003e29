/* test_block_reuse.c - a block comes back only for a size that it holds, and never to two owners. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "common/arena.h"
#include "common/block_reuse.h"

#define OWNERS 100

static void
sizes_are_exact_until_the_start(void **state)
{
	size_t size = 100;
	void *block = block_reuse_take(&size);

	(void) state;
	assert_int_equal(size, 100);
	block_reuse_free(block, size);
	block_reuse_start();
}

static void
a_freed_block_is_the_next_of_its_size(void **state)
{
	(void) state;
	for (size_t wanted = 1; wanted <= BLOCK_REUSE_MAX; wanted++) {
		size_t size = wanted, again = wanted, larger;
		void *block = block_reuse_take(&size), *other;

		assert_in_range(size, wanted, wanted < BLOCK_REUSE_MIN ? BLOCK_REUSE_MIN : 2 * wanted - 1);
		block_reuse_free(block, size);
		larger = size + 1;
		other = block_reuse_take(&larger);
		assert_ptr_not_equal(other, block);
		assert_ptr_equal(block_reuse_take(&again), block);
		block_reuse_free(other, larger);
		block_reuse_free(block, again);
	}
}

/* They are more than the process keeps, and they grow through all sizes. */
static void
buffers_and_arenas_keep_their_bytes(void **state)
{
	static uint8_t bytes[3 * BLOCK_REUSE_MAX];
	Buf buf[OWNERS] = { 0 };
	Arena arena[OWNERS] = { 0 };
	uint8_t *copy[OWNERS];

	(void) state;
	for (size_t step = 1; step <= BLOCK_REUSE_MAX; step *= 3) {
		for (size_t i = 0; i < OWNERS; i++) {
			memset(bytes, (int) i, sizeof bytes);
			for (int n = 0; n < 3; n++)
				assert_int_equal(buf_append(&buf[i], bytes, step), ST_OK);
			copy[i] = memcpy(arena_alloc(&arena[i], step), bytes, step);
		}
		for (size_t i = 0; i < OWNERS; i++) {
			memset(bytes, (int) i, sizeof bytes);
			assert_memory_equal(buf[i].data, bytes, 3 * step);
			assert_memory_equal(copy[i], bytes, step);
			buf_free(&buf[i]);
			arena_free(&arena[i]);
		}
	}
}

/* Otherwise an idle backend does not give that memory back. */
static void
a_large_arena_of_small_blocks_is_counted(void **state)
{
	Arena arena = { 0 };

	(void) state;
	(void) block_reuse_taken();
	for (int i = 0; i < 100; i++) /* a larger one would take large blocks */
		assert_non_null(arena_alloc(&arena, 1000));
	arena_free(&arena);
	assert_in_range(block_reuse_taken(), 100000 - 32768, 110000); /* a few blocks are kept for reuse */
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sizes_are_exact_until_the_start),
		cmocka_unit_test(a_freed_block_is_the_next_of_its_size),
		cmocka_unit_test(buffers_and_arenas_keep_their_bytes),
		cmocka_unit_test(a_large_arena_of_small_blocks_is_counted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
