/*
 * disk_wait.c - reads bytes of a file of blocks, unless that would wait and must not (disk_refusal).
 */
#include "ipc/stopwatch.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/fs_cached.h"
#include "sstable_internal.h"

/* Where the system cannot tell before, a read has waited if it took longer than this and a nanosecond for each byte. */
#define SLOW_READ_NS 100000
/* Then reads are refused for so many times as long, which bounds the share of time that the process waits. */
#define COLD_FACTOR 20
#define COLD_MAX_NS (1000 * MS_NS)

PROCESS_LOCAL DiskRefusal disk_refusal;
static PROCESS_LOCAL uint64_t cold_until_ns;

static Status
read_without_wait(int fd, void *to, size_t len, uint64_t offset, size_t *got)
{
	FsCached cached = fs_pread_cached(fd, to, len, offset, got);
	uint64_t began, took;

	if (cached == FS_CACHED)
		return ST_OK;
	began = clock_mono_ns();
	if (cached == FS_NOT_CACHED || began < cold_until_ns) {
		disk_refusal();
		return status_fail(ST_TIMEOUT, "the read would wait for the disk");
	}
	KV_TRY(fs_pread(fd, to, len, offset, got));
	took = clock_mono_ns() - began;
	if (took > SLOW_READ_NS + len)
		cold_until_ns = began + took + (took * COLD_FACTOR < COLD_MAX_NS ? took * COLD_FACTOR : COLD_MAX_NS);
	return ST_OK;
}

Status
block_pread(int fd, void *to, size_t len, uint64_t offset, size_t *got)
{
	Status st;

	stopwatch_wait();
	st = disk_refusal != NULL ? read_without_wait(fd, to, len, offset, got)
							  : fs_pread(fd, to, len, offset, got);
	stopwatch_waited(SPENT_DISK);
	return st;
}
