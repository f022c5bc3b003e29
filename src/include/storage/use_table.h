/*
 * use_table.h - when and how often keys were used at this node. Shared memory; any backend writes it without a lock.
 *
 * OBJECT IDLETIME needs this, and so does a *cache*, a key prefix that evicts its least used keys at a size limit.
 * Storing it with the key would turn each read into a write. So it is in one approximate table in memory, by the hash
 * of the key. The table grows with the keys of the caches, up to half of eviction_memory. When it is full, it forgets
 * the keys that are used least.
 */
#ifndef STORAGE_USE_TABLE_H
#define STORAGE_USE_TABLE_H

#include "common/bytes.h"

/*
 * The postmaster calls these two functions before it forks. The table grows into a separate mapping, which takes memory
 * only when it is used.
 */
size_t use_table_shmem_size(void);
KV_CHECK Status use_table_shmem_init(void *mem);

/*
 * Resets the idle time of these internal keys. `now` is in seconds of the monotonic clock. With `reports`, the uses are
 * also queued for the leader (storage/use_report.h).
 */
void use_table_touch(const Slice *keys, int n, uint32_t now, bool reports);
/* Returns the seconds since the key's last use_table_touch(). The result may be too low, but is never too high. */
uint32_t use_table_idle(Slice key, uint32_t now);

#endif
