/*
 * noted_syncs.c - a library for LD_PRELOAD that notes what each sync has made durable, for t/Kvd/Syncs.pm.
 *
 * All processes add lines to the file that KVD_TEST_NOTED_SYNCS names:
 *
 *	synced INODE STATE
 *	renamed INODE STATE
 *
 * The state of a file is its size and the sum of its bytes. That of a folder is "/INODE NAME" for each entry.
 * States stand in for a record of the writes, because a preloaded library does not see the writes of stdio.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void
describe_file(FILE *line, const char *path)
{
	FILE *in = fopen(path, "re");
	uint64_t size = 0;
	uint32_t sum = 0;

	if (in == NULL)
		abort();
	for (int byte; (byte = getc_unlocked(in)) != EOF; size++)
		sum += (uint32_t) byte;
	if (ferror(in) || fclose(in) != 0)
		abort();
	(void) fprintf(line, "%" PRIu64 " %" PRIu32, size, sum);
}

static void
describe_folder(FILE *line, const char *path)
{
	DIR *folder = opendir(path);
	struct stat about;

	if (folder == NULL)
		abort();
	for (const struct dirent *e; (e = readdir(folder)) != NULL;)
		if (fstatat(dirfd(folder), e->d_name, &about, AT_SYMLINK_NOFOLLOW) == 0)
			(void) fprintf(line, "/%ju %s", (uintmax_t) about.st_ino, e->d_name);
	(void) closedir(folder);
}

/* One write, so that the lines of several processes do not mix. */
static void
append(const char *text, size_t len)
{
	const char *notes = getenv("KVD_TEST_NOTED_SYNCS");
	int fd = notes != NULL ? open(notes, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600) : -1;

	if (fd < 0 || write(fd, text, len) != (ssize_t) len || close(fd) != 0)
		abort();
}

static void
note(const char *event, const char *path)
{
	struct stat about;
	char *text;
	size_t len;
	FILE *line;

	if (stat(path, &about) != 0)
		return;
	line = open_memstream(&text, &len);
	if (line == NULL)
		abort();
	(void) fprintf(line, "%s %ju ", event, (uintmax_t) about.st_ino);
	if (S_ISDIR(about.st_mode))
		describe_folder(line, path);
	else if (S_ISREG(about.st_mode))
		describe_file(line, path);
	if (fputc('\n', line) == EOF || fclose(line) != 0)
		abort();
	append(text, len);
	free(text);
}

static int
sync_by(const char *name, int fd)
{
	int (*real)(int);
	char path[32];

	*(void **) &real = dlsym(RTLD_NEXT, name);
	(void) snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
	note("synced", path);
	return real(fd);
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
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

int
rename(const char *from, const char *to)
{
	note("renamed", from);
	return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
