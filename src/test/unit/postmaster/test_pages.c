/*
 * test_pages.c - pages are taken ahead of their use, and put together later: little at a time, ever less often.
 *
 * The kernel is the test's, and so is the time: it passes only by what is asked of the kernel.
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <string.h>

#include "../../../postmaster/postmaster_internal.h"
#include "common/config.h"
#include "ipc/nodestate.h"
#include "port/proc.h"
#include "storage/growing.h"

#define PAGES 100
#define AT_START 10
#define PART_PAGES 16 /* each growing part; the rest comes before them */
#define FIXED (PAGES - GROWING_PARTS * PART_PAGES)
#define JOIN_NS UINT64_C(5000000)
#define SECOND UINT64_C(1000000000)

static char base; /* where the memory seems to begin: nobody looks into it */
static bool is_large[PAGES];
static int free_pages;      /* that the kernel can still give */
static int refused_at = -1; /* a page that it does not give for another reason */
static int calls;
static bool is_touched[PAGES];
static Growing parts[GROWING_PARTS];
static NodeState node;
static uint64_t now_ns = SECOND;

Status __wrap_proc_shm_map_large(size_t bytes, bool all, void **out, ProcLarge *large);
void __wrap_proc_shm_unmap(void *p, size_t bytes);
Status __wrap_proc_shm_join(void *large_page);
uint64_t __wrap_clock_mono_ns(void);
Status __wrap_proc_shm_touch(void *p, size_t bytes);
void __wrap_growing_parts(bool attached, Growing out[GROWING_PARTS]);
Growing __wrap_activity_memory(void);
Growing __wrap_reported_memory(void);

Growing
__wrap_activity_memory(void)
{
	return (Growing){ .memory = { (const uint8_t *) &base, 0 } };
}

Growing
__wrap_reported_memory(void)
{
	return __wrap_activity_memory();
}

Status
__wrap_proc_shm_touch(void *p, size_t bytes)
{
	assert_int_equal(bytes, proc_large_page());
	is_touched[((uintptr_t) p - (uintptr_t) &base) / bytes] = true;
	return ST_OK;
}

void
__wrap_growing_parts(bool attached, Growing out[GROWING_PARTS])
{
	for (size_t i = 0; i < GROWING_PARTS; i++) {
		out[i] = attached ? parts[i] : (Growing){ 0 };
		out[i].memory =
			(Slice){ (const uint8_t *) ((uintptr_t) &base + (FIXED + i * PART_PAGES) * proc_large_page()),
					 PART_PAGES * proc_large_page() };
	}
}

Status
__wrap_proc_shm_map_large(size_t bytes, bool all, void **out, ProcLarge *large)
{
	assert_int_equal(bytes, PAGES * proc_large_page());
	assert_int_equal(all, config.huge_pages == 1);
	for (int i = 0; i < AT_START; i++)
		is_large[i] = true;
	*out = &base;
	*large = (ProcLarge){ AT_START * proc_large_page(), false };
	return ST_OK;
}

void
__wrap_proc_shm_unmap(void *p, size_t bytes)
{
	assert_ptr_equal(p, &base);
	assert_int_equal(bytes, PAGES * proc_large_page());
}

Status
__wrap_proc_shm_join(void *large_page)
{
	size_t i = ((uintptr_t) large_page - (uintptr_t) &base) / proc_large_page();

	assert_true(i < PAGES);
	calls++;
	if (is_large[i])
		return ST_OK;
	now_ns += JOIN_NS;
	if ((int) i == refused_at)
		return ST_BUSY;
	if (free_pages == 0)
		return ST_OUT_OF_MEMORY;
	free_pages--;
	is_large[i] = true;
	return ST_OK;
}

uint64_t
__wrap_clock_mono_ns(void)
{
	return now_ns;
}

static int
shown(void)
{
	return (int) (atomic_load(&nodestate()->memory_large) / proc_large_page());
}

/* Steps until the worker wants to rest. */
static void
one_round(void)
{
	uint64_t pause;

	do {
		uint64_t before = now_ns;

		pause = pages_step();
		assert_true(now_ns - before <= 5 * JOIN_NS); /* none is long */
	} while (pause != UINT64_MAX);
}

static void
on_means_all(void **state)
{
	void *p = NULL;

	(void) state;
	config.huge_pages = 1;
	assert_int_equal(pages_map(PAGES * proc_large_page(), &p), ST_BAD_SETTING);
	assert_non_null(strstr(status_detail(), "huge_pages is on, but"));
	assert_null(p);
	config.huge_pages = 0;
}

static void
pages_are_taken_ahead_of_use(void **state)
{
	size_t page = proc_large_page();
	void *p;

	(void) state;
	nodestate_shmem_init(&node);
	free_pages = 40;
	assert_int_equal(pages_map(PAGES * page, &p), ST_OK);
	pages_begin();
	one_round();
	assert_int_equal(shown(), FIXED);

	/* One page of a ring is used, the last but one. As much again and a page are taken beyond it. */
	parts[0] = (Growing){ .first = (PART_PAGES - 2) * page, .used = page };
	one_round();
	for (int i = FIXED; i < PAGES; i++)
		assert_int_equal(is_large[i],
						 i < FIXED + 1 || (i >= FIXED + PART_PAGES - 2 && i < FIXED + PART_PAGES));

	/* A restart keeps them, and knows that. */
	parts[0] = (Growing){ 0 };
	nodestate_shmem_init(&node);
	pages_begin();
	assert_int_equal(shown(), FIXED + 3);
	assert_int_equal(node.memory_taken, (FIXED + 3) * page);
}

/* Goes on with the node of the test above. */
static void
more_come_later(void **state)
{
	int rounds = 0;

	(void) state;
	for (int i = 0; i < GROWING_PARTS; i++)
		parts[i].used = PART_PAGES * proc_large_page();
	one_round();
	assert_int_equal(shown(), AT_START + 40);
	for (int i = 0; i < PAGES; i++)
		assert_true(is_large[i] != is_touched[i]); /* small ones stand in */

	/* No memory is free in one piece for a day: it asks, but ever less often. */
	for (uint64_t end = now_ns + 24 * 3600 * SECOND; now_ns < end; now_ns += SECOND) {
		calls = 0;
		one_round();
		rounds += calls > 0;
	}
	assert_in_range(rounds, 24, 24 + 13);
	assert_int_equal(shown(), AT_START + 40);

	/* Then there is, but for one page. */
	free_pages = PAGES;
	refused_at = 70;
	now_ns += 3600 * SECOND;
	one_round();
	assert_int_equal(shown(), PAGES - 1);
	refused_at = -1;
	now_ns += 3600 * SECOND;
	one_round();
	assert_int_equal(shown(), PAGES);

	/* The kernel took some apart, and does not give them back: the figure says so. */
	is_large[3] = is_large[4] = false;
	refused_at = 3;
	now_ns += 3600 * SECOND;
	one_round();
	assert_int_equal(shown(), PAGES - 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(on_means_all),
		cmocka_unit_test(pages_are_taken_ahead_of_use),
		cmocka_unit_test(more_come_later),
	};

	config_init();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
