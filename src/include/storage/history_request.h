/*
 * history_request.h - finds where the request began that wrote a version, so that a user can undo it as a whole.
 *
 * Most requests are one atomic write, whose operations have consecutive versions. There are two exceptions:
 *
 * - Each key of Redis' DEL is a write of its own, because it has a condition of its own. All keys but the first name
 *   CAUSE_DEL, which changes no event. That tells DEL with two keys from two pipelined DELs in one record.
 * - A deletion of very many keys may take several *steps*, and other clients write between them. After each step but
 *   the first, the leader stores a system key that names the first step. A release without this feature ignores it.
 *
 * All numbers here are positions of the log.
 */
#ifndef STORAGE_HISTORY_REQUEST_H
#define STORAGE_HISTORY_REQUEST_H

#include "storage/kvstore.h"

/*
 * Logs that the deletion step with the revision `step` continues the one at `first`. Runs on the leader, and fails as
 * wal_insert() does.
 */
KV_CHECK Status history_link_step(Lsn step, Lsn first);
/*
 * Sets *before to the last position before the request that wrote `version`. If no write has that version, *before is
 * the version itself. REQUIRES that the version is applied, and that no read is open. Returns SNAPSHOT_GONE if history
 * no longer has the beginning of the request.
 */
KV_CHECK Status history_before_request(Lsn version, Lsn *before);

#endif
