/*
 * disk_wait.c - reads from a file of blocks, without blocking if the caller must not wait for the disk.
 *
 * A process that serves many clients must not stall them all for one read (disk_refusal, storage/disk_wait.h). A
 * prefetch only wants to start its reads (disk_started, storage/disk_ahead.h). For both, a read of data that is not
 * in memory can fail instead of waiting.
 */
#include "ipc/stopwatch.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/fs_cached.h"
#include "sstable_internal.h"
#include "storage/disk_ahead.h"

/*
 * Where the system cannot tell in advance, a read has waited for the disk if it took longer than this plus a nanosecond
 * for each byte.
 */
#define SLOW_READ_NS 100000
/*
 * After such a slow read, reads are refused for this many times as long. That bounds the share of time that the process
 * waits.
 */
#define COLD_FACTOR 20
#define COLD_MAX_NS (1000 * MS_NS)
/* A prefetch starts reading at most this many bytes of a block, and does not copy a larger block. */
#define AHEAD_BYTES_MAX ((size_t) 128 << 10)

PROCESS_LOCAL DiskRefusal disk_refusal;
PROCESS_LOCAL StartedRead *disk_started;
PROCESS_LOCAL bool disk_waited;
static PROCESS_LOCAL uint64_t cold_until_ns;

static Status
read_timed(int fd, void *to, size_t len, uint64_t offset, size_t *got)
{
	uint64_t began = clock_mono_ns(), took;

	KV_TRY(fs_pread(fd, to, len, offset, got));
	took = clock_mono_ns() - began;
	if (took > SLOW_READ_NS + len) {
		disk_waited = true;
		cold_until_ns = began + took + (took * COLD_FACTOR < COLD_MAX_NS ? took * COLD_FACTOR : COLD_MAX_NS);
	}
	return ST_OK;
}

static Status
read_or_refuse(int fd, void *to, size_t len, uint64_t offset, size_t *got)
{
	FsCached cached = fs_pread_cached(fd, to, len, offset, got);

	if (cached == FS_CACHED)
		return ST_OK;
	if (disk_refusal != NULL && (cached == FS_NOT_CACHED || clock_mono_ns() < cold_until_ns)) {
		fs_will_need(fd, offset, len < AHEAD_BYTES_MAX ? len : AHEAD_BYTES_MAX);
		return disk_refusal();
	}
	disk_waited |= cached == FS_NOT_CACHED;
	return read_timed(fd, to, len, offset, got);
}

static Status
read_or_start(uint64_t file, int fd, void *to, size_t len, uint64_t offset, size_t *got)
{
	if (len > AHEAD_BYTES_MAX) {
		fs_will_need(fd, offset, AHEAD_BYTES_MAX);
		return ST_BUSY;
	}
	if (disk_started->file == file && disk_started->offset == offset)
		return fs_pread(fd, to, len, offset, got);
	if (fs_pread_cached(fd, to, len, offset, got) == FS_CACHED)
		return ST_OK;
	fs_will_need(fd, offset, len);
	*disk_started = (StartedRead){ file, offset };
	return ST_TIMEOUT;
}

Status
block_pread(uint64_t file, int fd, void *to, size_t len, uint64_t offset, size_t *got)
{
	Status st;

	stopwatch_wait();
	st = disk_started != NULL ? read_or_start(file, fd, to, len, offset, got)
							  : read_or_refuse(fd, to, len, offset, got);
	stopwatch_waited(SPENT_DISK);
	return st;
}
