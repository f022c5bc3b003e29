/*
 * use_report.h - reports the reads that a follower serves to its leader (rule R9).
 *
 * The leader evicts the least used keys of a full *cache*, a key prefix with a size limit, but does not see the reads
 * at followers. Without these reports, it could evict the keys that are read most. Each such read, a *use*, also counts
 * for OBJECT IDLETIME and the hit rate. So that a read need not wait, uses are queued in shared memory without a lock,
 * and any backend sends them later in a batch. If the queue is full, uses are lost, and the leader is told so.
 */
#ifndef STORAGE_USE_REPORT_H
#define STORAGE_USE_REPORT_H

#include "common/bytes.h"

/* The size of one reported use of a key, as nodes send it (doc/dev/protocol-nodes.md). */
#define USE_REPORT_BYTES 6

/* The postmaster calls these two functions before it forks. */
size_t use_report_shmem_size(void);
void use_report_shmem_init(void *mem);

/* Returns how many uses of keys wait to be reported to the leader. */
size_t use_report_waiting(void);
/* Moves the oldest queued uses that fit into `room` bytes to `out`, and returns the number of bytes written. */
size_t use_report_take(uint8_t *out, size_t room);
/*
 * Counts the uses of keys that a follower has reported, on the leader. `now` is as for use_table_touch(). Returns false
 * if the follower has lost some uses.
 */
bool use_report_apply(Slice uses, uint32_t now);

#endif
