/*
 * restore_sources.h - the temporary copies that kvctl restore reads: one for each shard that had keys at that moment.
 *
 * kvctl restore writes keys of a backup into a running server. To read them, it restores the backup into a temporary
 * directory, a *copy*, and starts a kvd there. Keys move between shards, so the copies have to be chosen such that
 * each key is in exactly one.
 */
#ifndef RESTORE_SOURCES_H
#define RESTORE_SOURCES_H

#include "scratch/scratch.h"

/* At most one of backup, time_ms and lsn; none: the newest state. */
typedef struct RestoreWish {
	const char *root;
	const char *backup, *lsn;
	uint64_t time_ms;
	const char *work_dir; /* NULL: each copy is made in the folder of its backups */
	kv_bytes prefix;      /* of the keys that will be read from the copies */
} RestoreWish;

/* Appends ScratchDir[] that together have each key once. An exit code; drop the copies in any case. */
int restore_make_copies(Ctl *ctl, const RestoreWish *w, Buf *copies);

#endif
