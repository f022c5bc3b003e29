/*
 * absent_log.h - the log that a node keeps for members that are away, so that they need not copy all tables (rule C19).
 */
#ifndef STORAGE_ABSENT_LOG_H
#define STORAGE_ABSENT_LOG_H

#include "storage/wal.h"

typedef struct AbsentLogFacts {
	/* The setting wal_keep_max. */
	uint64_t keep_max;
	/* True if the operator has set wal_keep_max. */
	bool keep_max_is_set;
	/* The bytes of tables and value files. */
	uint64_t data;
	/* The bytes of log that are kept only for absent members. */
	uint64_t kept;
	/* The bytes of disk space that can still be used before writes are refused. */
	uint64_t spare;
	/* The bytes that may be used before free disk space is checked again. */
	uint64_t margin;
} AbsentLogFacts;

/* Returns how many bytes of log may be kept for an absent member. This is a pure function. */
uint64_t absent_log_bound(AbsentLogFacts facts);
/* Returns the newest result of absent_log_bound() for this node, or UINT64_MAX before the first one. */
uint64_t absent_log_most(void);
/* Keeps the log from this position on for absent members, within absent_log_bound(). Pass 0 if no member is away. */
void absent_log_keep(Lsn from);
/*
 * Returns the position below which log may be recycled. `below` is that position without regard to absent members, and
 * the result is lower if they need more. The WAL writer calls this.
 */
Lsn absent_log_floor(Lsn below);

#endif
