/*
 * limit_reads.h - keeps a request that is retried from counting its reads twice.
 *
 * An operator can give a key prefix a *size limit*, at which its least used keys may be evicted. A read of such a key
 * counts in that limit's hit rate, and as a use of the key, which guides eviction. A request may run several times
 * before it succeeds. So its reads are held back, and then counted or dropped.
 */
#ifndef STORAGE_LIMIT_READS_H
#define STORAGE_LIMIT_READS_H

#include <stdbool.h>

/* From now on, this process holds back what size_limits_note_read() is told. */
void limit_reads_hold(void);
/* Ends that. The reads that were held are counted, or dropped. */
void limit_reads_release(bool count);
/* While it is on, the reads of this process count for no limit, and their data stays out of the block cache. */
void limit_reads_pass_by(bool is_on);

#endif
