/*
 * small_disk.c - a library for LD_PRELOAD that reports the free space of a disk that has only the data directory.
 *
 * KVD_TEST_DISK_MB is its size. Writes do not fail.
 */
#define _GNU_SOURCE
#include <ftw.h>
#include <stdlib.h>
#include <sys/statvfs.h>

static unsigned long long used;

static int
add_file(const char *path, const struct stat *st, int kind, struct FTW *place)
{
	(void) path, (void) place;
	if (kind == FTW_F && st->st_nlink > 0)
		used += (unsigned long long) st->st_size / st->st_nlink;
	return 0;
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
int
statvfs(const char *path, struct statvfs *out)
{
	const char *mb = getenv("KVD_TEST_DISK_MB");
	unsigned long long size = mb != NULL ? strtoull(mb, NULL, 10) << 20 : 0;

	used = 0;
	if (nftw(path, add_file, 8, FTW_PHYS) != 0)
		return -1;
	*out = (struct statvfs){ .f_bsize = 1, .f_frsize = 1, .f_blocks = size };
	out->f_bavail = out->f_bfree = size > used ? size - used : 0;
	return 0;
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
