/*
 * test_shm_large.c - shared memory in large pages: as many as the kernel gives, all of it usable whatever it gives.
 *
 * Where a test says so, the kernel's answers are its own: madvise() and mmap() are replaced at link time.
 */
#define _GNU_SOURCE
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../lib/child.h"
#include "port/proc.h"

#define COLLAPSE 25 /* MADV_COLLAPSE */
#define PAGES 6

static int refusal; /* errno of MADV_COLLAPSE; 0: as the kernel says */
static int given;   /* so many are accepted first, without asking the kernel */

static bool reserved;     /* large pages are reserved: small ones play their part */
static bool out_of_group; /* the first touch of them is refused */

int __real_madvise(void *p, size_t bytes, int advice);
int __wrap_madvise(void *p, size_t bytes, int advice);

int
__wrap_madvise(void *p, size_t bytes, int advice)
{
	if (advice == MADV_POPULATE_WRITE && out_of_group) {
		out_of_group = false;
		errno = EFAULT;
		return -1;
	}
	if (advice != COLLAPSE || refusal == 0)
		return __real_madvise(p, bytes, advice);
	if (given > 0) {
		given--;
		return 0;
	}
	errno = refusal;
	return -1;
}

void *__real_mmap(void *p, size_t bytes, int prot, int flags, int fd, off_t offset);
void *__wrap_mmap(void *p, size_t bytes, int prot, int flags, int fd, off_t offset);

void *
__wrap_mmap(void *p, size_t bytes, int prot, int flags, int fd, off_t offset)
{
	if ((flags & MAP_HUGETLB) && reserved)
		return __real_mmap(p, bytes, prot, MAP_SHARED | MAP_ANONYMOUS, fd, offset);
	if ((flags & MAP_HUGETLB) && refusal != 0) {
		errno = ENOMEM;
		return MAP_FAILED;
	}
	return __real_mmap(p, bytes, prot, flags, fd, offset);
}

static char *
map(bool all, ProcLarge *large)
{
	void *p;

	assert_int_equal(proc_shm_map_large(PAGES * proc_large_page(), all, &p, large), ST_OK);
	return p;
}

/* All of it is zero, and can be written by a child. */
static void
use_and_unmap(char *p)
{
	size_t bytes = PAGES * proc_large_page();
	pid_t pid;

	for (size_t i = 0; i < bytes; i += 512)
		assert_int_equal(p[i], 0);
	pid = fork();
	if (pid == 0) {
		memset(p, 7, bytes);
		_exit(0);
	}
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	for (size_t i = 0; i < bytes; i += 512)
		assert_int_equal(p[i], 7);
	proc_shm_unmap(p, bytes);
}

#ifdef __linux__
/* What the kernel says of this mapping. */
static size_t
large_in_smaps(const void *p)
{
	FILE *f = fopen("/proc/self/smaps", "r");
	unsigned long long from, to, kb, sum = 0;
	bool here = false;
	char line[512];

	if (f == NULL)
		abort(); /* The linter does not know that a failed assertion never returns. */
	while (fgets(line, sizeof line, f) != NULL) {
		if (sscanf(line, "%llx-%llx ", &from, &to) == 2) // NOLINT(*-to-number-*): the kernel's numbers
			here = from <= (uintptr_t) p && (uintptr_t) p < to;
		else if (here && (sscanf(line, "ShmemPmdMapped: %llu", &kb) == 1 || // NOLINT(*-to-number-*)
						  sscanf(line, "Shared_Hugetlb: %llu", &kb) == 1 || // NOLINT(*-to-number-*)
						  sscanf(line, "Private_Hugetlb: %llu", &kb) == 1)) // NOLINT(*-to-number-*)
			sum += kb;
	}
	fclose(f);
	return (size_t) sum * 1024;
}

static void
as_much_is_large_as_the_kernel_says(void **state)
{
	ProcLarge large;
	char *p = map(true, &large);

	(void) state;
	assert_int_equal(large_in_smaps(p), large.bytes);
	print_message("%zu of %d large pages\n", large.bytes / proc_large_page(), PAGES);
	use_and_unmap(p);
}

static void
small_pages_stay_small(void **state)
{
	size_t bytes = PAGES * proc_large_page();
	void *p;

	(void) state;
	assert_int_equal(proc_shm_map(bytes, &p), ST_OK);
	assert_int_equal(large_in_smaps(p), 0);
	use_and_unmap(p);
}
#endif

static void
memory_in_pieces_gives_some(void **state)
{
	ProcLarge large;
	char *p;

	(void) state;
	refusal = ENOMEM;
	given = 2;
	p = map(true, &large);
	assert_int_equal(large.bytes, 2 * proc_large_page());
	assert_false(large.fixed); /* later there may be more */
	assert_int_equal(proc_shm_join(p + 2 * proc_large_page()), ST_OUT_OF_MEMORY);
	refusal = EBUSY;
	assert_int_equal(proc_shm_join(p + 2 * proc_large_page()), ST_BUSY);
	refusal = 0;
	use_and_unmap(p);
}

static void
a_kernel_without_them_is_not_asked_again(void **state)
{
	ProcLarge large;
	char *p;

	(void) state;
	refusal = EINVAL;
	given = 0;
	p = map(false, &large);
	assert_int_equal(large.bytes, 0);
	assert_true(large.fixed);
	refusal = 0;
	use_and_unmap(p);
}

static void
reserved_pages_come_first(void **state)
{
	ProcLarge large;
	char *p;

	(void) state;
	reserved = true;
	refusal = EINVAL;
	p = map(false, &large);
	assert_int_equal(large.bytes, PAGES * proc_large_page());
	assert_true(large.fixed);
	use_and_unmap(p);
	out_of_group = true; /* would be SIGBUS */
	p = map(false, &large);
	assert_int_equal(large.bytes, 0);
	use_and_unmap(p);
	reserved = false;
	refusal = 0;
}

/* A child counts in every page while they are put together: no count is lost. */
static void
joined_while_in_use(void **state)
{
	size_t page = proc_large_page();
	_Atomic uint32_t *stop, *word;
	ProcLarge large;
	uint32_t rounds;
	int joined = 0;
	pid_t pid;
	char *p;

	(void) state;
	refusal = EAGAIN;
	p = map(false, &large); /* all of it small */
	refusal = 0;
	stop = (_Atomic uint32_t *) p;
	pid = fork();
	if (pid == 0) {
		for (rounds = 0; atomic_load(stop) == 0 && rounds < UINT32_MAX; rounds++)
			for (size_t i = 4096; i < PAGES * page; i += 4096)
				atomic_fetch_add((_Atomic uint32_t *) (p + i), 1);
		atomic_store(stop, rounds);
		_exit(0);
	}
	while (atomic_load((_Atomic uint32_t *) (p + PAGES * page - 4096)) == 0)
		usleep(1000); /* it has begun */
	for (int i = 0; i < PAGES; i++)
		joined += proc_shm_join(p + (size_t) i * page) == ST_OK;
	atomic_store(stop, 1);
	assert_int_equal(end_of(pid), 0);
	rounds = atomic_load(stop);
	for (size_t i = 4096; i < PAGES * page; i += 4096) {
		word = (_Atomic uint32_t *) (p + i);
		assert_int_equal(atomic_load(word), rounds);
	}
	print_message("%d large pages put together, %u rounds\n", joined, rounds);
	proc_shm_unmap(p, PAGES * page);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
#ifdef __linux__
		cmocka_unit_test(as_much_is_large_as_the_kernel_says),
		cmocka_unit_test(small_pages_stay_small),
		cmocka_unit_test(memory_in_pieces_gives_some),
		cmocka_unit_test(a_kernel_without_them_is_not_asked_again),
		cmocka_unit_test(reserved_pages_come_first),
#endif
		cmocka_unit_test(joined_while_in_use),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
