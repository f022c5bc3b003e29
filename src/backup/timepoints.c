/*
 * timepoints.c - the points in time to which all shards can be restored together, for lists and refusals.
 *
 * Each shard has its own folder of backups, which covers some periods of time, its *windows*. A point in time is usable
 * only if all shards have it, and no keys were changing their shard just then. periods.c decides that from the *sets*,
 * the records of which backups belong together. This file makes lists and advice of the result.
 */
#include "backup/timepoint.h"
#include "backup_internal.h"

#define SECOND 1000U

static const RepoWindow *
windows_of(const RepoWindowArray *b, size_t *n)
{
	*n = ARRAY_COUNT(*b);
	return b->items;
}

Status
repo_has_timepoint(const Repo *r, uint64_t *ms, bool *has)
{
	RepoWindowArray windows = { 0 };
	size_t n;
	Status st = repo_windows(r, &windows, &n);
	const RepoWindow *w = windows_of(&windows, &n);

	*has = false;
	for (size_t i = 0; st == ST_OK && !*has && i < n; i++) {
		if (*ms % SECOND == 0 && *ms < w[i].from_ms && w[i].from_ms < *ms + SECOND)
			*ms = w[i].from_ms;
		*has = *ms >= w[i].from_ms && *ms <= w[i].until_ms;
	}
	buf_free(&windows.buf);
	return st;
}

/* Reduces the periods in *common to the times that the folder `r` can restore, too. */
static Status
intersect(RepoWindowArray *common, const Repo *r)
{
	RepoWindowArray has = { 0 }, both = { 0 };
	size_t n, m;
	Status st = repo_windows(r, &has, &m);
	const RepoWindow *a = windows_of(common, &n), *b = windows_of(&has, &m);

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; st == ST_OK && k < m; k++) {
			RepoWindow w = { .from_ms = a[i].from_ms > b[k].from_ms ? a[i].from_ms : b[k].from_ms,
							 .until_ms = a[i].until_ms < b[k].until_ms ? a[i].until_ms : b[k].until_ms };

			if (w.from_ms <= w.until_ms)
				st = buf_append(&both.buf, &w, sizeof w);
		}
	buf_free(&has.buf);
	buf_free(&common->buf);
	*common = both;
	return st;
}

/*
 * Returns whether the folder has backups from before sets were written. Moves between shards were not recorded for
 * those.
 */
static bool
has_older_backups(const ShardFolder *f)
{
	return f->backups.buf.len > 0 && !(f->backups.items)->in_set_only;
}

/*
 * Fills `windows` with the periods up to the end of the set `newest` that all shards, and the folder `r`, can restore.
 */
static Status
common_windows(const Sets *s, const BackupSet *newest, const Repo *r, RepoWindowArray *windows)
{
	PeriodArray periods = { 0 };
	size_t n;
	Status st = sets_periods(s, 0, newest->until_ms, &periods);
	const Period *p = periods_list(&periods, &n);

	for (size_t i = 0; st == ST_OK && i < n; i++)
		if (p[i].kind == PERIOD_WHOLE)
			st =
				buf_append(&windows->buf, &(RepoWindow){ .from_ms = p[i].from_ms, .until_ms = p[i].until_ms },
						   sizeof(RepoWindow));
	buf_free(&periods.buf);
	return st == ST_OK ? intersect(windows, r) : st;
}

static Status
is_whole(const Sets *s, uint64_t ms, bool *whole)
{
	PeriodArray periods = { 0 };
	Status st = sets_periods(s, ms, ms, &periods);

	*whole = periods_nearest(&periods, ms, true) != 0;
	buf_free(&periods.buf);
	return st;
}

Status
repo_common_windows(const Repo *r, RepoWindowArray *windows, size_t *n)
{
	Sets s;
	Status st = sets_of_shard(r, &s);
	const ShardFolder *own = sets_folders(&s, n);
	const BackupSet *newest = st == ST_OK ? sets_newest(&s, false) : NULL;

	if (newest != NULL)
		st = common_windows(&s, newest, r, windows);
	else if (st == ST_OK && (!s.sharded || has_older_backups(own)))
		st = repo_windows(r, windows, n);
	(void) windows_of(windows, n);
	sets_free(&s);
	return st;
}

Status
sets_advice(const Sets *s, Buf *options)
{
	char timepoint[TIMEPOINT_TEXT];
	size_t n, members;
	const BackupSet *set = sets_list(s, &n);

	while (n-- > 0) {
		const char *id = set_members(&set[n], &members)->backup;
		bool whole;

		if (!set_is_complete(s, &set[n], false))
			continue;
		if (id[0] != '\0')
			return buf_printf(options, "--backup %s", id);
		timepoint_text_exact(set[n].until_ms, timepoint);
		KV_TRY(is_whole(s, set[n].until_ms, &whole));
		if (whole)
			return buf_printf(options, "--time '%s'", timepoint);
	}
	return ST_OK;
}

Status
repo_advice(const char *root, Buf *options)
{
	char timepoint[TIMEPOINT_TEXT];
	RepoWindowArray windows = { 0 };
	size_t n = 0;
	Status st = ST_OK;
	Repo r;

	if (repo_open(&r, root) == ST_OK && repo_windows(&r, &windows, &n) == ST_OK && n > 0) {
		const RepoWindow *w = windows_of(&windows, &n);

		timepoint_text_exact(w[n - 1].until_ms, timepoint);
		st = buf_printf(options, "--time '%s'", timepoint);
	}
	buf_free(&windows.buf);
	return st;
}
