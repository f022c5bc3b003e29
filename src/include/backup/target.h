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

/* Everything zero: the newest moment that there is. */
typedef struct Wish {
	const char *backup; /* id, or how it begins: as that backup ended, unless one of the others says when */
	uint64_t time_ms;   /* all that was written up to then */
	Lsn lsn;            /* all that has a lower version */
	bool anyway;        /* also where keys were passing between shards: only this one is wanted */
	bool apart;         /* one shard by itself; so it is with `anyway`, too */
	const char
		*link_for; /* make a linked copy (storage/linked_copy.h) for this prefix, which has C escapes */
} Wish;

typedef struct Target {
	Backup backup;
	ArchiveIndex index;
	LogPoint end;       /* the log is replayed up to here */
	uint64_t end_ms;    /* the wall time of the last record */
	uint64_t until_ms;  /* for people: all that was written before is there */
	bool clock_was_set; /* after that time, so the clock may have been wrong then */
	char note[768];     /* for people: lines about the other shards; "": none */
} Target;

/*
 * Reads the log up to there. Free it, also after a failure. USAGE: no backup or archived log reaches that moment, or
 * keys passed between shards just then; and which ones can be restored.
 */
KV_CHECK Status target_find(const Repo *r, const Wish *w, Target *out);
void target_free(Target *t);

#endif
