/*
 * clock_steps.c - looks for a second log position at which the server's clocks showed the time of a restore.
 *
 * If the clocks were set back, one time of day occurs twice in the log, and a restore to that time is ambiguous. Such
 * a step shows as a change of the *clock offset*, the difference between the log's time and the wall clock.
 *
 * One pass follows the clock offset through all backups and the archive. It skips the log between two backups that have
 * the same offset, unless the time lies between them. Where log is missing, the offsets of both sides count.
 */
#include "clock_steps.h"

#include <inttypes.h>
#include <stdlib.h>

#include "backup_internal.h"
#include "ipc/logclock.h"
#include "storage/clock_offset.h"

#define AMBIGUOUS "this time is ambiguous, because the server's clocks were set. "
#define OTHER_WAYS ", or name another time or a --backup"

typedef struct Pass {
	const Repo *repo;
	Target *target;
	uint64_t wall_ms;
	int64_t used; /* The clock offset with which the target was found. */
	LogPoint now;
	int64_t offset;
} Pass;

/*
 * Returns whether clocks with this offset showed the wanted time between the current position and the log time `until`.
 */
static bool
shows_time(const Pass *p, int64_t offset, uint64_t until)
{
	uint64_t time = logclock_shift(p->wall_ms, offset);

	return p->now.time != 0 && p->now.time <= time && time < until;
}

static Status
refuse_unknown(const Pass *p)
{
	return status_fail(ST_USAGE,
					   AMBIGUOUS "Restore one state that it may mean with --lsn %" PRIu64 OTHER_WAYS,
					   p->target->end.at);
}

static Status
check_until(const Pass *p, int64_t offset, uint64_t until)
{
	Lsn found = p->target->end.at, here = p->now.at;

	if (offset == p->used || here == found || !shows_time(p, offset, until))
		return ST_OK;
	return status_fail(ST_USAGE,
					   AMBIGUOUS "Restore the earlier state with --lsn %" PRIu64
								 " or the later one with --lsn %" PRIu64 OTHER_WAYS,
					   here < found ? here : found, here < found ? found : here);
}

static Status
pass_record(Pass *p, const Backup *b, const WalRecord *record)
{
	Target *t = p->target;
	int64_t set = INT64_MIN;

	/* The time before a new term may have been skipped. */
	if (record->header.kind != WAL_TERM)
		KV_TRY(check_until(p, p->offset, record->header.log_time));
	log_point_pass(&p->now, record);
	clock_offset_of_record(record, &set);
	if (record->end == b->end)
		p->offset = b->clock_offset;
	if (set == INT64_MIN)
		return ST_OK;
	p->offset = set;
	if (record->end <= t->end.at)
		return ST_OK;
	t->clock_was_set = true;
	/* A backup has only its last offset, which was not in force before this record. */
	return record->end <= t->backup.end ? refuse_unknown(p) : ST_OK;
}

/*
 * Checks the log from backup `b` on, up to the position `until`. Log that cannot be read counts as missing, because
 * damage there must not prevent this restore.
 */
static Status
pass_log(Pass *p, const Backup *b, Lsn until)
{
	LogChain chain;
	WalRecord record;
	Slice raw;
	Status st = ST_OK;

	if (log_chain_open(&chain, p->repo, b, &p->target->index) != ST_OK)
		return ST_OK;
	while (st == ST_OK && p->now.at < until && log_chain_next(&chain, &record, &raw) == ST_OK)
		if (record.end > p->now.at)
			st = pass_record(p, b, &record);
	log_chain_close(&chain);
	return st;
}

/* Advances the check to the end of the backup `b`. `before` is the previous backup, or NULL. */
static Status
pass_to_end_of(Pass *p, const Backup *before, const Backup *b)
{
	bool reads = p->offset != b->clock_offset || shows_time(p, p->offset, b->end_time) || p->now.time == 0;

	if (reads && before != NULL)
		KV_TRY(pass_log(p, before, b->end));
	if (reads && p->now.at < b->flushed) {
		if ((p->offset != p->used && shows_time(p, p->offset, b->end_time)) ||
			(b->clock_offset != p->used && shows_time(p, b->clock_offset, b->end_time)))
			return refuse_unknown(p);
		p->now = (LogPoint){ .at = b->flushed, .time = b->log_time };
	}
	if (reads && p->now.at < b->end)
		KV_TRY(pass_log(p, b, b->end));
	p->now = (LogPoint){ .at = b->end, .time = b->end_time };
	p->offset = b->clock_offset;
	p->target->clock_was_set |= b->end > p->target->end.at && p->offset != p->used;
	return ST_OK;
}

static int
by_end(const void *one, const void *other)
{
	const Backup *a = one, *b = other;

	return (a->end > b->end) - (a->end < b->end);
}

static Status
pass_all(Pass *p, Backup *b, size_t n)
{
	uint64_t until_ms;

	/* Sort the backups by their end in the log, because their ids come from a clock, too. */
	qsort(b, n, sizeof *b, by_end);
	p->now = (LogPoint){ .at = b->flushed, .time = b->log_time };
	p->offset = b->clock_offset;
	for (size_t i = 0; i < n; i++)
		KV_TRY(pass_to_end_of(p, i > 0 ? &b[i - 1] : NULL, &b[i]));
	if (archive_reaches(&p->target->index, p->now.at) > p->now.at)
		KV_TRY(pass_log(p, &b[n - 1], UINT64_MAX));
	/* The time at which the last backup began says nothing about clocks that were set since. */
	until_ms = p->now.at > b[n - 1].end ? p->target->index.until_ms
										: archive_complete_until(&p->target->index, &b[n - 1], p->now.at, 0);
	return check_until(p, p->offset, logclock_shift(until_ms, p->offset));
}

Status
clock_steps_check(const Repo *r, uint64_t wall_ms, int64_t offset, Target *t)
{
	Pass p = { .repo = r, .target = t, .wall_ms = wall_ms, .used = offset };
	Buf ids = { 0 };
	size_t listed = 0, n = 0;
	Status st = repo_backups(r, &ids, &listed);
	const char *id = (const char *) ids.data;
	Backup *all = calloc(listed + 1, sizeof *all);

	if (all == NULL) {
		buf_free(&ids);
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the list of %zu backups", listed);
	}
	for (size_t i = 0; st == ST_OK && i < listed; i++, id += strlen(id) + 1)
		/* Skip a damaged backup, which must not prevent the restore of another. */
		n += repo_find(r, id, &all[n]) == ST_OK;
	if (n > 0)
		st = pass_all(&p, all, n);
	while (n > 0)
		backup_free(&all[--n]);
	free(all);
	buf_free(&ids);
	return st;
}
