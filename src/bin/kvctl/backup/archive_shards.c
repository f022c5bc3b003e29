/*
 * archive_shards.c - the archive of several shards.
 *
 * An archive copies each shard's log into a folder, for a restore to a point in time. Keys move between shards, so
 * the folders fit together only at times when no range was changing its owner. A *survey* asks all shards for their
 * ranges, and a *set* records a period in which these stayed the same (backup/set.h).
 *
 * Each shard has a process of its own, so none waits for another. This process starts and stops them as shards come and
 * go. It also surveys the shards, and writes a set whenever all folders have got further with the same ranges.
 */
#include <errno.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup_shards.h"
#include "kv_raw.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"

#define ONCE_TRIES 3
#define ADDRESSES_MAX 2048

typedef struct Child {
	int shard;
	/* The process that archives this shard, or 0 if it has been reaped or could not be started. */
	pid_t pid;
	/*
	 * The exit code of the process, once `pid` is 0. It is EXIT_DONE if stop() has killed the process, and a code of
	 * failure if another signal has, or if it could not be started.
	 */
	int code;
	bool has_old_key;
	/* The shard's addresses when the process was started, each between commas. */
	char addresses[ADDRESSES_MAX];
} Child;

typedef struct Archiver {
	Ctl *ctl;
	const char *root;
	BackupTask task;
	ShardRun run;
	void *arg;
	ARRAY_OF(Child) children;
	/* The survey of the shards since which their ranges have not changed. It is valid if has_base is set. */
	Survey base;
	bool has_base;
	/* True once set_write() has been called for `base`, even if it has failed. */
	bool written;
	bool troubled;
	/*
	 * A client of some known shard, which gives the map since the node that the user named has failed to. It is used
	 * until a survey fails or the admin key changes. May be NULL.
	 */
	kv_client *stand_in;
} Archiver;

/* ---- processes */

static Child *
children_of(const Archiver *g, size_t *n)
{
	*n = ARRAY_COUNT(g->children);
	return g->children.items;
}

static void
reap(Child *c, int flags)
{
	int status = 0;
	pid_t pid;

	if (c->pid == 0)
		return;
	while ((pid = waitpid(c->pid, &status, flags)) < 0 && errno == EINTR)
		;
	if (pid == 0)
		return;
	c->pid = 0;
	c->code = pid > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_REFUSED;
}

static void
stop(Child *c)
{
	if (c->pid != 0) {
		/* An archiving process may safely be killed at any time. */
		(void) kill(c->pid, SIGKILL);
		reap(c, 0);
		c->code = EXIT_DONE;
	}
}

static void
start(Archiver *g, const kv_shard *shard, Child *c)
{
	pid_t parent = getpid(), pid;
	int code;

	(void) fflush(NULL);
	pid = fork();
	if (pid == 0) {
		proc_never_outlive(parent);
		code = shard_run(g->ctl, shard, g->root, g->task, g->run, g->arg);
		(void) fflush(NULL);
		_exit(code);
	}
	*c = (Child){ .shard = shard->id, .pid = pid > 0 ? pid : 0 };
	snprintf(c->addresses, sizeof c->addresses, ",%s,", shard->addresses);
	if (pid < 0) {
		(void) status_fail_errno(ST_IO_ERROR, "cannot start a process for shard %s", shard->name);
		c->code = ctl_fail_hint(g->ctl, KV_USAGE, "");
	}
}

static void
stop_removed(Archiver *g, const kv_shard_map *m)
{
	size_t n, kept = 0;
	Child *c = children_of(g, &n);

	for (size_t i = 0; i < n; i++) {
		bool there = false;

		for (size_t k = 0; k < m->shard_count; k++)
			there = there || m->shards[k].id == c[i].shard;
		if (there)
			c[kept++] = c[i];
		else
			stop(&c[i]);
	}
	g->children.buf.len = kept * sizeof *c;
}

static Child *
child_of(const Archiver *g, int shard)
{
	size_t n;
	Child *c = children_of(g, &n);

	for (size_t i = 0; i < n; i++)
		if (c[i].shard == shard)
			return &c[i];
	return NULL;
}

static bool
knows_addresses(const Child *c, const kv_shard *shard)
{
	char one[SOURCE_ADDRESS_MAX + 2];

	for (const char *p = shard->addresses; *p != '\0'; p += strspn(p, ",")) {
		size_t len = strcspn(p, ",");

		snprintf(one, sizeof one, ",%.*s,", (int) len, p);
		if (strstr(c->addresses, one) == NULL)
			return false;
		p += len;
	}
	return true;
}

/*
 * Stops the child processes whose admin key or addresses are outdated, because a process keeps those that it was
 * started with.
 */
static void
stop_outdated(Archiver *g, const kv_shard_map *m)
{
	for (size_t i = 0; i < m->shard_count; i++) {
		Child *c = child_of(g, m->shards[i].id);

		if (c != NULL && (c->has_old_key || !knows_addresses(c, &m->shards[i])))
			stop(c);
	}
}

/*
 * Starts a process for each new shard, and stops those of removed shards. One that has failed or is outdated is
 * replaced as soon as all shards answer. Returns an exit code.
 */
static int
follow_shards(Archiver *g, const Survey *s, bool all_answer)
{
	int code = EXIT_DONE;
	bool prepared = false;

	if (s->shards.shard_count > 0)
		stop_removed(g, &s->shards);
	if (all_answer)
		stop_outdated(g, &s->shards);
	for (size_t i = 0; code == EXIT_DONE && i < s->shards.shard_count; i++) {
		const kv_shard *shard = &s->shards.shards[i];
		Child *c = child_of(g, shard->id), fresh = { .shard = shard->id };

		if (c != NULL && (c->pid != 0 || !all_answer))
			continue;
		code = prepared ? EXIT_DONE : survey_prepare_folders(g->ctl, g->root, s);
		prepared = true;
		if (code == EXIT_DONE && c == NULL && buf_append(&g->children.buf, &fresh, sizeof fresh) != ST_OK)
			code = ctl_fail(g->ctl, KV_OUT_OF_MEMORY);
		if (code == EXIT_DONE)
			start(g, shard, child_of(g, shard->id));
	}
	return code;
}

/* Reaps the child processes, and returns the highest exit code among them. Sets *running if one has not exited. */
static int
reap_all(Archiver *g, int flags, bool *running)
{
	size_t n;
	Child *c = children_of(g, &n);
	int code = EXIT_DONE;

	*running = false;
	for (size_t i = 0; i < n; i++) {
		reap(&c[i], flags);
		*running = *running || c[i].pid != 0;
		code = c[i].code > code ? c[i].code : code;
	}
	return code;
}

/* ---- sets */

/*
 * Returns true if every shard's archive has reached the survey Archiver.base. That survey's set is then extended to
 * where the archives are.
 */
static bool
measure_folders(Archiver *g)
{
	uint64_t until = UINT64_MAX;
	size_t n;
	SetMember *m = set_members(&g->base.set, &n);

	for (size_t i = 0; i < n; i++) {
		char path[FS_PATH_MAX];
		ArchiveIndex x = { .n = 0 };

		snprintf(path, sizeof path, "%.400s/%s", g->root, m[i].name);
		if (archive_progress(path, &x) != ST_OK || x.synced < m[i].from || x.until_ms < g->base.set.since_ms)
			return false;
		m[i].to = x.synced;
		until = x.until_ms < until ? x.until_ms : until;
	}
	g->base.set.until_ms = until;
	return true;
}

static bool
same_members(const BackupSet *a, const BackupSet *b)
{
	return a->members.buf.len == b->members.buf.len && set_has_members_of(a, b);
}

/*
 * Extends the new set back to the start of the last stored one, if that is an archive's set with the same shards and
 * ranges. So sets do not pile up when an archive is restarted.
 */
static void
continue_last_set(Archiver *g)
{
	BackupSet *set = &g->base.set;
	size_t n;
	SetMember *m = set_members(set, &n);
	Sets sets;
	const BackupSet *last = sets_of_root(g->root, &sets) == ST_OK ? sets_newest(&sets, false) : NULL;

	if (last != NULL && same_members(set, last) && set_member(last, m->cluster_id)->backup[0] == '\0' &&
		holdings_unchanged(&last->map, &set->map)) {
		set->since_ms = last->since_ms;
		for (size_t i = 0; i < n; i++)
			m[i].from = set_member(last, m[i].cluster_id)->from;
	}
	sets_free(&sets);
}

/*
 * Writes the set of Archiver.base. REQUIRES that measure_folders() has succeeded, and that the later survey `now` shows
 * the same ranges.
 */
static Status
write_set(Archiver *g, const Survey *now)
{
	size_t n;
	SetMember *m = set_members(&g->base.set, &n);

	for (size_t i = 0; i < n; i++) {
		const SetMember *seen = set_member(&now->set, m[i].cluster_id);

		KV_ASSERT(seen != NULL);
		m[i].to = seen->to > m[i].to ? seen->to : m[i].to;
	}
	if (!g->written) {
		/* Refresh the listing, because the processes of the shards have written there. */
		KV_TRY(store_of(g->root)->refresh(g->root));
		continue_last_set(g);
	}
	g->written = true;
	return set_write(g->root, &g->base.set);
}

static int
survey_through(Archiver *g, kv_client *client, Survey *out, bool *same)
{
	kv_client *named = g->ctl->client;
	int code;

	g->ctl->client = client;
	code = g->has_base ? survey_again(g->ctl, &g->base, out, same) : survey_take(g->ctl, out);
	g->ctl->client = named;
	return code;
}

static void
close_stand_in(Archiver *g)
{
	kv_close(g->stand_in);
	g->stand_in = NULL;
}

/* Surveys the shards. The node that the user named may be down or removed, and then any known shard gives the map. */
static int
survey(Archiver *g, Survey *out, bool *same)
{
	const kv_shard_map *known = &g->base.shards;
	int code = survey_through(g, g->stand_in != NULL ? g->stand_in : g->ctl->client, out, same);

	for (size_t i = 0; out->shards.shard_count == 0 && i < known->shard_count && !ctl_interrupted; i++) {
		close_stand_in(g);
		code = kv_raw_open(&g->stand_in, g->ctl->client, known->shards[i].addresses);
		if (code == KV_OK)
			code = survey_through(g, g->stand_in, out, same);
	}
	if (code != KV_OK)
		close_stand_in(g);
	return code;
}

/*
 * Surveys the shards. If their ranges are those of Archiver.base, this writes the set once the archives have reached
 * it. Otherwise the survey becomes the new base. Points *now at the survey, which is `scratch` or the base. Returns a
 * code of libkv.
 */
static int
advance(Archiver *g, Survey *scratch, const Survey **now)
{
	bool reached, same = false;
	int code;

	store_resume();
	reached = g->has_base && measure_folders(g);
	code = survey(g, scratch, &same);
	*now = scratch;
	if (code != KV_OK)
		return code;
	if (same && same_members(&g->base.set, &scratch->set))
		return reached ? (int) write_set(g, scratch) : (int) store_failure();
	survey_free(&g->base);
	g->base = *scratch;
	*scratch = (Survey){ .finished = 0 };
	*now = &g->base;
	g->has_base = true;
	g->written = false;
	return KV_OK;
}

/* ---- once, or for good */

static int
archive_once(Archiver *g, Survey *scratch)
{
	const Survey *now;
	bool running;
	int asked = advance(g, scratch, &now);

	for (int i = 0; i < ONCE_TRIES && !g->written; i++) {
		int code, ended;

		g->children.buf.len = 0;
		code = follow_shards(g, now, true);
		ended = reap_all(g, 0, &running);
		if (code != EXIT_DONE || ended != EXIT_DONE)
			return ended > code ? ended : code;
		asked = advance(g, scratch, &now);
		if (asked != KV_OK)
			break;
	}
	if (asked == KV_OK && !g->written)
		asked = status_fail(ST_BUSY, "keys keep moving between shards (kvctl shard moves)");
	return asked == KV_OK
			   ? EXIT_DONE
			   : ctl_fail_hint(g->ctl, asked, "the archives of the shards do not end together. Run it again");
}

static void
renew_key(Archiver *g)
{
	size_t n;
	Child *c = children_of(g, &n);

	if (!ctl_renew_key(g->ctl))
		return;
	close_stand_in(g);
	for (size_t i = 0; i < n; i++)
		c[i].has_old_key = true;
}

static int
archive_round(Archiver *g, Survey *scratch)
{
	const Survey *now;
	int asked;

	renew_key(g);
	asked = advance(g, scratch, &now);
	if (asked != KV_OK && !g->troubled) {
		(void) status_prefix((Status) asked,
							 "for now, newer writes cannot be restored for all shards together");
		ctl_warn(g->ctl, status_detail());
	}
	g->troubled = asked != KV_OK;
	return follow_shards(g, now, asked == KV_OK);
}

static int
archive_for_good(Archiver *g, Survey *scratch, uint64_t every_ms)
{
	NetPoll none = { .fd = -1 };
	/* The interval at which the loop checks whether the folders have reached a new set. */
	uint64_t tick_ms = store_of(g->root)->poll_ms, due_ns = 0;

	while (!ctl_interrupted) {
		bool running;
		int code;

		if (clock_mono_ns() >= due_ns || (g->has_base && !g->written && !g->troubled && measure_folders(g))) {
			code = archive_round(g, scratch);
			if (code != EXIT_DONE)
				return code;
			due_ns = clock_mono_ns() + every_ms * 1000000;
		}
		code = reap_all(g, WNOHANG, &running);
		if (!running)
			return g->children.buf.len > 0 ? code : EXIT_CONNECT;
		net_poll(&none, 1, clock_mono_ns() + (every_ms < tick_ms ? every_ms : tick_ms) * 1000000);
	}
	return EXIT_DONE;
}

int
shards_archive(Ctl *ctl, const char *root, uint64_t every_ms, BackupTask task, ShardRun run, void *arg)
{
	Archiver g = { .ctl = ctl, .root = root, .task = task, .run = run, .arg = arg };
	Survey scratch = { .finished = 0 };
	int code = every_ms == 0 ? archive_once(&g, &scratch) : archive_for_good(&g, &scratch, every_ms);
	size_t n;
	Child *c = children_of(&g, &n);

	for (size_t i = 0; i < n; i++)
		stop(&c[i]);
	buf_free(&g.children.buf);
	close_stand_in(&g);
	survey_free(&scratch);
	survey_free(&g.base);
	return code;
}
