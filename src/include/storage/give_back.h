/*
 * give_back.h - a node with little data and a light load returns unused pages of shared memory to the system.
 *
 * The log's ring buffer, the memtables and the block cache are filled in rotation, so in time every page of them is
 * touched. Even a node with 1 MB of data would then keep all of them resident. So the compaction worker releases pages
 * and keeps just some ready ahead of their use.
 *
 * A released page costs a page fault when it is used again. A node with a heavy load or large files releases nothing.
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
