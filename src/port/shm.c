/*
 * shm.c - memory that processes share.
 *
 * The postmaster maps it before it forks, so it needs no name, and an anonymous mapping serves (POSIX.1-2024). On
 * Linux, such memory comes from a mount inside the kernel (Documentation/filesystems/tmpfs.rst). So it is limited
 * neither by /dev/shm, which has only 64 MB in many containers, nor by `ulimit -f`.
 *
 * Systems without anonymous mappings get a POSIX shared memory object. It is unlinked at once, so that a killed server
 * leaves nothing behind. Memory that must survive an exec needs a descriptor, and is a memfd or such an object.
 */
#define _GNU_SOURCE
#include "port/proc.h"

#include "shm_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define SMALL_PAGE_LEAST 4096
#define NAME_TRIES 8 /* If this many random names of 64 bits are taken, something else is wrong. */

/* Creates a POSIX shared memory object and unlinks it. Returns its descriptor, or -1 with errno. */
static int
open_object(void)
{
	for (int i = 0; i < NAME_TRIES; i++) {
		uint64_t random;
		char name[32];
		int fd;

		if (proc_random(&random, sizeof random) != ST_OK)
			return -1;
		snprintf(name, sizeof name, "/kvd.%016llx", (unsigned long long) random);
		fd = shm_open(name, O_RDWR | O_CREAT | O_EXCL, 0600);
		if (fd >= 0) {
			shm_unlink(name);
			return fd;
		}
		if (errno != EEXIST)
			return -1;
	}
	return -1;
}

/*
 * Allocates all blocks of the object, because a file system that fills up later would cause SIGBUS. Returns 0 or an
 * errno value.
 */
static int
reserve(int fd, size_t bytes)
{
	int rc;

	if (ftruncate(fd, (off_t) bytes) != 0)
		return errno;
	do
		rc = posix_fallocate(fd, 0, (off_t) bytes);
	while (rc == EINTR);
	return rc;
}

/*
 * Gives the new shared memory object `fd` its size, and returns `fd`. If `fd` is -1, or that fails, it returns -1 with
 * errno.
 */
static int
with_size(int fd, size_t bytes)
{
	int err = fd >= 0 ? reserve(fd, bytes) : errno;

	if (err != 0 && fd >= 0)
		close(fd);
	errno = err;
	return err == 0 ? fd : -1;
}

/*
 * A memfd needs no /dev/shm. It suits only small sizes: the kernel refuses none, and takes pages until it has no more.
 */
int
shm_open_nameless(size_t bytes)
{
	int fd = -1;

#ifdef MFD_CLOEXEC
	fd = memfd_create("kvd", MFD_CLOEXEC);
#endif
	return with_size(fd >= 0 ? fd : open_object(), bytes);
}

#ifdef MAP_ANONYMOUS
/*
 * Maps new shared memory, or returns MAP_FAILED with errno. ENOMEM means that vm.overcommit_memory or the address space
 * does not allow that much. Without MAP_NORESERVE all of it is accounted for now, so a later access never causes
 * SIGBUS.
 */
static void *
map_fresh(size_t bytes)
{
	return mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
}

static Status
fail_full(unsigned long long mb)
{
	return status_fail(ST_NO_SPACE, "no room for %llu MB of shared memory", mb);
}
#else
/* Maps new shared memory, or returns MAP_FAILED with errno. ENOSPC means that the file system of shm_open() is full. */
static void *
map_fresh(size_t bytes)
{
	int fd = with_size(open_object(), bytes), err;
	void *p;

	if (fd < 0)
		return MAP_FAILED;
	p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	err = errno;
	/* The mapping keeps the memory after the descriptor is closed. */
	close(fd);
	errno = err;
	return p;
}

static Status
fail_full(unsigned long long mb)
{
	struct statvfs v;

	if (statvfs("/dev/shm", &v) != 0)
		return status_fail(ST_NO_SPACE, "no room for %llu MB of shared memory", mb);
	return status_fail(ST_NO_SPACE,
					   "no room for %llu MB of shared memory: /dev/shm has %llu MB free of %llu MB", mb,
					   (unsigned long long) v.f_bavail * v.f_frsize / 1048576,
					   (unsigned long long) v.f_blocks * v.f_frsize / 1048576);
}
#endif

int
shm_touch(void *p, size_t bytes)
{
#ifdef MADV_POPULATE_WRITE
	if (madvise(p, bytes, MADV_POPULATE_WRITE) == 0)
		return 0;
	/* EFAULT means that an access would have caused SIGBUS. */
	if (errno == EFAULT)
		return ENOSPC;
	/* Linux before 5.14 answers EINVAL. */
	if (errno != EINVAL)
		return errno;
#endif
	/* Only read each page: the memory may be in use, and a read creates the page, too. */
	for (size_t at = 0; at < bytes; at += SMALL_PAGE_LEAST)
		(void) ((const volatile char *) p)[at];
	return 0;
}

Status
shm_fail(size_t bytes, int err)
{
	unsigned long long mb = (bytes + 1048575) / 1048576;

	if (err == ENOSPC)
		return fail_full(mb);
	errno = err;
	return status_fail_errno(err == ENOMEM ? ST_OUT_OF_MEMORY : ST_IO_ERROR,
							 "cannot map %llu MB of shared memory", mb);
}

Status
proc_shm_map(size_t bytes, void **out)
{
	void *p = map_fresh(bytes);

	if (p == MAP_FAILED)
		return shm_fail(bytes, errno);
#ifdef MADV_NOHUGEPAGE
	/* A failure is ignored, because a system without large pages has none to refuse. */
	(void) madvise(p, bytes, MADV_NOHUGEPAGE);
#endif
	*out = p;
	return ST_OK;
}

Status
proc_shm_touch(void *p, size_t bytes)
{
	int err = shm_touch(p, bytes);

	return err == 0 ? ST_OK : shm_fail(bytes, err);
}

/*
 * Returns shared memory to the system. Only anonymous memory is given back. A shared memory object has its space
 * reserved, and has to keep it.
 */
Status
proc_shm_give_back(void *p, size_t bytes)
{
#if defined MADV_REMOVE && defined MAP_ANONYMOUS
	if (madvise(p, bytes, MADV_REMOVE) == 0)
		return ST_OK;
#else
	(void) p;
	(void) bytes;
	errno = ENOSYS;
#endif
	return status_fail_errno(ST_IO_ERROR, "the system takes no shared memory back");
}

void
proc_shm_unmap(void *p, size_t bytes)
{
	munmap(p, bytes);
}
