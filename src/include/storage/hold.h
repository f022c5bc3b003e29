/*
 * hold.h - what the cluster knows of its backups: replicated, so that any member can serve an archive next.
 *
 * An *archive* is a continuous copy of the log, for a restore to a point in time. It must have no gaps, so members must
 * not recycle log that it still lacks. A *hold* is the key that tells them how far it has come.
 *
 * Keys of the system keyspace. `\0hb`: the newest backup. `\0ha` and a name: an archive, and from where on it will ask
 * for the log; a TTL ends it when the archive is forgotten. Members keep the log from the lowest of these positions on,
 * but never more than wal_keep_max, and nothing for it where the disk is full.
 */
#ifndef STORAGE_HOLD_H
#define STORAGE_HOLD_H

#include "common/bytes.h"
#include "storage/entry.h"
#include "storage/wal.h"

#define HOLD_NAME_MAX 64
#define HOLD_TTL_MS 3600000 /* renewed while the archive is at work */

/* On the wire, too. */
typedef enum HoldKind { HOLD_ARCHIVE, HOLD_BACKUP } HoldKind;
typedef struct Hold {
	HoldKind kind;
	Lsn from;          /* where it ends */
	uint64_t until_ms; /* everything that was written before is in it; by the clock of who made it */
	Slice name;        /* of the archive; empty for a backup */
} Hold;

/* The operation that notes it. BAD_REQUEST: the name. */
KV_CHECK Status hold_encode(Buf *body, const Hold *h);
/* Backend, when that operation is applied: STATS shows a backup at once. */
void hold_written(const Hold *h);
/*
 * A restored or recovered store is a new cluster, which the old folders do not protect. This is the entry after which
 * older holds no longer count, as a source for lsm_flush(). Do not close it.
 */
Iter hold_mark_new_cluster(uint64_t version);
/* Compaction worker, now and then, outside of reads: what the keys say is published for the WAL writer and STATS. */
KV_CHECK Status hold_look(void);

#endif
