/*
 * wal_direct.c - writes the log with direct I/O, past the page cache (setting wal_direct).
 *
 * Most flushes of the log are a few kilobytes. Through the page cache, one takes 50 % more CPU time, and a sixth
 * longer. Cached pages would be of little use: the newest log is in the *ring*, its buffer in shared memory, so the
 * files are read mainly at a start and for readers that are far behind. The process that flushes runs this, under the
 * lock WAL_FLUSH.
 *
 * Direct I/O takes whole blocks, but records end anywhere. So the last block of a flush is padded with zeros, which
 * mean nothing after the log's end (doc/dev/formats.md). The next flush writes that block again. Its synced bytes stay
 * the same, so a write that a power failure tears cannot damage them. (The page cache does the same with whole pages.)
 * The ring may have dropped those bytes, so they are kept separately in shared memory, or read back.
 */
#include <string.h>

#include "common/config.h"
#include "common/elog.h"
#include "common/kv_assert.h"
#include "port/fs.h"
#include "wal_internal.h"

#define TRIAL_FILE WAL_DIR "/spare-direct.tmp"

static Lsn
block_of(Lsn at)
{
	return at - at % FS_BLOCK;
}

static Status
try_file(void)
{
	struct iovec block = { wal_sh->blocks, FS_BLOCK };
	Status st, closed;
	int fd;

	KV_TRY(fs_open(TRIAL_FILE, FS_CREATE, &fd));
	KV_TRY(fs_close(fd));
	KV_TRY(fs_open(TRIAL_FILE, FS_DIRECT, &fd));
	memset(wal_sh->blocks, 0, FS_BLOCK);
	st = fs_pwritev(fd, &block, 1, 0);
	closed = fs_close(fd);
	KV_TRY(st != ST_OK ? st : closed);
	/* If a crash leaves this file, wal_segment_settle() removes it. */
	return fs_unlink(TRIAL_FILE);
}

void
wal_direct_try(void)
{
	bool can = config.wal_direct != 0 && try_file() == ST_OK;

	if (config.wal_direct != 0 && !can)
		elog(LOG_LEVEL_INFO, "the log is written through the page cache: %s", status_detail());
	wal_sh->block_end = 0;
	atomic_store(&wal_sh->direct, can);
}

/*
 * Makes the first of the two shared blocks contain what the file has in the block of `from`. It is read back unless the
 * last direct write ended at `from`. After the log was cut, for example, `from` is lower than block_end.
 */
static Status
know_block(int fd, Lsn from)
{
	size_t got;

	if (wal_sh->block_end == from || from % FS_BLOCK == 0)
		return ST_OK;
	KV_TRY(fs_pread(fd, wal_sh->blocks, FS_BLOCK, block_of(from) % wal_sh->segment_size, &got));
	return got == FS_BLOCK ? ST_OK : status_fail(ST_IO_ERROR, "the log file is too short");
}

/* Copies [from, to) from the log's ring into a block, and fills the rest of the block with zeros. */
static struct iovec
fill_block(uint8_t *block, Lsn from, Lsn to)
{
	size_t at = (size_t) (from % FS_BLOCK), len = (size_t) (to - from);

	wal_ring_copy_out(from, block + at, len);
	memset(block + at + len, 0, FS_BLOCK - at - len);
	return (struct iovec){ block, FS_BLOCK };
}

Status
wal_direct_write(int fd, Lsn from, Lsn to)
{
	uint8_t *first = wal_sh->blocks, *last = first + FS_BLOCK;
	struct iovec iov[4];
	Lsn at = from;
	int n = 0;

	KV_ASSERT(from < to && wal_segment_of(from) == wal_segment_of(to - 1));
	KV_TRY(know_block(fd, from));
	wal_sh->block_end = 0;
	if (from % FS_BLOCK != 0) {
		at = block_of(from) + FS_BLOCK < to ? block_of(from) + FS_BLOCK : to;
		iov[n++] = fill_block(first, from, at);
	}
	if (at < block_of(to)) {
		n += wal_ring_iov(at, block_of(to), &iov[n]);
		at = block_of(to);
	}
	if (at < to)
		iov[n++] = fill_block(last, at, to);
	KV_TRY(fs_pwritev(fd, iov, n, block_of(from) % wal_sh->segment_size));
	if (at < to)
		memcpy(first, last, (size_t) (to - at));
	wal_sh->block_end = to;
	return ST_OK;
}
