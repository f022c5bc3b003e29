/*
 * files.c - names, modes and copies of the files that the launcher puts into Redis' dir.
 *
 * kvd-redis-server, the *launcher*, writes dumps where Redis did. Backup scripts read them, so they get the
 * permissions that Redis would give. A file that is set aside gets an unused name, so that it replaces nothing. A copy
 * can be cancelled, and fails rather than take the disk space that has to stay free.
 */
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/fs.h"

const char *
unused_name(const char *wanted)
{
	const char *name = wanted;

	for (int n = 2; access(name, F_OK) == 0; n++)
		name = text_of("%s.%d", wanted, n);
	return name;
}

void
give_mode_of_redis(const char *path, mode_t mode)
{
	mode_t mask = umask(0);

	(void) umask(mask);
	/* A failure is ignored, because some file systems have no modes. */
	(void) chmod(path, mode & ~mask);
}

static Status
copy_bytes(int in, int out, const char *to, uint64_t keep_free)
{
	uint8_t *piece = room_of(MB);
	uint64_t size, left;
	size_t got = 1;

	KV_TRY(fs_size(in, &size));
	for (uint64_t at = 0; at < size && got > 0; at += got) {
		children_await(-1, 0);
		if (children_stop_signal() != 0)
			return status_fail(ST_SHUTTING_DOWN, "it was cancelled");
		KV_TRY(fs_free_space(to, &left));
		if (left < keep_free + size - at)
			return status_fail(ST_NO_SPACE,
							   "the disk has too little space for a copy of %" PRIu64 " MB, since %" PRIu64
							   " MB have to stay free",
							   size / MB, keep_free / MB);
		KV_TRY(fs_pread(in, piece, MB, at, &got));
		KV_TRY(fs_pwrite(out, piece, got, at));
		KV_TRY(fs_writeback(out, at, got));
	}
	return fs_sync(out);
}

Status
file_copy(const char *from, const char *to, uint64_t keep_free)
{
	int in, out;
	Status st;

	KV_TRY(fs_open(from, FS_READ, &in));
	st = fs_open(to, FS_CREATE_NEW, &out);
	if (st == ST_OK) {
		st = copy_bytes(in, out, to, keep_free);
		/* A failure of close() does not matter: the file is synced, or of no use. */
		(void) close(out);
	}
	(void) close(in);
	return st;
}
