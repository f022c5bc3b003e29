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
	/* True if the load is light. Otherwise the node acts as if it never released any memory. */
	bool is_light;
	/*
	 * With a light load, these bytes are kept resident ahead of their use: write_ahead in the log's ring and in the
	 * active memtable, and cache_ahead in the block cache.
	 */
	size_t write_ahead, cache_ahead;
} Load;

/*
 * Releases unused memory if that is due. The compaction worker calls this between its steps. `owner` is NULL if the
 * system takes no pages back, and `requests` is the number of requests in the last second. Returns true if it waits for
 * readers, and should be called again soon.
 */
bool give_back_step(const PageOwner *owner, uint64_t requests);
Load give_back_load(void);
/* Returns true if the node has had a heavy load, large files or many requests since this compaction worker began. */
bool give_back_was_ever_busy(void);

#endif
