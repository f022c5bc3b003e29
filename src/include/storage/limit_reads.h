/*
 * limit_reads.h - a request that runs again counts its reads once, as hits of a limit and as uses of keys.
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
