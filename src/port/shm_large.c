/*
 * shm_large.c - shared memory in large pages.
 *
 * Each process has page tables of its own. With pages of 4 KiB, hundreds of MB of memory need a hundred thousand
 * entries in every one of them, each filled by a fault, and reads at random miss the processor's table of pages (TLB).
 * A large page is one entry. Linux has two kinds:
 *
 * - reserved by an administrator (vm.nr_hugepages): mmap(MAP_HUGETLB) gets all that it asks for, or fails;
 * - put together from small ones, without configuration: MADV_COLLAPSE (Linux 6.1), whatever the settings in
 *   /sys/kernel/mm/transparent_hugepage are. mm/khugepaged.c wants a mapping that begins at a multiple of the size, and
 *   in it one page that exists. The large page then takes the place of the small ones in the file behind the mapping;
 *   all processes lose their entries, and get the large one with their next fault.
 */
#define _GNU_SOURCE
#include "port/proc.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "shm_internal.h"

#define LARGE_USUAL ((size_t) 2 << 20)
/* Larger pages than this are not used. Machines with small pages of 64 KiB have large ones of 512 MiB. */
#define LARGE_MOST ((size_t) 32 << 20)

#if defined __linux__ && defined MAP_ANONYMOUS

#ifndef MADV_COLLAPSE
/* This constant is newer than the C library's headers. */
#define MADV_COLLAPSE 25
#endif
#ifndef MAP_HUGE_SHIFT
#define MAP_HUGE_SHIFT 26
#endif

#define TRIES                                                                                                \
	3 /* MADV_COLLAPSE is tried this often, because another processor may be using a page for a moment. */

/*
 * Returns the size of the large pages that the kernel can assemble from small ones, or 0 if it has none of a useful
 * size.
 */
static size_t
joined_size(void)
{
	/* This is SIZE_MAX until the first call. Children inherit the result. */
	static size_t size = SIZE_MAX;
	char text[32];

	if (size != SIZE_MAX)
		return size;
	if (!proc_read_text("/sys/kernel/mm/transparent_hugepage/hpage_pmd_size", text, sizeof text))
		return size = 0;
	size = strtoull(text, NULL, 10);
	if (size > LARGE_MOST)
		size = 0;
	return size;
}

size_t
proc_large_page(void)
{
	size_t size = joined_size();

	return size > 0 ? size : LARGE_USUAL;
}

/* Maps shared memory in the large pages that an administrator has reserved. Returns NULL if too few are free. */
static void *
map_reserved(size_t bytes, size_t page)
{
#if defined MAP_HUGETLB && defined MADV_POPULATE_WRITE
	int log2 = 0;
	void *p;

	while ((size_t) 1 << log2 < page)
		log2++;
	p = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS | MAP_HUGETLB | (log2 << MAP_HUGE_SHIFT), -1, 0);
	if (p == MAP_FAILED)
		return NULL;
	if (madvise(p, bytes, MADV_POPULATE_WRITE) == 0)
		return p;
	/* A control group may allow fewer large pages, and touching the others would cause SIGBUS. */
	munmap(p, bytes);
#else
	(void) bytes;
	(void) page;
#endif
	return NULL;
}

/*
 * Maps shared memory in small pages, at an address that is a multiple of `page`. Returns MAP_FAILED with errno on
 * failure.
 */
static void *
map_aligned(size_t bytes, size_t page)
{
	char *room = mmap(NULL, bytes + page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	size_t before;
	void *p;

	if (room == MAP_FAILED)
		return room;
	before = (page - (uintptr_t) room % page) % page;
	p = mmap(room + before, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_FIXED, -1, 0);
	if (p == MAP_FAILED) {
		int err = errno;

		munmap(room, bytes + page);
		errno = err;
		return p;
	}
	if (before > 0)
		munmap(room, before);
	munmap(room + before + bytes, page - before);
	return p;
}

/* Collapses the small pages at `at` into one large page. Returns 0 or an errno value. */
static int
join(void *at, size_t page)
{
	int err = shm_touch(at, 1);

	if (err != 0)
		return err;
	err = EAGAIN;
	for (int i = 0; i < TRIES && err == EAGAIN; i++)
		err = madvise(at, page, MADV_COLLAPSE) == 0 ? 0 : errno;
	return err;
}

/*
 * Turns new memory into large pages from its start, until that fails. Without `all` it tries only the first page, which
 * shows whether the system gives any.
 */
static void
join_first(char *p, size_t bytes, size_t page, bool all, ProcLarge *large)
{
	int err;

	do {
		err = join(p + large->bytes, page);
		if (err == 0)
			large->bytes += page;
	} while (all && err == 0 && large->bytes < bytes);
	large->fixed = large->bytes == bytes || (large->bytes == 0 && err == EINVAL);
}

Status
proc_shm_map_large(size_t bytes, bool all, void **out, ProcLarge *large)
{
	size_t joined = joined_size(), page = joined > 0 ? joined : LARGE_USUAL;
	void *p = map_reserved(bytes, page);

	*large = (ProcLarge){ bytes, true };
	if (p == NULL) {
		p = map_aligned(bytes, page);
		if (p == MAP_FAILED)
			return shm_fail(bytes, errno);
		*large = (ProcLarge){ 0, true };
		/* Ask for large pages at the first touch, where the system's settings allow that. */
		(void) madvise(p, bytes, MADV_HUGEPAGE);
		if (joined > 0)
			join_first(p, bytes, page, all, large);
	}
	*out = p;
	return ST_OK;
}

Status
proc_shm_join(void *large_page)
{
	int err = join(large_page, proc_large_page());

	if (err == 0)
		return ST_OK;
	return err == ENOMEM ? ST_OUT_OF_MEMORY : ST_BUSY;
}

#else /* no large pages that a program could ask for */

size_t
proc_large_page(void)
{
	return LARGE_USUAL;
}

Status
proc_shm_map_large(size_t bytes, bool all, void **out, ProcLarge *large)
{
	(void) all;
	*large = (ProcLarge){ 0, true };
	return proc_shm_map(bytes, out);
}

Status
proc_shm_join(void *large_page)
{
	(void) large_page;
	return ST_BUSY;
}

#endif
