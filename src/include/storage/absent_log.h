/*
 * absent_log.h - the log that a node keeps for members that are away, so that they need not copy all tables (rule C19).
 */
#ifndef STORAGE_ABSENT_LOG_H
#define STORAGE_ABSENT_LOG_H

#include "storage/wal.h"

typedef struct AbsentLogFacts {
	uint64_t keep_max;    /* wal_keep_max */
	bool keep_max_is_set; /* by the operator */
	uint64_t data;        /* bytes of tables and value files */
	uint64_t kept;        /* bytes of log that are kept only for absent members */
	uint64_t spare;       /* writes are refused when so many more bytes are used */
	uint64_t margin;      /* so many may be used before the next look at the disk */
} AbsentLogFacts;

/* How many bytes of log may be kept for an absent member. A pure function. */
uint64_t absent_log_bound(AbsentLogFacts facts);
/* Its newest result for this node, or UINT64_MAX before the first. */
uint64_t absent_log_most(void);
/* Keep the log from this position on, within that bound. 0: no member is away. */
void absent_log_keep(Lsn from);
/* WAL writer: lowers `below`, under which nobody else needs the log, to what the absent members need. */
Lsn absent_log_floor(Lsn below);

#endif
