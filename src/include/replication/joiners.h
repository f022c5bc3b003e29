/*
 * joiners.h - what this node keeps for members that copy tables, until they have caught up (rule C13).
 *
 * A member that is new or far behind, a *joiner*, copies another node's table files, and then needs all log since. If
 * that log were recycled meanwhile, it would have to copy again.
 *
 * So every member keeps the log after those tables, because it may lead when the copy ends. The node that is copied
 * also keeps the tables. This outlasts broken connections and restarts. It ends early if the joiner is removed or
 * stalls, or if the disk runs short.
 */
#ifndef REPLICATION_JOINERS_H
#define REPLICATION_JOINERS_H

#include "replication/membership.h"
#include "storage/wal.h"

/* Between nodes: never renumber. */
typedef enum JoinPhase {
	JOIN_UNKNOWN, /* an older release */
	JOIN_WAITING, /* it is not in step, and copies nothing at present */
	JOIN_TABLES,
	JOIN_LOG,
	JOIN_IN_STEP
} JoinPhase;

/* ---- consensus worker */
/* A member has reported that it needs the log from `from` on, and that it has copied `done` bytes. */
void joiners_hear(uint64_t id, JoinPhase phase, Lsn from, uint64_t done);
/* Give up members that were removed or get nowhere, and all of them if the disk is short. */
void joiners_tick(const Membership *members);
/* Was this member given up because of the disk, and has it not been in step since? */
bool joiners_lacked_space(uint64_t id);

/* ---- any process: may this member still ask for the tables that it began with? */
bool joiners_wants_tables(uint64_t id);
/* ---- fetcher: write the list to its file, if it has changed. */
KV_CHECK Status joiners_save(void);
/* ---- replay process, before any log is recycled */
KV_CHECK Status joiners_load(void);
/* A member that was removed during its copy, or has stalled for too long. Each is named once; 0: none. */
uint64_t joiners_take_abandoned(void);

#endif
