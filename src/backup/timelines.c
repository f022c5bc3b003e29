/*
 * timelines.c - reads from each shard's backups which times they cover, and when ranges changed their shard.
 *
 * Shards can be restored together only to a time that all of them have, and at which no range was being handed over.
 * This file collects such events from their logs, and periods.c decides. A *set* records a period in which all shards
 * kept their ranges. So log is read only outside the sets, and not between two that show no change.
 */
#include <stdlib.h>

#include "backup_internal.h"
#include "ipc/logclock.h"
#include "storage/clock_offset.h"

/* The part of a shard's log between two sets. */
typedef struct Stretch {
	Lsn from, to;
	uint64_t from_ms;
} Stretch;

/*
 * Appends the events of the stretch `s` to `events`, as far as the log from backup `b` on reaches, and advances
 * s->from.
 */
static Status
read_from_backup(const ShardFolder *f, const Backup *b, Stretch *s, Buf *events)
{
	int64_t offset = b->clock_offset;
	WalRecord record;
	LogChain chain;
	Slice raw;
	Status st = ST_OK;

	KV_TRY(wal_offline(&b->control));
	KV_TRY(log_chain_open(&chain, &f->repo, b, &f->index));
	while (st == ST_OK && chain.now.at < s->to && (st = log_chain_next(&chain, &record, &raw)) == ST_OK) {
		uint64_t ms;

		if (record.end > b->end)
			clock_offset_of_record(&record, &offset);
		if (record.end <= s->from)
			continue;
		ms = logclock_shift(chain.now.time, -offset);
		s->from = record.end;
		s->from_ms = ms > s->from_ms ? ms : s->from_ms;
		st = passing_add_events(&record, ms, events);
	}
	log_chain_close(&chain);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
read_stretch(const ShardFolder *f, Stretch s, Buf *events)
{
	const BackupEnd *all = f->backups.items;
	size_t n = ARRAY_COUNT(f->backups);
	Status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < n && s.from < s.to; i++) {
		Backup b = { .nfiles = 0 };

		if (archive_reaches(&f->index, all[i].end) <= s.from || (i + 1 < n && all[i + 1].end <= s.from))
			continue;
		st = repo_find(&f->repo, all[i].id, &b);
		if (st == ST_OK && b.flushed >= s.to)
			s.from = s.to;
		else if (st == ST_OK)
			st = read_from_backup(f, &b, &s, events);
		backup_free(&b);
	}
	if (st != ST_CORRUPT && st != ST_NOT_FOUND)
		return st;
	return buf_append(events, &(LogEvent){ .kind = LOG_EVENT_DAMAGE, .ms = s.from_ms }, sizeof(LogEvent));
}

/* Appends the events in a shard's log between two sets to `events`. Either set may be NULL. */
static Status
read_between(const ShardFolder *f, const BackupSet *before, const BackupSet *after, Buf *events)
{
	const SetMember *was = before != NULL ? set_member(before, f->cluster_id) : NULL;
	const SetMember *is = after != NULL ? set_member(after, f->cluster_id) : NULL;

	if ((was == NULL && is == NULL) || (before != NULL && after != NULL && sets_are_alike(before, after)))
		return ST_OK;
	return read_stretch(f,
						(Stretch){ was != NULL ? was->to : 0, is != NULL ? is->from : UINT64_MAX,
								   before != NULL ? before->until_ms : 0 },
						events);
}

static Status
read_timeline(const Timelines *t, const ShardFolder *f, Period wanted, Timeline *out)
{
	size_t n;

	memcpy(out->cluster_id, f->cluster_id, sizeof out->cluster_id);
	KV_TRY(repo_windows(&f->repo, &out->windows, &n));
	for (size_t i = 0; i <= t->sets; i++) {
		const BackupSet *before = i > 0 ? &t->set[i - 1] : NULL, *after = i < t->sets ? &t->set[i] : NULL;
		/* The list ends with the newest set, and should not read a day's log for the few records after that. */
		uint64_t margin = after == NULL && wanted.from_ms == 0 ? 0 : PASSING_MS;

		if ((before == NULL || before->until_ms - margin < wanted.until_ms) &&
			(after == NULL || after->since_ms + margin > wanted.from_ms))
			KV_TRY(read_between(f, before, after, &out->events.buf));
	}
	return ST_OK;
}

Status
sets_periods(const Sets *s, uint64_t from_ms, uint64_t until_ms, PeriodArray *periods)
{
	Timelines t;
	const ShardFolder *folder = sets_folders(s, &t.folders);
	Timeline *line = calloc(t.folders + 1, sizeof *line);
	Status st = ST_OK;

	if (line == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the folders of %zu shards", t.folders);
	t.set = sets_list(s, &t.sets);
	t.folder = line;
	for (size_t i = 0; st == ST_OK && i < t.folders; i++)
		st = read_timeline(&t, &folder[i], (Period){ .from_ms = from_ms, .until_ms = until_ms }, &line[i]);
	if (st == ST_OK)
		st = periods_of(&t, from_ms, until_ms, periods);
	for (size_t i = 0; i < t.folders; i++) {
		buf_free(&line[i].windows.buf);
		buf_free(&line[i].events.buf);
	}
	free(line);
	return st;
}
