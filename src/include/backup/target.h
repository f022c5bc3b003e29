/*
 * target.h - turns the point in time that a user wants to restore into a backup, and the log to replay after it.
 *
 * A backup has one state, and later ones need the archived log, too. A Wish is what the user has asked for, and a
 * Target is the plan for it. The log is read while planning, so that an unreachable time is refused before the restore
 * begins.
 */
#ifndef BACKUP_TARGET_H
#define BACKUP_TARGET_H

#include "backup/archive.h"
#include "backup/repository.h"

/* The state that a user wants to restore. If all fields are zero, that is the newest state. */
typedef struct Wish {
	/*
	 * The id of the backup to use, or a prefix of it. The restore stops at that backup's end, unless time_ms or lsn is
	 * set.
	 */
	const char *backup;
	/* Restore all writes up to this time, in milliseconds since 1970. */
	uint64_t time_ms;
	/* Restore all writes whose version is lower than this log position. */
	Lsn lsn;
	/* Restore this one shard even to a time at which keys were moving between shards. */
	bool anyway;
	/* Restore this shard by itself, without regard to the backups of the others. `anyway` implies this. */
	bool apart;
	/* Make a linked copy (storage/linked_copy.h) for this key prefix, which is written with C escapes. */
	const char *link_for;
} Wish;

typedef struct Target {
	Backup backup;
	ArchiveIndex index;
	/* The point up to which the log is replayed. */
	LogPoint end;
	/* The wall time of the last record that is replayed. */
	uint64_t end_ms;
	/* The restored state has all writes from before this time. It is only for messages. */
	uint64_t until_ms;
	/* The server's clock was set after the restored time, so it may have been wrong then. */
	bool clock_was_set;
	/* Lines for the user about the other shards, or "" if there are none. */
	char remarks[768];
} Target;

/*
 * Chooses the backup and the log position for a restore, and reads the log up to there. Returns USAGE if no backup or
 * archived log reaches the wanted state, or if keys were moving between shards then. The message says what can be
 * restored. Call target_free(), also after a failure.
 */
KV_CHECK Status target_find(const Repo *r, const Wish *w, Target *out);
void target_free(Target *t);

#endif
