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
/* The TTL of an archive's hold on the log. A working archive renews it. */
#define HOLD_TTL_MS 3600000

/* What a Hold describes. These numbers are also sent over the network. */
typedef enum HoldKind { HOLD_ARCHIVE, HOLD_BACKUP } HoldKind;
typedef struct Hold {
	HoldKind kind;
	/* The log position at which the archive or backup ends. */
	Lsn from;
	/*
	 * The archive or backup has everything that was written before this time, by the clock of the program that made it.
	 */
	uint64_t until_ms;
	/* The name of the archive. It is empty for a backup. */
	Slice name;
} Hold;

/* Appends the operation that stores the hold. Returns BAD_REQUEST if the name is not valid for its kind. */
KV_CHECK Status hold_encode(Buf *body, const Hold *h);
/* A backend calls this once the operation of hold_encode() is applied, so that STATS shows a backup at once. */
void hold_written(const Hold *h);
/*
 * Returns an iterator for lsm_flush() with one entry, which makes all older holds void. A restored or recovered store
 * is a new cluster, which the old backups and archives do not protect. Do not close the iterator.
 */
Iter hold_mark_new_cluster(uint64_t version);
/*
 * Reads the stored holds, and publishes them for the WAL writer and STATS. The compaction worker calls this now and
 * then, outside of reads.
 */
KV_CHECK Status hold_look(void);

#endif
