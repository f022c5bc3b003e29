/*
 * commands_restore.c - restore: some keys of a backup into a running server.
 *
 * A copy is restored beside the backups and started; its keys are read from there and written here. What is written
 * here has new versions, as any write has. Where the folder has backups of several shards, there is a copy of each, and
 * all are complete before anything is changed here.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/archive.h"
#include "backup/moment.h"
#include "scratch.h"

/* Options in the order of the command's table. */
enum { PREFIX, AS, TIME, LSN, REPLACE };

#define BATCH_BYTES (256u << 10)

typedef struct Restoring {
	Ctl *ctl;
	kv_client *to;
	kv_bytes prefix, as;
	kv_batch *batch;
	Buf key;
	bool alone;   /* keys may be on several shards: each is written by itself */
	bool replace; /* what is there goes when the first copy has something to bring */
	uint64_t keys;
} Restoring;

/* A folder with the backups of one server or shard, and the copy that is made there. */
typedef struct Source {
	char root[CTL_PATH_MAX], dir[CTL_PATH_MAX];
} Source;

static int
flush(Restoring *r)
{
	uint64_t failed;
	int code = kv_batch_count(r->batch) > 0 ? kv_batch_write(r->to, r->batch, NULL, NULL, &failed) : KV_OK;

	kv_batch_clear(r->batch);
	return code;
}

/* The key with the other prefix. */
static int
copy_item(Restoring *r, const kv_item *item)
{
	kv_write_options o = { .ttl_ms = item->ttl_ms };
	kv_bytes key;
	int code;

	buf_clear(&r->key);
	KV_TRY(buf_append(&r->key, r->as.data, r->as.len));
	KV_TRY(buf_append(&r->key, (const char *) item->key.data + r->prefix.len, item->key.len - r->prefix.len));
	key = (kv_bytes){ r->key.data, r->key.len };
	r->keys++;
	if (r->alone)
		return kv_put(r->to, key, item->value, &o, NULL);
	code = kv_batch_put(r->batch, key, item->value, &o);
	if (code == KV_BATCH_TOO_LARGE && (code = flush(r)) == KV_OK)
		code = kv_batch_put(r->batch, key, item->value, &o);
	return code == KV_OK && kv_batch_bytes(r->batch) >= BATCH_BYTES ? flush(r) : code;
}

static int
copy_all(Restoring *r, kv_client *from)
{
	kv_scan_options o = { .range = range_from(&r->prefix, NULL, NULL) };
	kv_item item;
	kv_iter *it;
	int code = kv_scan(from, &o, &it);

	if (code != KV_OK)
		return code;
	while ((code = kv_iter_next(it, &item)) == KV_OK && (code = copy_item(r, &item)) == KV_OK)
		;
	kv_iter_free(it);
	return code == KV_NOT_FOUND ? flush(r) : code;
}

/* Is there a key that begins so? OK, NOT_FOUND. */
static int
look_for(kv_client *c, const kv_bytes *prefix)
{
	kv_scan_options o = { .range = range_from(prefix, NULL, NULL), .limit = 1, .keys_only = 1 };
	kv_item item;
	kv_iter *it;
	int code = kv_scan(c, &o, &it);

	if (code != KV_OK)
		return code;
	code = kv_iter_next(it, &item);
	kv_iter_free(it);
	return code;
}

/* Nothing may be mixed with what is there. */
static int
make_room(Restoring *r)
{
	kv_range range = range_from(&r->as, NULL, NULL);
	int code;

	if (r->replace)
		return r->alone ? kv_drop_range(r->to, &range, NULL, NULL) : kv_batch_drop_range(r->batch, &range);
	code = look_for(r->to, &r->as);
	if (code == KV_OK)
		return status_fail(
			ST_USAGE,
			"the server has keys that begin with \"%.*s\". Restore beside them (--as PREFIX), or "
			"delete them first (--replace)",
			(int) r->as.len, (const char *) r->as.data);
	return code == KV_NOT_FOUND ? KV_OK : code;
}

static int
copy_from(Restoring *r, const char *dir)
{
	int code = EXIT_REFUSED;
	pid_t pid;
	kv_client *from = scratch_start(r->ctl, dir, &pid);

	if (from != NULL) {
		code = look_for(from, &r->prefix); /* a wrong prefix or moment must not delete what is there */
		if (code == KV_OK && r->keys == 0)
			code = make_room(r);
		if (code == KV_OK)
			code = copy_all(r, from);
		if (code != KV_OK && r->keys > 0)
			(void) status_prefix((Status) code, "after %" PRIu64 " keys", r->keys);
		code = code == KV_OK || code == KV_NOT_FOUND ? EXIT_DONE : ctl_fail(r->ctl, code);
		kv_close(from);
	}
	scratch_stop(pid);
	return code;
}

static int
make_copy(Restoring *r, Source *s, const char *const *more)
{
	Buf said = { 0 };
	int code;

	if ((size_t) snprintf(s->dir, sizeof s->dir, "%s/restored-%ld", s->root, (long) getpid()) >=
		sizeof s->dir)
		return ctl_usage(r->ctl, "the name of the folder is too long");
	if (mkdir(s->dir, 0700) != 0) {
		(void) status_fail_errno(ST_IO_ERROR, "cannot make \"%s\", for the copy", s->dir);
		s->dir[0] = '\0';
		return ctl_fail_hint(r->ctl, KV_USAGE, "");
	}
	code = scratch_restore(r->ctl, s->root, s->dir, more, &said);
	buf_free(&said);
	return code;
}

static int
restore_from(Restoring *r, Source *sources, size_t n, const char *const *more)
{
	int code = EXIT_DONE;

	for (size_t i = 0; code == EXIT_DONE && i < n; i++)
		code = make_copy(r, &sources[i], more);
	for (size_t i = 0; code == EXIT_DONE && i < n; i++)
		code = copy_from(r, sources[i].dir);
	for (size_t i = 0; i < n; i++)
		if (sources[i].dir[0] != '\0')
			scratch_remove(r->ctl, sources[i].dir);
	if (code != EXIT_DONE || r->keys > 0)
		return code;
	(void) status_fail(ST_NOT_FOUND, "the backup has no key that begins so: nothing was changed");
	return ctl_fail(r->ctl, KV_NOT_FOUND);
}

/* ---- which folders */

/* Backups from before there were shards stand beside those of the shards: is it a moment of theirs? */
static bool
has_moment(const char *root, const char *time)
{
	Buf windows = { 0 };
	bool has = false;
	uint64_t ms;
	size_t n;
	Repo repo;

	if (repo_open(&repo, root) != ST_OK || moment_parse(time, &ms) != ST_OK ||
		repo_windows(&repo, &windows, &n) != ST_OK)
		n = 0;
	for (size_t i = 0; i < n; i++) {
		const RepoWindow *w = (const RepoWindow *) (const void *) windows.data + i;

		has = has || (ms >= w->from_ms && ms <= w->until_ms);
	}
	buf_free(&windows);
	return has;
}

static Status
add_source(Buf *sources, const char *root)
{
	Source s = { .dir = "" };

	if ((size_t) snprintf(s.root, sizeof s.root, "%s", root) >= sizeof s.root)
		return status_fail(ST_USAGE, "the name of the folder is too long");
	return buf_append(sources, &s, sizeof s);
}

/* Those of all shards, or `root` itself. A log position is one of a single log. */
static Status
find_sources(const char *root, const Args *a, Buf *sources)
{
	char part[FS_PATH_MAX], name[FS_PATH_MAX] = "";

	if (a->option[LSN] == NULL && (a->option[TIME] == NULL || !has_moment(root, a->option[TIME]->data)))
		while (repo_next_part(root, name, part))
			KV_TRY(add_source(sources, part));
	return sources->len > 0 ? ST_OK : add_source(sources, root);
}

static int
restore_into(Restoring *r, const Args *a)
{
	const char *more[4] = { NULL };
	Buf sources = { 0 };
	size_t n = 0;
	int code;

	if (a->option[TIME] != NULL || a->option[LSN] != NULL) {
		more[n++] = a->option[TIME] != NULL ? "--time" : "--lsn";
		more[n++] = a->option[TIME] != NULL ? a->option[TIME]->data : a->option[LSN]->data;
	}
	if (find_sources(a->positional[0].data, a, &sources) != ST_OK) {
		buf_free(&sources);
		return ctl_fail_hint(r->ctl, KV_USAGE, "");
	}
	/* Of one shard its keys are wanted, whoever had them then; of all of them, each key once. */
	more[n] = sources.len == sizeof(Source) ? "--anyway" : "--apart";
	code = restore_from(r, (Source *) (void *) sources.data, sources.len / sizeof(Source), more);
	buf_free(&sources);
	return code;
}

int
run_restore(Ctl *ctl, const Args *a)
{
	const kv_bytes *prefix = a->option[PREFIX], *as = a->option[AS] != NULL ? a->option[AS] : prefix;
	Restoring r = { .ctl = ctl };
	int code = EXIT_DONE;
	kv_shard_map m;

	if (prefix == NULL || prefix->len == 0)
		return ctl_usage(ctl, "name the keys: --prefix P. For everything: kvd -D NEW --restore FOLDER");
	if (as->len == 0 && a->option[REPLACE] != NULL)
		return ctl_usage(ctl, "--as is empty, so --replace would delete every key: name a prefix");
	if (a->option[TIME] != NULL && a->option[LSN] != NULL)
		return ctl_usage(ctl, "use only one of --time and --lsn");
	r.to = ctl_client(ctl, &code);
	if (r.to == NULL)
		return code;
	r.prefix = *prefix;
	r.as = *as;
	r.alone = kv_shards(r.to, 0, &m) == KV_OK && m.self != 0;
	kv_shards_free(&m);
	r.batch = kv_batch_new();
	if (r.batch == NULL)
		return ctl_fail(ctl, KV_OUT_OF_MEMORY);
	r.replace = a->option[REPLACE] != NULL;
	code = r.replace ? KV_OK : make_room(&r); /* before the long part */
	code = code == KV_OK ? restore_into(&r, a) : ctl_fail_hint(ctl, code, "");
	kv_batch_free(r.batch);
	buf_free(&r.key);
	if (code == EXIT_DONE)
		output_fact(&ctl->out, "keys", CELL_OF_U64(r.keys), NULL);
	return code;
}
