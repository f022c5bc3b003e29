/*
 * give_back.h - a node with little data and a light load gives memory back to the system. The compaction worker alone.
 *
 * The ring, the memtables and the block cache are passed through by all that is written or read. Without this, even a
 * node with 1 MB of data would in time take all of them. A node with a heavy load or with large files gives nothing.
 */
#ifndef STORAGE_GIVE_BACK_H
#define STORAGE_GIVE_BACK_H

#include "common/page_owner.h"

typedef struct Load {
	bool is_light; /* else the node acts as if it never gave anything back */
	/* With a light load, the pages of so many bytes are kept ready: in the ring and a memtable; in the block cache. */
	size_t write_ahead, cache_ahead;
} Load;

/*
 * Call it between the worker's steps. owner NULL: the system takes no pages back. `requests` are those of the last
 * second. True: it waits for readers, so call it again soon.
 */
bool give_back_step(const PageOwner *owner, uint64_t requests);
Load give_back_load(void);
/* Has the node had a heavy load, large files or many requests since this worker began? */
bool give_back_was_ever_busy(void);

#endif
