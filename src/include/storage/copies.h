/*
 * copies.h - disk space that this node spends on members that copy its tables and its log (rule C13).
 *
 * While a member catches up by copying this node's tables, this node keeps them, and all log after them.
 *
 * No setting bounds that space. It is given back before clients' writes would be refused for lack of it.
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

#endif
