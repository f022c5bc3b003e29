/*
 * target.c - from a point in time to the backup before it, and the log position at which to stop.
 *
 * A restore unpacks a backup, and replays log up to the wanted point in time. This file reads that log beforehand, so
 * that an impossible request (*wish*) is refused, with the periods (*windows*) that would work. Log may be missing, or
 * keys may have been *passing* between shards, so that two shards or none would have them. A *set* records which
 * backups of several shards belong together.
 */
#include "backup/target.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "backup/timepoint.h"
#include "backup_internal.h"
#include "clock_steps.h"
#include "ipc/logclock.h"
#include "storage/clock_offset.h"

/* A refusal names this many of the newest restorable periods, because a message has no room for more. */
#define WINDOWS_TOLD 3
/*
 * This advice is added to a refusal of --lsn for a shard. Its versions cannot be converted to log positions, because
 * their bases (shard/ownership.h) are known only after the restore.
 */
#define NO_VERSION                                                                                           \
	"--lsn takes a log position, and a shard that has received keys gives higher versions: use --time there"

/* Why the wanted state cannot be restored: its data is missing, or keys were moving between shards. */
typedef enum Obstacle { OBSTACLE_NONE, OBSTACLE_MISSING, OBSTACLE_PASSING } Obstacle;

typedef struct Search {
	const Repo *repo;
	const Sets *sets;
	Wish wish;
	const BackupSet *set; /* The set whose newest state is wanted, or NULL if another state is. */
	/*
	 * A complete set exists, so periods.c decides whether a time is restorable. Otherwise only this shard's own log
	 * can.
	 */
	bool has_sets;
	/* search() sets the remaining fields. */
	Obstacle obstacle;
	/* With OBSTACLE_PASSING, these are the nearest times that are far enough from the handover. */
	uint64_t before_ms, after_ms;
	/* With OBSTACLE_PASSING, this says that keys moved, and not only that a shard was added. */
	bool moved;
	int64_t clock_offset; /* The clock offset at the end position that was found. */
} Search;

/* Sets *does if the state of the backup's tables, before any log, is not later than the wanted one. */
static Status
begins_before(const Repo *r, const Backup *b, const Wish *w, bool *does)
{
	uint64_t first = 0;

	if (w->time_ms != 0)
		KV_TRY(backup_first_timepoint(r, b, &first));
	*does = (w->time_ms == 0 || first <= w->time_ms) && (w->lsn == 0 || b->flushed <= w->lsn);
	return ST_OK;
}

/* Reads the newest backup that begins before the wanted state into *out. out->nfiles is 0 if there is none. */
static Status
choose_before(const Repo *r, const Wish *w, Backup *out)
{
	Buf ids = { 0 };
	const char *id;
	size_t n;
	Status st = repo_backups(r, &ids, &n);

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

/*
 * Chooses a backup when no set is usable: the newest that may be restored outside a set, as those of an older kvctl
 * may.
 */
static Status
choose_without_set(const Search *s, const ShardFolder *own, Backup *out)
{
	const BackupEnd *b = own->backups.items;
	size_t n = ARRAY_COUNT(own->backups);

	for (size_t i = n; i-- > 0;)
		/* A damaged backup is chosen, too, so that its damage is reported. */
		if (!b[i].in_set_only || b[i].end == 0)
			return repo_find(s->repo, b[i].id, out);
	if (n == 0 || s->wish.apart)
		return repo_find(s->repo, NULL, out);
	return status_fail(
		ST_USAGE,
		"\"%s\" has no backup that belongs together with those of the other shards: kvctl backup "
		"failed, or keys moved from one shard to another meanwhile. Make a new backup, or restore "
		"this shard by itself with --apart",
		s->repo->root);
}

static Status
choose_newest(Search *s, Backup *out)
{
	size_t n;
	const ShardFolder *own = sets_folders(s->sets, &n);
	const BackupSet *set = sets_newest(s->sets, false);
	const SetMember *m = set != NULL ? set_member(set, own->cluster_id) : NULL;

	if (set == NULL)
		return choose_without_set(s, own, out);
	if (m == NULL && s->wish.apart)
		return repo_find(s->repo, NULL, out);
	if (m == NULL)
		return status_fail(
			ST_USAGE,
			"the shard in \"%s\" was removed before the newest backup: restore the other shards "
			"without it. To look at its old data, add --apart",
			s->repo->root);
	s->set = set;
	return repo_find(s->repo, set_base(own, m, false)->id, out);
}

/*
 * Reads the backup that the user has named. The id of any backup of a set stands for this shard's backup in that set.
 */
static Status
choose_named(const Search *s, Backup *out)
{
	size_t n;
	const BackupSet *set = sets_named(s->sets, s->wish.backup);
	const SetMember *m = set != NULL ? set_member(set, sets_folders(s->sets, &n)->cluster_id) : NULL;

	return repo_find(s->repo, m != NULL ? m->backup : s->wish.backup, out);
}

static Status
choose(Search *s, Backup *out)
{
	if (s->wish.backup != NULL)
		return choose_named(s, out);
	if (s->wish.time_ms != 0 || s->wish.lsn != 0)
		return choose_before(s->repo, &s->wish, out);
	return s->wish.anyway ? repo_find(s->repo, NULL, out) : choose_newest(s, out);
}

/*
 * Returns whether the restore includes this record, whose wall time is `time`. A batch is included as a whole, or not
 * at all.
 */
static bool
is_wanted(const Wish *w, uint64_t time, const WalRecord *record)
{
	uint64_t last = record->header.lsn + (record->header.count > 0 ? record->header.count : 1);

	return (w->time_ms == 0 || time <= w->time_ms) && (w->lsn == 0 || last <= w->lsn);
}

typedef struct Walk {
	const Search *search;
	LogChain chain;
	int64_t clock_offset;
	int64_t end_offset; /* The clock offset at the last record that is wanted. */
	/* The backup's clock offset is that of this position, so only later records change it. */
	Lsn offset_from;
	uint64_t time; /* The wall time that the chain has reached. */
	bool stopped;  /* The walk has met a record that is not wanted. */
	/*
	 * The times at which keys moved between shards or a shard was added. With a wanted set, only those after it count.
	 */
	ARRAY_OF(uint64_t) passed;
	bool moved; /* Keys have moved. Otherwise `passed` has only times at which a shard was added. */
} Walk;

static Status
step(Walk *w, WalRecord *record)
{
	Slice raw;
	const BackupSet *set = w->search->set;
	bool adds;

	KV_TRY(log_chain_next(&w->chain, record, &raw));
	if (record->end > w->offset_from)
		clock_offset_of_record(record, &w->clock_offset);
	w->time = logclock_shift(w->chain.now.time, -w->clock_offset);
	/* A map that names a shard without backups would leave the restored shards waiting for it. */
	adds = set != NULL && !w->search->wish.apart && passing_adds_shard(record, set);
	if ((!adds && !passing_is(record)) ||
		(set != NULL && record->end <= set_member(set, w->chain.file.cluster_id)->to))
		return ST_OK;
	w->moved = w->moved || !adds;
	return buf_append(&w->passed.buf, &w->time, sizeof w->time);
}

static Status
walk_to_end(Walk *walk, const Wish *w, Target *t)
{
	bool only_this = w->backup != NULL && w->time_ms == 0 && w->lsn == 0;
	WalRecord record;

	walk->clock_offset = walk->end_offset = t->backup.clock_offset;
	walk->offset_from = t->backup.end;
	walk->time = t->end_ms = logclock_shift(walk->chain.now.time, -walk->clock_offset);
	t->end = walk->chain.now;
	while (!walk->stopped && (!only_this || t->end.at < t->backup.end)) {
		KV_TRY(step(walk, &record));
		walk->stopped = !is_wanted(w, walk->time, &record);
		if (!walk->stopped) {
			t->end = walk->chain.now;
			t->end_ms = walk->time;
			walk->end_offset = walk->clock_offset;
		}
	}
	return ST_OK;
}

/* Reads on past the target, to find handovers shortly after it. Damaged log there counts as the end of the log. */
static void
look_behind(Walk *walk, const Wish *w, const Target *t)
{
	uint64_t end = w->time_ms > t->end_ms ? w->time_ms : t->end_ms;
	WalRecord record;

	while (walk->time <= end + PASSING_MS && step(walk, &record) == ST_OK)
		if (passing_is(&record))
			end = walk->time + PASSING_MS +
				  1000; /* The advice needs a restorable time after this handover, too. */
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

/* Returns whether it is unclear, at the end position that was found, which shard has which keys. */
static bool
is_passing(Search *s, const Target *t, const Walk *walk)
{
	const uint64_t *at = walk->passed.items;
	size_t n = ARRAY_COUNT(walk->passed);
	uint64_t end = t->until_ms, from = end;

	if (s->wish.anyway || s->wish.backup != NULL ||
		n == 0) /* A backup that the user has named is restored as it is. */
		return false;
	if (s->has_sets && s->wish.time_ms != 0)
		return false;
	/* After the newest set nothing is known of the other shards. */
	if (s->set != NULL)
		from = end = at[0];
	else if (s->wish.time_ms == 0)
		/* The other shards' logs end elsewhere. */
		from = passing_others_end(s->repo, end);
	s->moved = walk->moved;
	return passing_is_near(at, n, from, end, &s->before_ms, &s->after_ms);
}

/* For a log that has ended before any unwanted record, returns whether it has all writes up to the wanted state. */
static bool
was_covered(const Wish *w, const Target *t)
{
	return (w->time_ms == 0 || w->time_ms <= t->until_ms) && (w->lsn == 0 || w->lsn <= t->end.at);
}

/*
 * Looks for the target, and sets s->obstacle. It returns OK also if there is an obstacle. The caller always frees the
 * target.
 */
static Status
search(Search *s, Target *t)
{
	Walk seen = { .search = s };
	Status st;

	*t = (Target){ .until_ms = 0 };
	s->obstacle = OBSTACLE_MISSING;
	KV_TRY(choose(s, &t->backup));
	if (t->backup.nfiles == 0)
		return ST_OK;
	KV_TRY(archive_index(s->repo, &t->index));
	st = walk(s->repo, &s->wish, t, &seen);
	s->clock_offset = seen.end_offset;
	t->until_ms = archive_complete_until(&t->index, &t->backup, t->end.at, t->end_ms);
	if (st == ST_OK && (seen.stopped || was_covered(&s->wish, t))) {
		if (s->wish.time_ms != 0)
			t->until_ms = s->wish.time_ms;
		s->obstacle = is_passing(s, t, &seen) ? OBSTACLE_PASSING : OBSTACLE_NONE;
	}
	buf_free(&seen.passed.buf);
	return st;
}

static bool
has_time(const Sets *sets, const Repo *r, uint64_t ms)
{
	Search s = { .repo = r, .sets = sets, .wish.time_ms = ms };
	Target t;
	bool has = search(&s, &t) == ST_OK && s.obstacle == OBSTACLE_NONE;

	target_free(&t);
	return has;
}

/* ---- refusals. Each point in time that they name can be restored. */

/* Returns the last set that had begun by the time `ms`, or NULL if there is none. */
static const BackupSet *
set_before(const Sets *s, uint64_t ms)
{
	size_t n;
	const BackupSet *set = sets_list(s, &n);

	while (n > 0 && set[n - 1].since_ms > ms)
		n--;
	return n > 0 ? &set[n - 1] : NULL;
}

static Status
advise_times(const Search *s, Buf *advice)
{
	uint64_t wanted = s->set != NULL ? UINT64_MAX : s->wish.time_ms != 0 ? s->wish.time_ms : s->before_ms;
	PeriodArray periods = { 0 };
	Status st = s->has_sets ? sets_periods(s->sets, 0, UINT64_MAX, &periods) : ST_OK;

	for (int later = 0; st == ST_OK && later < 2; later++) {
		uint64_t ms = later ? s->after_ms : s->before_ms;
		char timepoint[TIMEPOINT_TEXT];

		if (s->sets->sharded)
			ms = periods_nearest(&periods, wanted, later);
		if (ms == 0 || (!s->sets->sharded && !has_time(s->sets, s->repo, ms)))
			continue;
		timepoint_text_exact(ms, timepoint);
		st = buf_printf(advice, advice->len > 0 ? " or '%s'" : "--time '%s'", timepoint);
	}
	buf_free(&periods.buf);
	return st;
}

/*
 * Refuses the restore of a shard that no set has, as after it was added, with advice to restore the neighbouring
 * shards. Returns OK if that is not the case, or they have nothing to offer.
 */
static Status
refuse_unlinked(const Search *s, const char *why)
{
	char parent[FS_PATH_MAX];
	Buf advice = { 0 };
	Sets beside;
	size_t n;
	Status st = ST_OK;

	if (s->sets->sets.buf.len > 0 || s->sets->unrelated_ms == 0 ||
		sets_folders(s->sets, &n)->backups.buf.len == 0)
		return ST_OK;
	repo_parent(s->repo, parent);
	if (sets_of_root(parent, &beside) ==
		ST_OK) /* A folder that cannot be read there may belong to another cluster. */
		st = sets_advice(&beside, &advice);
	if (st == ST_OK && advice.len > 0)
		st = status_fail(ST_USAGE,
						 "%s. No set of backups has this shard. If it was added to the shards in the folders "
						 "beside it, restore those without it, with %.*s",
						 why, (int) advice.len, advice.data);
	sets_free(&beside);
	buf_free(&advice);
	return st;
}

static Status
refuse_passing(const Search *s, const Target *t)
{
	const char *why =
		s->moved
			? "at that time keys were moving from one shard to another: two shards might have them, or none"
			: "a shard was added after the newest set, and no set has its backup";
	Buf advice = { 0 };
	Status st = advise_times(s, &advice);

	if (st == ST_OK && advice.len == 0)
		st = sets_advice(s->sets, &advice);
	if (st == ST_OK && advice.len == 0)
		st = refuse_unlinked(s, why);
	if (st == ST_OK && advice.len > 0)
		st = status_fail(ST_USAGE, "%s. Restore all shards with %.*s", why, (int) advice.len, advice.data);
	else if (st == ST_OK && s->sets->sharded)
		st = status_fail(
			ST_USAGE,
			"%s. The shards have no moment in common: make a new backup, or restore this shard by "
			"itself with --anyway",
			why);
	else if (st == ST_OK)
		st = status_fail(
			ST_USAGE,
			"%s. Restore each shard from the backup that one run of kvctl backup made of it, this "
			"one with --backup %s",
			why, t->backup.id);
	buf_free(&advice);
	return st;
}

/* Appends "every moment from A to B, or C to D", with log positions instead if a position was asked for. */
static Status
advise_windows(const Search *s, Buf *advice)
{
	char from[TIMEPOINT_TEXT], until[TIMEPOINT_TEXT];
	bool positions = s->wish.lsn != 0, alone = positions || s->wish.anyway;
	RepoWindowArray windows = { 0 };
	size_t n;
	Status st = alone ? repo_windows(s->repo, &windows, &n) : repo_common_windows(s->repo, &windows, &n);
	const RepoWindow *w = windows.items;

	if (st == ST_OK && n > 0)
		st = buf_printf(advice, "every %s from %s", positions ? "log position" : "moment",
						n > WINDOWS_TOLD ? "(newest) " : "");
	for (size_t i = n > WINDOWS_TOLD ? n - WINDOWS_TOLD : 0; st == ST_OK && i < n; i++) {
		if (positions) {
			snprintf(from, sizeof from, "%" PRIu64, w[i].from);
			snprintf(until, sizeof until, "%" PRIu64, w[i].until);
		} else {
			timepoint_text_exact(w[i].from_ms, from);
			timepoint_text_exact(w[i].until_ms, until);
		}
		st = buf_printf(advice, "%s to %s%s", from, until, i + 1 < n ? ", or " : "");
	}
	buf_free(&windows.buf);
	return st;
}

static Status
refuse_missing(const Search *s)
{
	char what[80], why[120];
	Buf advice = { 0 };
	size_t n;
	Status st = advise_windows(s, &advice);

	if (s->wish.time_ms != 0)
		timepoint_text_exact(s->wish.time_ms, what);
	else
		snprintf(what, sizeof what, "log position %" PRIu64, s->wish.lsn);
	snprintf(why, sizeof why, "%s cannot be restored", what);
	if (st == ST_OK && advice.len == 0)
		st = sets_advice(s->sets, &advice);
	if (st == ST_OK && advice.len == 0)
		st = refuse_unlinked(s, why);
	if (st == ST_OK && advice.len > 0)
		st = status_fail(ST_USAGE, "%s. What can: %.*s%s", why, (int) advice.len, advice.data,
						 s->wish.lsn != 0 && s->sets->sharded ? ". " NO_VERSION : "");
	else if (st == ST_OK && sets_folders(s->sets, &n)->backups.buf.len == 0)
		st = status_fail(ST_NOT_FOUND, "\"%s\" has no backup yet", s->repo->root);
	else if (st == ST_OK)
		st = status_fail(ST_USAGE,
						 "%s, and the shards have no moment in common. Make a new backup, or "
						 "restore the newest state of this shard by itself with --anyway",
						 why);
	buf_free(&advice);
	return st;
}

/* ---- what else has to be restored */

/*
 * Returns whether the wanted time is after both the set and the end of this member's folder, which means that the shard
 * was removed.
 */
static bool
ends_before(const Search *s, const BackupSet *set, const SetMember *m)
{
	const ShardFolder *f = sets_folder(s->sets, m->cluster_id);

	return f != NULL && s->wish.time_ms > set->until_ms && s->wish.time_ms > f->newest_ms;
}

/* Appends to t->remarks. What does not fit is cut off. */
static void KV_PRINTF(2, 3) add_remark(Target *t, const char *fmt, ...)
{
	size_t len = strlen(t->remarks);
	va_list args;

	va_start(args, fmt);
	vsnprintf(t->remarks + len, sizeof t->remarks - len, fmt, args);
	va_end(args);
}

/*
 * Warns if this shard has a backup that is newer than the target. The newest set is right if all shards are restored,
 * but a shard that alone is lost may use a later backup.
 */
static void
warn_of_newer_backup(const Search *s, Target *t)
{
	size_t n;
	const BackupEndArray *backups = &sets_folders(s->sets, &n)->backups;
	const BackupEnd *b = backups->items;

	if (s->wish.backup != NULL || s->wish.time_ms != 0 || s->wish.lsn != 0)
		return;
	for (n = ARRAY_COUNT(*backups); n > 0 && b[n - 1].end <= t->end.at;)
		n--;
	if (n > 0 && (s->wish.apart || s->wish.anyway))
		add_remark(
			t,
			"warning: this shard has a newer backup that is in no complete set, and is not used. To use "
			"it, name the shard's folder, and add --backup %s\n",
			b[n - 1].id);
	else if (n > 0)
		add_remark(
			t,
			"warning: this shard has a newer backup that is in no complete set. If only this shard is lost, "
			"restore it into an empty directory with --backup %s\n",
			b[n - 1].id);
}

static void
warn_about_shards(const Search *s, Target *t)
{
	const BackupSet *set = s->set, *all;
	const SetMember *m;
	const size_t list_max = sizeof t->remarks - 2 * sizeof m->name;
	size_t n;

	if (s->wish.backup != NULL)
		set = sets_named(s->sets, t->backup.id);
	else if (s->wish.time_ms != 0)
		set = set_before(s->sets, s->wish.time_ms);
	if (set == NULL && (s->wish.backup != NULL || s->sets->sets.buf.len == 0) && t->backup.shard != 0)
		add_remark(
			t,
			"warning: this backup belongs to no complete set. With backups of the other shards, keys may be "
			"missing or on two shards\n");
	warn_of_newer_backup(s, t);
	if (set == NULL)
		return;
	all = sets_list(s->sets, &n);
	if (s->set != NULL && set != &all[n - 1])
		add_remark(t,
				   "warning: a newer set of backups is skipped, because a shard's folder lacks its part\n");
	add_remark(t, "if only this shard is lost, leave the others as they are\n"
				  "to take all back, restore each of these shards with the same options:");
	m = set_members(set, &n);
	for (size_t i = 0; i < n && strlen(t->remarks) < list_max; i++)
		if (!ends_before(s, set, &m[i]))
			add_remark(t, " %s", m[i].name);
	if (strlen(t->remarks) >= list_max)
		add_remark(t, " ...");
	else if (s->wish.time_ms > set->until_ms)
		add_remark(t, ", and any that was added since");
	add_remark(t, "\n");
}

/*
 * Sets *obstacle if the shards cannot all be restored to the wanted time. A whole second stands for the first
 * restorable time in it. With `apart`, missing data of other shards is no obstacle.
 */
static Status
check_time(Search *s, Obstacle *obstacle)
{
	uint64_t ms = s->wish.time_ms, whole;
	PeriodArray periods = { 0 };
	size_t n;
	Status st = sets_periods(s->sets, ms, ms % 1000 == 0 ? ms + 999 : ms, &periods);
	const Period *p = periods_list(&periods, &n);

	whole = periods_nearest(&periods, ms, true);
	if (whole != 0)
		s->wish.time_ms = whole;
	else if (n > 0 && p->kind == PERIOD_MOVING)
		*obstacle = OBSTACLE_PASSING;
	else if (!s->wish.apart)
		*obstacle = OBSTACLE_MISSING;
	buf_free(&periods.buf);
	return st;
}

/*
 * Refuses the restore because unrelated shards have newer backups next to this one. If all shards were replaced between
 * two backups, no set links the new ones to the old ones.
 */
static Status
refuse_replaced(const Search *s)
{
	Buf advice = { 0 };
	Status st = sets_advice(s->sets, &advice);

	if (st == ST_OK && advice.len == 0)
		st = buf_printf(&advice, "--apart");
	if (st == ST_OK)
		st = status_fail(ST_USAGE,
						 "folders beside this one have newer backups of other shards. If those have replaced "
						 "these shards, restore them instead. For the last state of these shards, add %.*s",
						 (int) advice.len, advice.data);
	buf_free(&advice);
	return st;
}

static Status
find(Search *s, Target *t)
{
	Obstacle of_all = OBSTACLE_NONE;
	bool has;

	s->has_sets = sets_newest(s->sets, false) != NULL;
	if (s->has_sets && s->wish.time_ms != 0 && !s->wish.anyway)
		KV_TRY(check_time(s, &of_all));
	KV_TRY(search(s, t));
	/* The wanted time may have been given without its milliseconds. */
	if (s->obstacle == OBSTACLE_MISSING && s->wish.time_ms != 0) {
		KV_TRY(repo_has_timepoint(s->repo, &s->wish.time_ms, &has));
		if (has) {
			target_free(t);
			KV_TRY(search(s, t));
		}
	}
	if (s->obstacle == OBSTACLE_NONE) {
		s->obstacle = of_all;
		s->moved = true;
	}
	if (s->obstacle != OBSTACLE_NONE)
		return s->obstacle == OBSTACLE_MISSING ? refuse_missing(s) : refuse_passing(s, t);
	if (s->set != NULL && !s->wish.apart && s->sets->unrelated_ms > s->set->until_ms)
		return refuse_replaced(s);
	if (!s->wish.apart && !s->wish.anyway)
		warn_about_shards(s, t);
	else
		warn_of_newer_backup(s, t);
	return s->wish.time_ms != 0 ? clock_steps_check(s->repo, s->wish.time_ms, s->clock_offset, t) : ST_OK;
}

Status
target_find(const Repo *r, const Wish *w, Target *out)
{
	Sets sets;
	Search s = { .repo = r, .sets = &sets, .wish = *w };
	Status st = sets_of_shard(r, &sets);

	*out = (Target){ .until_ms = 0 };
	if (st == ST_OK)
		st = find(&s, out);
	sets_free(&sets);
	/* Log that could not be read may have been taken for its end. */
	KV_TRY(store_failure());
	return st;
}

void
target_free(Target *t)
{
	backup_free(&t->backup);
	archive_index_free(&t->index);
}
