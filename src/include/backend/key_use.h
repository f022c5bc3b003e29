/*
 * key_use.h - when each key was last read or written at this node. Shared memory.
 *
 * Eviction from a *cache* (a key prefix with a size limit) and OBJECT IDLETIME need the idle time of a key, but a read
 * must not cost a write to the log. So the times are kept in a table in memory, and are approximate. Followers report
 * their reads to the leader.
 */
#ifndef BACKEND_KEY_USE_H
#define BACKEND_KEY_USE_H

#include "common/bytes.h"

/* Returns the bytes of shared memory that this module needs. The postmaster calls this before it forks. */
size_t key_use_shmem_size(void);
KV_CHECK Status key_use_shmem_init(void *mem);

/* Records that a client has just used this internal key. */
void key_use_record(Slice key);
/* Like key_use_record() for several keys, none of which may be a part of a collection. */
void key_use_record_many(const Slice *keys, int n);
/* Applies a follower's report of the keys that it has read for its clients (storage/use_report.h). */
void key_use_take_report(Slice uses);
/* Sets whether the accesses of this process are ignored from now on. Returns the previous setting. */
bool key_use_ignore(bool ignore);
/*
 * Returns the seconds since this internal key was last used at this node. The result is never too high. It is too low
 * if the node has not noted accesses for that long, or if another key shares its slot.
 */
uint32_t key_use_idle_seconds(Slice key);

#endif
