/*
 * slow_disk.c - a library for LD_PRELOAD that puts tables and value files on a model of a slow disk, and counts.
 *
 * KVD_TEST_DISK names a file that all processes map. t/Kvd/Disk.pm writes its settings, and reads its counters.
 *
 * A page is cold until a read has brought it into the model's page cache, also if it was just written. A call that
 * meets cold pages makes one request, and the device works on `depth` requests at a time. pread() waits for its pages.
 * POSIX_FADV_WILLNEED only makes the request. RWF_NOWAIT fails unless the pages have arrived. The model reads nothing
 * ahead by itself, so it promises less than Linux does.
 *
 * `waits` does not depend on time: one wait of a process covers all requests that the process has made before it.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define PAGE_BYTES 4096
#define PAGES (1 << 22)
#define DEPTH_MAX 256

/* The process that requests a page writes it. A race costs one more request. */
typedef struct Page {
	_Atomic uint64_t id;
	/* Disk.bytes when it was requested: the oldest page leaves the cache first. */
	_Atomic uint64_t bytes_before;
	_Atomic uint64_t ready_us;
	_Atomic uint64_t round; /* own_round() of the request */
} Page;

typedef struct Disk {
	_Atomic uint64_t read_us, sync_us, depth, cache_bytes, no_nowait, no_syncs,
		forgotten;                               /* the suite writes these */
	_Atomic uint64_t reads, bytes, waits, syncs; /* all processes add */
	_Atomic uint64_t busy_until_us[DEPTH_MAX];
	Page page[PAGES];
} Disk;

/* Pages have consecutive ids within a file. */
typedef struct Span {
	uint64_t first, end;
} Span;

static Disk *disk;
static uint32_t own_waits;

static __attribute__((constructor)) void
attach(void)
{
	const char *path = getenv("KVD_TEST_DISK");
	int fd = path != NULL ? open(path, O_RDWR) : -1;

	if (fd < 0 || ftruncate(fd, sizeof *disk) != 0)
		abort();
	disk = mmap(NULL, sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (disk == MAP_FAILED)
		abort();
	(void) madvise(disk, sizeof *disk, MADV_RANDOM);
	close(fd);
}

static uint64_t
now_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t) t.tv_sec * 1000000 + (uint64_t) t.tv_nsec / 1000;
}

static void
sleep_until(uint64_t us)
{
	for (uint64_t now = now_us(); now < us; now = now_us())
		usleep((useconds_t) (us - now));
}

static uint64_t
own_round(void)
{
	return (uint64_t) getpid() << 32 | own_waits;
}

/* The span is empty for a file that is not on this disk. */
static Span
span_of(int fd, off_t at, size_t len)
{
	char link[32], path[PATH_MAX] = "";
	uint64_t id = 0;

	snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	if (readlink(link, path, sizeof path - 1) < 0 ||
		(strstr(path, ".kvt") == NULL && strstr(path, ".kvv") == NULL))
		return (Span){ 0, 0 };
	for (const char *p = path; *p != '\0'; p++)
		id = (id + (uint8_t) *p) * UINT64_C(0x9e3779b97f4a7c15);
	id >>= 16;
	return (Span){ id + (uint64_t) at / PAGE_BYTES,
				   id + ((uint64_t) at + len + PAGE_BYTES - 1) / PAGE_BYTES };
}

static bool
is_cold(uint64_t id)
{
	const Page *p = &disk->page[id % PAGES];
	uint64_t before = p->bytes_before;

	return p->id != id || before < disk->forgotten || disk->bytes - before > disk->cache_bytes;
}

/* Returns when the device will have served one more request. */
static uint64_t
enqueue(void)
{
	_Atomic uint64_t *busy = &disk->busy_until_us[disk->reads++ % disk->depth % DEPTH_MAX];
	uint64_t now = now_us(), before = *busy, until;

	do
		until = (before > now ? before : now) + disk->read_us;
	while (!atomic_compare_exchange_weak(busy, &before, until));
	return until;
}

static void
request(Span s)
{
	uint64_t ready_us = 0;

	for (uint64_t id = s.first; id < s.end; id++) {
		Page *p = &disk->page[id % PAGES];

		if (!is_cold(id))
			continue;
		if (ready_us == 0)
			ready_us = enqueue();
		p->ready_us = ready_us;
		p->round = own_round();
		p->bytes_before = atomic_fetch_add(&disk->bytes, PAGE_BYTES);
		p->id = id;
	}
}

static void
await(Span s)
{
	for (uint64_t id = s.first; id < s.end; id++) {
		if (disk->page[id % PAGES].round == own_round()) {
			own_waits++;
			disk->waits++;
		}
		sleep_until(disk->page[id % PAGES].ready_us);
	}
}

static bool
has_arrived(Span s)
{
	for (uint64_t id = s.first; id < s.end; id++)
		if (is_cold(id) || disk->page[id % PAGES].round == own_round() ||
			disk->page[id % PAGES].ready_us > now_us())
			return false;
	return true;
}

static int
sync_by(const char *name, int fd)
{
	int (*real)(int);

	*(void **) &real = dlsym(RTLD_NEXT, name);
	disk->syncs++;
	if (disk->no_syncs)
		return 0;
	sleep_until(now_us() + disk->sync_us);
	return real(fd);
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
ssize_t
pread(int fd, void *to, size_t len, off_t at)
{
	Span s = span_of(fd, at, len);

	request(s);
	await(s);
	return preadv(fd, &(struct iovec){ to, len }, 1, at);
}

/* kvd calls it only with RWF_NOWAIT, and with one part. */
ssize_t
preadv2(int fd, const struct iovec *parts, int n, off_t at, int flags)
{
	(void) flags;
	if (!disk->no_nowait && has_arrived(span_of(fd, at, parts[0].iov_len)))
		return preadv(fd, parts, n, at);
	errno = disk->no_nowait ? EOPNOTSUPP : EAGAIN;
	return -1;
}

int
posix_fadvise(int fd, off_t at, off_t len, int advice)
{
	if (advice == POSIX_FADV_WILLNEED)
		request(span_of(fd, at, (size_t) len));
	return 0;
}

int
fsync(int fd)
{
	return sync_by("fsync", fd);
}

int
fdatasync(int fd)
{
	return sync_by("fdatasync", fd);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
