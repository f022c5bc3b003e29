/*
 * space.h - the one account of the data directory's disk. storage/space/README.md has the order of giving way.
 *
 * Each user of space says what it keeps or needs, in a *claim*. One pure function makes a *plan* from the claims and
 * the free space, and the WAL writer publishes it. Everybody else follows that plan, and computes nothing.
 */
#ifndef STORAGE_SPACE_H
#define STORAGE_SPACE_H

#include "storage/wal.h"

typedef enum SpaceLevel {
	SPACE_AMPLE,
	/* There is room only for the writes of clients. */
	SPACE_SHORT,
	/* Writes will soon be refused, unless space is freed. */
	SPACE_TIGHT,
	/* Writes are refused. Deletions are not. */
	SPACE_FULL,
} SpaceLevel;

/* The claims, in the order in which they give way. Those from CLAIM_READER on never do. */
typedef enum ClaimKind {
	CLAIM_RECENT_LOG,
	CLAIM_HISTORY,
	CLAIM_ABSENT,
	CLAIM_JOINER,
	CLAIM_RECALL,
	CLAIM_BACKUP,
	CLAIM_FOLLOWER,
	CLAIM_ARCHIVE,
	CLAIM_READER,
	CLAIM_FLUSH,
	CLAIM_COMPACTION,
	CLAIM_LARGE_WRITE,
	CLAIM_KINDS
} ClaimKind;

/* The position of a claim that keeps no log. */
#define CLAIM_NO_LOG UINT64_MAX

/* How many bytes a job may take. A room is negative if so much is missing. */
typedef enum SpaceRoom {
	/* For the writes of clients, until they are refused. */
	ROOM_WRITES,
	/* For removals that write a large value anew. They leave half of disk_reserve to the work that frees space. */
	ROOM_REWRITES,
	ROOM_COMPACTION,
	/* For files that are not the store's yet, such as fetched tables. They leave all of disk_reserve free. */
	ROOM_FILES,
	/* For the tables of a node that is of no use without them. They leave half of it. */
	ROOM_NEEDED_FILES,
	/* For the temporary files of a node that has no memory left. They leave a quarter. */
	ROOM_URGENT_FILES,
	/* For a large write, in the unit that storage/chain/chain_space.c explains. */
	ROOM_LARGE_WRITE,
	/* The part of ROOM_LARGE_WRITE that only deletions may use. */
	ROOM_ONLY_DELETIONS,
	ROOM_KINDS
} SpaceRoom;

/* ---- the claims. Each kind has one process that makes it. */

/* Keeps the log from this position on, or none with CLAIM_NO_LOG. */
void space_claim_log(ClaimKind kind, Lsn from);
Lsn space_claimed_log(ClaimKind kind);
/* Says how many bytes of tables the joining members still have to copy. */
void space_claim_for_copy(uint64_t missing);
/*
 * Says how many bytes this process's backup still has to copy, or 0 at its end. A backup that does not repeat this for
 * some seconds counts as stalled, and slows no writer.
 */
void space_claim_for_backup(uint64_t missing);

/* The links that copies and backups have to this node's files. Deleting a linked file frees no space. */
typedef struct CopyLinks {
	bool exist;
	/* No table is linked any more, and no value file with an id below this one. With 0, any file may be linked. */
	uint64_t released_below;
} CopyLinks;
/* The compaction worker calls this. */
void space_claim_links(CopyLinks links);

/*
 * Works like kvstore_hold_log(), for a backend that serves a copying member. While copies give way, it works like
 * kvstore_lend_log() instead.
 */
KV_CHECK bool space_hold_log_for_copy(Lsn from);
/*
 * Ends the holds of space_hold_log_for_copy(), until their backends ask again. They then count as recent log. A backend
 * whose member has stalled would never release that log itself.
 */
void space_weaken_copy_holds(void);

/* ---- the plan. Any process may ask. */

SpaceLevel space_level(void);
/* Returns true if what this claim keeps has to be released now. */
bool space_gives_way(ClaimKind kind);
/* Returns how many bytes a second may be added to the log, or 0 if there is no limit. */
uint64_t space_write_rate(void);
/* Returns how many bytes of log may be kept for an absent member, or UINT64_MAX before the first plan. */
uint64_t space_absent_most(void);
/*
 * Returns true if a copy or a backup has to be given up now. Its links keep `deleted` bytes of deleted files, and the
 * dead values of the value files from `linked_from_id` on. Ask space_gives_way() first, because measuring takes time.
 */
bool space_is_freed_by(uint64_t deleted, uint64_t linked_from_id);
/* Returns a room as of the last plan. */
int64_t space_planned_room(SpaceRoom room);
/* Returns true if ROOM_REWRITES has room for a record of this size, besides the log that has come since the plan. */
bool space_has_room_to_rewrite(uint64_t bytes);
/* Measures the free space anew, and fills `rooms` by it. */
KV_CHECK Status space_measure_rooms(int64_t rooms[ROOM_KINDS]);

#endif
