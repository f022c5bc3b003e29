/*
 * copies.h - disk space that this node spends on members that copy its tables and its log (rule C13).
 *
 * A replica that is new or far behind copies this node's table files, and then needs all log since. This node keeps
 * both meanwhile, or the copy would have to start again.
 *
 * A large copy may need any amount of log, so no setting bounds that space. Instead, it is released when the disk runs
 * short, before clients' writes would be refused.
 */
#ifndef STORAGE_COPIES_H
#define STORAGE_COPIES_H

#include "storage/wal.h"

/* Keep the log from this position on for joining members; 0: there are none. */
void copies_keep_log(Lsn from);
/* As kvstore_hold_log(), for a backend that serves a member. On a short disk it is kvstore_lend_log(). */
KV_CHECK bool copies_hold_log(Lsn from);
/* Has the disk become short within the last seconds? Then all that is kept for copies has to be released. */
bool copies_are_refused(void);
/* WAL writer: writes would be refused if `spare` more bytes were used. */
void copies_check_space(uint64_t spare, uint64_t now_ms);
/* Backends keep at most wal_keep_max until they are asked again. One whose member has stalled never lets go. */
void copies_weaken_holds(void);
/* Compaction worker: tells whether a copy or a backup has links to the files, so that deleting them frees no space. */
void copies_note_export(bool exists);
bool copies_are_exported(void);
/* Compaction worker: does an absent member need room here, for its log or for its next attempt to copy the tables? */
bool copies_need_room(void);

#endif
