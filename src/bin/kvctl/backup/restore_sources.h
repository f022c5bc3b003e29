/*
 * restore_sources.h - the temporary copies that kvctl restore reads: one for each shard that had keys at that time.
 *
 * kvctl restore writes keys of a backup into a running server. To read them, it restores the backup into a temporary
 * directory, a *copy*, and starts a kvd there. Keys move between shards, so the copies have to be chosen such that
 * each key is in exactly one.
 */
#ifndef RESTORE_SOURCES_H
#define RESTORE_SOURCES_H

#include "scratch/scratch.h"

/* What the user wants to restore. At most one of backup, time_ms and lsn is set. With none, it is the newest state. */
typedef struct RestoreWish {
	const char *root;
	const char *backup, *lsn;
	uint64_t time_ms;
	/*
	 * The folder for the temporary copies. If it is NULL, each copy is made in the folder of its backups, or in a local
	 * temporary folder if those are on a remote.
	 */
	const char *work_dir;
	/* The prefix of the keys that will be read from the copies. */
	kv_bytes prefix;
} RestoreWish;

/*
 * Restores backups into temporary directories that together have each key once, and appends a ScratchDir for each to
 * `copies`. If w->root is the folder of one shard, the one copy has only that shard's keys. Returns an exit code. The
 * caller has to drop the copies even after a failure.
 */
int restore_make_copies(Ctl *ctl, const RestoreWish *w, ScratchDirArray *copies);

#endif
