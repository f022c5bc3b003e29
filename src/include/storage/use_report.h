/*
 * use_report.h - the reads that a follower serves count at its leader: for idle times, for eviction, and as hits and
 * misses of size limits (rule R9). They wait in shared memory, where any backend adds and takes them without a lock.
 */
#ifndef STORAGE_USE_REPORT_H
#define STORAGE_USE_REPORT_H

#include "common/bytes.h"

/* Of one use, as nodes send it (doc/dev/protocol-nodes.md). */
#define USE_REPORT_BYTES 6

/* Postmaster, before fork. */
size_t use_report_shmem_size(void);
void use_report_shmem_init(void *mem);

/* How many uses wait. */
size_t use_report_waiting(void);
/* Takes the oldest uses that fit, and returns their bytes. */
size_t use_report_take(uint8_t *out, size_t room);
/* On the leader. `now` is as for use_table_touch(). False: the follower has lost some uses. */
bool use_report_apply(Slice uses, uint32_t now);

#endif
