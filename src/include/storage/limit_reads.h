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

/* Makes this process buffer the reads that it passes to size_limits_record_read(), until limit_reads_release(). */
void limit_reads_hold(void);
/*
 * Ends the buffering that limit_reads_hold() began. The buffered reads are counted if `count` is true, or else dropped.
 */
void limit_reads_release(bool count);
/* While `is_on` is true, this process's reads count for no size limit, and their data stays out of the block cache. */
void limit_reads_pass_by(bool is_on);

#endif
