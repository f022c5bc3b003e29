/*
 * moments.c - the moments to which all shards can be restored together. They are what lists and refusals name.
 */
#include "backup/moment.h"
#include "backup_internal.h"

#define SECOND 1000U

static const RepoWindow *
windows_of(const Buf *b, size_t *n)
{
	*n = b->len / sizeof(RepoWindow);
	return (const RepoWindow *) (const void *) b->data;
}

Status
repo_has_moment(const Repo *r, uint64_t *ms, bool *has)
{
	Buf windows = { 0 };
	size_t n;
	Status st = repo_windows(r, &windows, &n);
	const RepoWindow *w = windows_of(&windows, &n);

	*has = false;
	for (size_t i = 0; st == ST_OK && !*has && i < n; i++) {
		if (*ms % SECOND == 0 && *ms < w[i].from_ms && w[i].from_ms < *ms + SECOND)
			*ms = w[i].from_ms;
		*has = *ms >= w[i].from_ms && *ms <= w[i].until_ms;
	}
	buf_free(&windows);
	return st;
}

/* Only what the folder has, too, stays in *common. */
static Status
intersect(Buf *common, const Repo *r)
{
	Buf has = { 0 }, both = { 0 };
	size_t n, m;
	Status st = repo_windows(r, &has, &m);
	const RepoWindow *a = windows_of(common, &n), *b = windows_of(&has, &m);

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; st == ST_OK && k < m; k++) {
			RepoWindow w = { .from_ms = a[i].from_ms > b[k].from_ms ? a[i].from_ms : b[k].from_ms,
							 .until_ms = a[i].until_ms < b[k].until_ms ? a[i].until_ms : b[k].until_ms };

			if (w.from_ms <= w.until_ms)
				st = buf_append(&both, &w, sizeof w);
		}
	buf_free(&has);
	buf_free(common);
	*common = both;
	return st;
}

/* Appends the part of `span` that all members of the set have. */
static Status
add_common(const Sets *s, const BackupSet *set, RepoWindow span, Buf *windows)
{
	Buf common = { 0 };
	size_t n;
	const SetMember *m = set_members(set, &n);
	Status st = buf_append(&common, &span, sizeof span);

	for (size_t i = 0; st == ST_OK && i < n; i++) {
		const ShardFolder *f = sets_folder(s, m[i].cluster_id);

		if (f != NULL)
			st = intersect(&common, &f->repo);
	}
	if (st == ST_OK)
		st = buf_append_slice(windows, slice_buf(&common));
	buf_free(&common);
	return st;
}

/* Are there backups from before sets were written? Their history has no record of moves. */
static bool
has_older_backups(const ShardFolder *f)
{
	return f->backups.len > 0 && !((const BackupEnd *) (const void *) f->backups.data)->in_set_only;
}

/* Sets that follow each other with the same ranges make one span: no keys changed their shard in it. */
static Status
common_windows(const Sets *s, const ShardFolder *own, Buf *windows)
{
	size_t n, next;
	const BackupSet *set = sets_list(s, &n);

	for (size_t i = 0; i < n; i = next) {
		RepoWindow span = { .from_ms = set[i].since_ms };
		bool member = false;

		for (next = i; next < n && holdings_unchanged(&set[i].map, &set[next].map) &&
					   set[i].members.len == set[next].members.len;
			 next++) {
			span.from_ms = set[next].since_ms < span.from_ms ? set[next].since_ms : span.from_ms;
			span.until_ms = set[next].until_ms > span.until_ms ? set[next].until_ms : span.until_ms;
			member = member || set_member(&set[next], own->cluster_id) != NULL;
		}
		if (i == 0 && (set[0].map.departed == 0 || has_older_backups(own)))
			span.from_ms = 0;
		if (member)
			KV_TRY(add_common(s, &set[next - 1], span, windows));
	}
	return ST_OK;
}

Status
repo_common_windows(const Repo *r, Buf *windows, size_t *n)
{
	Sets s;
	Status st = sets_of_shard(r, &s);
	const ShardFolder *own = sets_folders(&s, n);

	if (st == ST_OK && sets_newest(&s, false) != NULL)
		st = common_windows(&s, own, windows);
	else if (st == ST_OK && (!s.sharded || has_older_backups(own)))
		st = repo_windows(r, windows, n);
	(void) windows_of(windows, n);
	sets_free(&s);
	return st;
}

Status
sets_advice(const Sets *s, Buf *options)
{
	char moment[MOMENT_TEXT];
	size_t n, members;
	const BackupSet *set = sets_list(s, &n);

	while (n-- > 0) {
		const char *id = set_members(&set[n], &members)->backup;

		if (!set_is_complete(s, &set[n], false))
			continue;
		if (id[0] != '\0')
			return buf_printf(options, "--backup %s", id);
		moment_text_exact(set[n].until_ms, moment);
		if (target_all_have(s, &set[n], set[n].until_ms))
			return buf_printf(options, "--time '%s'", moment);
	}
	return ST_OK;
}

Status
repo_advice(const char *root, Buf *options)
{
	char moment[MOMENT_TEXT];
	Buf windows = { 0 };
	size_t n = 0;
	Status st = ST_OK;
	Repo r;

	if (repo_open(&r, root) == ST_OK && repo_windows(&r, &windows, &n) == ST_OK && n > 0) {
		const RepoWindow *w = windows_of(&windows, &n);

		moment_text_exact(w[n - 1].until_ms, moment);
		st = buf_printf(options, "--time '%s'", moment);
	}
	buf_free(&windows);
	return st;
}
