/*
 * periods.h - to which points in time the backups of several shards can be restored together.
 *
 * Each shard is backed up separately. A point in time is usable only if all shards have it, and no range was changing
 * its shard just then, which could leave keys on two shards or on none. kvctl backup --list, the restore and its error
 * messages all ask here, so that they agree. A *set* records a period in which all shards kept their ranges (set.h).
 * Between sets that differ, the logs are searched for the events that matter (LogEvent).
 */
#ifndef BACKUP_PERIODS_H
#define BACKUP_PERIODS_H

#include "backup/set.h"

/*
 * Times within this many milliseconds of a range's handover between shards are not restored, because the leaders'
 * clocks differ.
 */
#define PASSING_MS 2000

typedef enum LogEventKind {
	/* The shard has given a range to another shard, or taken one. */
	LOG_EVENT_HANDOVER,
	/* The server has become a shard. */
	LOG_EVENT_FOUNDING,
	/* The shard has stored a shard map. There is one such event for each shard that the map names. */
	LOG_EVENT_MAP,
	/* The shard's log cannot be read from here up to the next set of backups. */
	LOG_EVENT_DAMAGE
} LogEventKind;

/* An event in a shard's log that affects which times all shards can be restored to. */
typedef struct LogEvent {
	LogEventKind kind;
	uint64_t ms;
	/* The log position at which the event's record ends. */
	Lsn end;
	/* For LOG_EVENT_MAP, this is the version of the shard map. */
	uint64_t version;
	/* For LOG_EVENT_MAP, this is the id of one shard in the map. */
	uint16_t shard;
} LogEvent;

/* What one shard's folder of backups offers: the periods that it can restore, and the events in its log. */
typedef struct Timeline {
	uint8_t cluster_id[16];
	RepoWindowArray windows;
	/* The events in the shard's log. None are needed between two sets for which sets_are_alike() is true. */
	ARRAY_OF(LogEvent) events;
} Timeline;

typedef struct Timelines {
	/* The sets of backups, oldest first. */
	const BackupSet *set;
	size_t sets;
	const Timeline *folder;
	size_t folders;
} Timelines;

typedef enum PeriodKind {
	/* All shards can be restored to any time of the period. */
	PERIOD_WHOLE,
	/* A range was being handed over, so some keys might be on two shards, or on none. */
	PERIOD_MOVING,
	/* A shard of that time has no backup of it, or it is not known which shards there were. */
	PERIOD_LACKING
} PeriodKind;

typedef struct Period {
	/* The first and the last millisecond of the period, both inclusive. */
	uint64_t from_ms, until_ms;
	PeriodKind kind;
} Period;

typedef ARRAY_OF(Period) PeriodArray;

/* ---- periods.c; pure */
/* Returns whether two sets of backups have the same shards, and no keys have changed their shard between them. */
bool sets_are_alike(const BackupSet *earlier, const BackupSet *later);
/*
 * Divides the time from from_ms to until_ms into periods that can or cannot be restored. It fills the empty buffer with
 * Period elements, oldest first, in which neighbours differ in kind.
 */
KV_CHECK Status periods_of(const Timelines *t, uint64_t from_ms, uint64_t until_ms, PeriodArray *periods);
/*
 * Returns the restorable time that is nearest to `ms`: at or after it if `later`, and otherwise at or before it.
 * Returns 0 if there is none.
 */
uint64_t periods_nearest(const PeriodArray *periods, uint64_t ms, bool later);

static inline const Period *
periods_list(const PeriodArray *periods, size_t *n)
{
	*n = ARRAY_COUNT(*periods);
	return periods->items;
}

/* ---- timelines.c */
/*
 * Reads the shards' folders, and calls periods_of() for them. It reads log only for times that are neither within a set
 * nor between two alike sets.
 */
KV_CHECK Status sets_periods(const Sets *s, uint64_t from_ms, uint64_t until_ms, PeriodArray *periods);

#endif
