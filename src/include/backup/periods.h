/*
 * periods.h - to which points in time the backups of several shards can be restored together.
 *
 * Each shard is backed up separately. A point in time is usable only if all shards have it, and no range was changing
 * its shard just then, which could leave keys on two shards or on none. kvctl backup --list, the restore and its error
 * messages all ask here, so that they agree. A *set* records a period in which all shards kept their ranges (set.h).
 * Between sets that differ, the logs are searched for the events that matter, the *marks*.
 */
#ifndef BACKUP_PERIODS_H
#define BACKUP_PERIODS_H

#include "backup/set.h"

/* Moments so close to one at which keys passed between shards are not restored: clocks of leaders differ. */
#define PASSING_MS 2000

typedef enum MarkKind {
	MARK_HANDOVER, /* the shard has given or taken keys */
	MARK_FOUNDING, /* the server has become a shard */
	MARK_MAP,      /* it has stored a map; there is a mark for each shard in that */
	MARK_DAMAGE    /* its log cannot be read from here up to the next set */
} MarkKind;

/* Something in a shard's log. */
typedef struct Mark {
	MarkKind kind;
	uint64_t ms;
	Lsn end;          /* of its record */
	uint64_t version; /* MAP */
	uint16_t shard;   /* MAP */
} Mark;

/* What one shard's folder has. */
typedef struct Timeline {
	uint8_t cluster_id[16];
	ARRAY_OF(RepoWindow) windows;
	ARRAY_OF(Mark) marks; /* none are needed between sets that are alike */
} Timeline;

typedef struct Timelines {
	const BackupSet *set; /* oldest first */
	size_t sets;
	const Timeline *folder;
	size_t folders;
} Timelines;

typedef enum PeriodKind {
	PERIOD_WHOLE,  /* it can be restored */
	PERIOD_MOVING, /* some keys might be on two shards, or on none */
	PERIOD_LACKING /* a shard of that time has no backup of it, or it is not known which shards there were */
} PeriodKind;

typedef struct Period {
	uint64_t from_ms, until_ms; /* both belong to it */
	PeriodKind kind;
} Period;

/* ---- periods.c; pure */
/* Do they have the same shards, and have no keys changed their shard between them? */
bool sets_are_alike(const BackupSet *earlier, const BackupSet *later);
/* Divide this time into periods, oldest first, in an empty buffer. Neighbours differ in kind. */
KV_CHECK Status periods_of(const Timelines *t, uint64_t from_ms, uint64_t until_ms, Buf *periods);
/* The whole moment that is nearest to `ms`, at or after it, or at or before it. 0: there is none. */
uint64_t periods_nearest(const Buf *periods, uint64_t ms, bool later);

static inline const Period *
periods_list(const Buf *periods, size_t *n)
{
	*n = periods->len / sizeof(Period);
	return (const Period *) (const void *) periods->data;
}

/* ---- timelines.c */
/* periods_of() for these folders. It reads log only where this time is not within sets that are alike. */
KV_CHECK Status sets_periods(const Sets *s, uint64_t from_ms, uint64_t until_ms, Buf *periods);

#endif
