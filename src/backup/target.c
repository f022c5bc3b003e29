/*
 * target.c - from a moment to the backup before it, and the place in the log where to stop.
 */
#include "backup/target.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/moment.h"
#include "backup_internal.h"

/* "2026-12-18 09:00:00 UTC to 2026-12-18 14:59:00 UTC, ..."; who asked for a position is told positions. */
static Status
not_there(const Repo *r, const Wish *wish, const char *what)
{
	char text[STATUS_DETAIL_MAX / 2] = "", from[MOMENT_TEXT], until[MOMENT_TEXT];
	Buf windows = { 0 };
	size_t n, len = 0;
	Status st = repo_windows(r, &windows, &n);
	const RepoWindow *w = (const RepoWindow *) (const void *) windows.data;

	for (size_t i = n > 4 ? n - 4 : 0; st == ST_OK && i < n && len < sizeof text; i++) {
		if (wish->lsn != 0) {
			snprintf(from, sizeof from, "%" PRIu64, w[i].from);
			snprintf(until, sizeof until, "%" PRIu64, w[i].until);
		} else {
			moment_text(w[i].from_ms, from);
			moment_text(w[i].until_ms, until);
		}
		len += (size_t) snprintf(text + len, sizeof text - len, "%s%s to %s", len > 0 ? ", or " : "", from,
								 until);
	}
	buf_free(&windows);
	KV_TRY(st);
	if (n == 0)
		return status_fail(ST_NOT_FOUND, "\"%s\" has no backup yet", r->root);
	return status_fail(ST_USAGE, "%s cannot be restored. What can: every %s from %s%s", what,
					   wish->lsn != 0 ? "log position" : "moment", n > 4 ? "(newest) " : "", text);
}

/* Is its state, before any log, not yet beyond what is wanted? */
static Status
begins_before(const Repo *r, const Backup *b, const Wish *w, bool *does)
{
	uint64_t first = 0;

	if (w->time_ms != 0)
		KV_TRY(backup_first_moment(r, b, &first));
	*does = (w->time_ms == 0 || first <= w->time_ms) && (w->lsn == 0 || b->flushed <= w->lsn);
	return ST_OK;
}

/* The newest backup that does, or the one that was named. */
static Status
choose(const Repo *r, const Wish *w, Backup *out)
{
	Buf ids = { 0 };
	const char *id;
	size_t n;
	Status st;

	if (w->backup != NULL || (w->time_ms == 0 && w->lsn == 0))
		return w->backup != NULL || w->anyway ? repo_find(r, w->backup, out) : passing_newest(r, out);
	st = repo_backups(r, &ids, &n);
	*out = (Backup){ .nfiles = 0 };
	id = (const char *) ids.data;
	for (size_t i = 0; st == ST_OK && i < n; i++, id += strlen(id) + 1) {
		char dir[FS_PATH_MAX];
		bool does;
		Backup b;

		repo_backup_dir(r, id, dir);
		st = backup_read(dir, &b);
		if (st == ST_OK)
			st = begins_before(r, &b, w, &does);
		if (st == ST_OK && does) {
			backup_free(out);
			*out = b;
		} else {
			backup_free(&b);
		}
	}
	buf_free(&ids);
	return st;
}

/* A batch is done as a whole, or not at all. */
static bool
is_wanted(const Wish *w, const LogPoint *before, const WalRecord *record)
{
	uint64_t time = record->header.log_time > before->time ? record->header.log_time : before->time;
	uint64_t last = record->header.lsn + (record->header.count > 0 ? record->header.count : 1);

	return (w->time_ms == 0 || time <= w->time_ms) && (w->lsn == 0 || last <= w->lsn);
}

typedef struct Walk {
	LogChain chain;
	bool stopped; /* a record is there that is not wanted */
	Buf passed;   /* uint64_t[]: when keys passed between shards */
} Walk;

static Status
step(Walk *w, WalRecord *record)
{
	Slice raw;

	KV_TRY(log_chain_next(&w->chain, record, &raw));
	return passing_is(record) ? buf_append(&w->passed, &w->chain.now.time, sizeof w->chain.now.time) : ST_OK;
}

static Status
walk_to_end(Walk *walk, const Wish *w, Target *t)
{
	bool only_this = w->backup != NULL && w->time_ms == 0 && w->lsn == 0;
	WalRecord record;

	t->end = walk->chain.now;
	while (!walk->stopped && (!only_this || t->end.at < t->backup.end)) {
		KV_TRY(step(walk, &record));
		walk->stopped = !is_wanted(w, &t->end, &record);
		if (!walk->stopped)
			t->end = walk->chain.now;
	}
	return ST_OK;
}

/* What comes right behind it: did keys pass there? A log that is damaged there is as good as one that ends. */
static void
look_behind(Walk *walk, const Wish *w, const Target *t)
{
	uint64_t end = w->time_ms > t->end.time ? w->time_ms : t->end.time;
	WalRecord record;

	while (walk->chain.now.time <= end + PASSING_MS && step(walk, &record) == ST_OK)
		if (passing_is(&record))
			end = walk->chain.now.time + PASSING_MS + 1000; /* a good moment has to be found behind it */
}

static Status
walk(const Repo *r, const Wish *w, Target *t, Walk *walk)
{
	Status st;

	KV_TRY(wal_offline(&t->backup.control));
	KV_TRY(log_chain_open(&walk->chain, r, &t->backup, &t->index));
	st = walk_to_end(walk, w, t);
	if (st == ST_OK && !w->anyway)
		look_behind(walk, w, t);
	log_chain_close(&walk->chain);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Is it a moment at which it was clear which shard has which keys? */
static Status
check_passing(const Repo *r, const Wish *w, const Target *t, const Walk *walk)
{
	uint64_t end = t->until_ms, from = end;

	if (w->anyway || w->backup != NULL || walk->passed.len == 0) /* who names a backup means it */
		return ST_OK;
	if (w->time_ms == 0) /* the others end elsewhere */
		from = passing_others_end(r, end);
	return passing_check((const uint64_t *) (const void *) walk->passed.data,
						 walk->passed.len / sizeof(uint64_t), from, end, walk->chain.now.time);
}

/* The log ended before that moment: was everything until then in it? */
static bool
was_covered(const Wish *w, const Target *t)
{
	return (w->time_ms == 0 || w->time_ms <= t->until_ms) && (w->lsn == 0 || w->lsn <= t->end.at);
}

static Status
find_end(const Repo *r, const Wish *w, Target *t, const char *what)
{
	Walk seen = { .stopped = false };
	Status st;

	KV_TRY(archive_index(r, &t->index));
	st = walk(r, w, t, &seen);
	t->until_ms = archive_complete_until(&t->index, &t->backup, &t->end);
	if (st == ST_OK && !seen.stopped && !was_covered(w, t))
		st = not_there(r, w, what);
	if (w->time_ms != 0)
		t->until_ms = w->time_ms;
	if (st == ST_OK)
		st = check_passing(r, w, t, &seen);
	buf_free(&seen.passed);
	return st;
}

Status
target_find(const Repo *r, const Wish *w, Target *out)
{
	char what[80], moment[MOMENT_TEXT];

	*out = (Target){ .until_ms = 0 };
	if (w->time_ms != 0) {
		moment_text(w->time_ms, moment);
		snprintf(what, sizeof what, "%s", moment);
	} else {
		snprintf(what, sizeof what, "log position %" PRIu64, w->lsn);
	}
	KV_TRY(choose(r, w, &out->backup));
	return out->backup.nfiles == 0 ? not_there(r, w, what) : find_end(r, w, out, what);
}

void
target_free(Target *t)
{
	backup_free(&t->backup);
	archive_index_free(&t->index);
}
