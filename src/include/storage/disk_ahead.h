/*
 * disk_ahead.h - reads of blocks that only start the disk's work, so that the reads for many keys overlap.
 *
 * A process has no threads, so lookups of uncached keys would wait for the disk one after the other. A prefetch
 * (storage/prefetch.h) therefore first runs each lookup in a mode in which a missing block is only requested from the
 * kernel. These variables select that mode, and tell when a prefetch is worth its cost.
 */
#ifndef STORAGE_DISK_AHEAD_H
#define STORAGE_DISK_AHEAD_H

#include "ipc/shortcut.h"
#include "storage/sstable.h"

/* The disk read that a lookup has started last. It is all zeros if none was started. */
typedef struct StartedRead {
	uint64_t file, offset;
} StartedRead;

/*
 * While this is not NULL, only the read that it names waits for the disk. Any other read that would wait is started, is
 * recorded in *disk_started, and fails with TIMEOUT. A large read is only started, and fails with BUSY.
 */
extern PROCESS_LOCAL StartedRead *disk_started;
/* Each read that waits for the disk sets this, and a prefetch clears it. */
extern PROCESS_LOCAL bool disk_waited;

static inline bool
disk_ahead_is_due(void)
{
	return disk_waited && disk_refusal == NULL && shortcut_is_on(SHORTCUT_PREFETCH);
}

#endif
