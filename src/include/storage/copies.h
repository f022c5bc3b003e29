/*
 * copies.h - disk space that this node spends on members that copy its tables and its log (rule C13).
 *
 * A replica that is new or far behind copies this node's table files, and then needs all log since. This node keeps
 * both meanwhile, or the copy would have to start again.
 *
 * A large copy may need any amount of log, so no setting bounds that space. Instead, a leader slows its writers so that
 * the space lasts. If that cannot help, the space is released before clients' writes would be refused.
 */
#ifndef STORAGE_COPIES_H
#define STORAGE_COPIES_H

#include "storage/wal.h"

/* Keeps the log from this position on for members that are joining. Pass 0 if there are none. */
void copies_keep_log(Lsn from);
/*
 * Notes that joining members have copied `more` bytes of tables or log since the last call, and still lack `missing`
 * bytes of tables. The consensus worker calls this.
 */
void copies_note_progress(uint64_t more, uint64_t missing);
/* Returns true if this node leads, and makes its disk space last until a member's copy has ended. */
bool copies_are_awaited(void);
/*
 * Works like kvstore_hold_log(), for a backend that serves a copying member. If disk space is short, it works like
 * kvstore_lend_log() instead.
 */
KV_CHECK bool copies_hold_log(Lsn from);
/*
 * Returns true if disk space has become short in the last seconds, so all that is kept for copies has to be released.
 */
bool copies_are_refused(void);
/*
 * Decides whether writers are slowed for copies, or disk space is too short for those. `spare` bytes are free beyond
 * what the node needs. `usable` also counts space that is about to return, and is 0 just before writes are refused. The
 * WAL writer calls this.
 */
void copies_check_space(uint64_t spare, uint64_t usable, uint64_t now_ms);
/*
 * Returns how much of disk_reserve counts as lent, if compactions have borrowed `lent` bytes at present. Their inputs
 * stay while a copy links them, so a loan lasts until that has ended. The WAL writer calls this.
 */
uint64_t copies_prolong_loan(uint64_t lent, uint64_t now_ms);
/*
 * Limits the log that backends keep for copying members to wal_keep_max, until they ask for it again. A backend whose
 * member has stalled would never release that log itself.
 */
void copies_weaken_holds(void);
/*
 * Returns how many bytes of deleted files and dead values one copy or backup may keep. This is UINT64_MAX unless
 * writes are refused or are about to be (space.c).
 */
uint64_t copies_most_kept(void);
/* Returns the bytes of dead values whose collection has to wait while the value files from this id on are linked. */
uint64_t copies_uncollected_bytes(uint64_t from_id);

/* The links that copies and backups have to this node's files. Deleting a linked file frees no space. */
typedef struct CopyLinks {
	bool exist;
	/* No table is linked any more, and no value file with an id below this one. With 0, any file may be linked. */
	uint64_t released_below;
} CopyLinks;

/* The compaction worker calls these two. */
void copies_record_links(CopyLinks now);
CopyLinks copies_links(void);
/*
 * Returns true if an absent member needs disk space here, for its log or for its next attempt to copy the tables. The
 * compaction worker calls this.
 */
bool copies_need_room(void);

#endif
