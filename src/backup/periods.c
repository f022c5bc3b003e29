/*
 * periods.c - which points in time a set of shards can restore (backup/periods.h). Pure.
 *
 * Each shard is backed up into a folder of its own. Restored to a time near the handover of a range, two shards might
 * both have its keys, or neither (passing.c). So a point in time is restorable (*whole*) if no handover makes it
 * ambiguous, and each shard that existed then has it in its folder.
 *
 * There are three inputs. A *window* is a period that one folder covers. A *set* records a period in which all shards
 * kept their ranges. A LogEvent is an event in a shard's log, such as a handover. The answer changes only at their
 * edges, so only those times are evaluated.
 */
#include "backup/periods.h"

#include <stdlib.h>

#include "common/integer.h"

/* A point in time, and the sets of backups around it. */
typedef struct Timepoint {
	const Timelines *all;
	uint64_t ms;
	/* The last set that has begun by this time, and the first that has not ended before it. Each may be NULL. */
	const BackupSet *before, *after;
} Timepoint;

static const LogEvent *
events_of(const Timeline *f, size_t *n)
{
	*n = ARRAY_COUNT(f->events);
	return f->events.items;
}

static const RepoWindow *
windows_of(const Timeline *f, size_t *n)
{
	*n = ARRAY_COUNT(f->windows);
	return f->windows.items;
}

bool
sets_are_alike(const BackupSet *earlier, const BackupSet *later)
{
	return holdings_unchanged(&earlier->map, &later->map) &&
		   earlier->members.buf.len == later->members.buf.len && set_has_members_of(earlier, later);
}

static bool
is_within_sets(const Timepoint *m)
{
	return m->before != NULL && m->after != NULL &&
		   (m->ms <= m->before->until_ms || sets_are_alike(m->before, m->after));
}

/* ---- handovers */

/*
 * Returns whether this handover in the log of `f` prevents a restore to the time of `m`. A set shows the ranges of its
 * time, and of all earlier times if no keys had moved yet. The restored shard has these ranges if its clock puts the
 * handover on the same side of that time as its log puts it of the set.
 */
static bool
is_in_the_way(const Timepoint *m, const Timeline *f, const LogEvent *handover)
{
	const BackupSet *set = is_within_sets(m) ? m->before : NULL;
	const SetMember *member;

	if (handover->ms + PASSING_MS < m->ms || handover->ms > m->ms + PASSING_MS)
		return false;
	if (m->before == NULL && m->after != NULL && m->after->map.departed == 0)
		set = m->after;
	member = set != NULL ? set_member(set, f->cluster_id) : NULL;
	/* The other side of the handover decides. */
	if (member == NULL)
		return set == NULL;
	if (handover->end > member->from)
		return handover->ms <= m->ms;
	return m->before == NULL || handover->ms > m->ms;
}

static bool
is_moving(const Timepoint *m)
{
	for (size_t i = 0, n; i < m->all->folders; i++) {
		const LogEvent *event = events_of(&m->all->folder[i], &n);

		for (size_t k = 0; k < n; k++)
			if (event[k].kind == LOG_EVENT_HANDOVER && is_in_the_way(m, &m->all->folder[i], &event[k]))
				return true;
	}
	return false;
}

/* ---- one shard */

static bool
has_event(const Timeline *f, LogEventKind kind, uint64_t from_ms, uint64_t until_ms)
{
	size_t n;
	const LogEvent *event = events_of(f, &n);

	for (size_t i = 0; i < n; i++)
		if (event[i].kind == kind && event[i].ms >= from_ms && event[i].ms <= until_ms)
			return true;
	return false;
}

static bool
has_log(const Timeline *f, uint64_t from_ms, uint64_t until_ms)
{
	size_t n;
	const RepoWindow *w = windows_of(f, &n);

	for (size_t i = 0; i < n; i++)
		if (w[i].from_ms <= from_ms && until_ms <= w[i].until_ms)
			return true;
	return false;
}

static const SetMember *
member_by_id(const BackupSet *set, uint16_t shard)
{
	size_t n = 0;
	const SetMember *member = set != NULL ? set_members(set, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (member[i].shard == shard)
			return &member[i];
	return NULL;
}

/*
 * Returns whether this shard allows a restore to the time of `m`. is_named says that the shard map of that time has the
 * shard. Otherwise it may have been added later, and is then not needed.
 */
static bool
shard_has(const Timepoint *m, uint16_t shard, bool is_named)
{
	const SetMember *member = member_by_id(m->before, shard);
	uint64_t gap_ms = m->before != NULL ? m->before->until_ms : 0;

	member = member != NULL ? member : member_by_id(m->after, shard);
	for (size_t i = 0; member != NULL && i < m->all->folders; i++) {
		const Timeline *f = &m->all->folder[i];

		if (memcmp(f->cluster_id, member->cluster_id, sizeof f->cluster_id) != 0)
			continue;
		if (has_event(f, LOG_EVENT_FOUNDING, m->ms + 1, UINT64_MAX))
			return !is_named && (shard != FIRST_SHARD || has_log(f, m->ms, m->ms));
		return has_log(f, m->ms, m->ms) &&
			   (is_within_sets(m) || !has_event(f, LOG_EVENT_DAMAGE, gap_ms, m->ms + PASSING_MS));
	}
	/* The shard's folder is elsewhere, and may end with the newest set. */
	return member != NULL && m->after != NULL;
}

/* ---- all shards at one point in time */

static bool
members_have(const Timepoint *m, const BackupSet *set, bool are_named)
{
	size_t n;
	const SetMember *member = set_members(set, &n);

	for (size_t i = 0; i < n; i++)
		if (!shard_has(m, member[i].shard, are_named))
			return false;
	return true;
}

/*
 * One shard map in a log, as its consecutive LOG_EVENT_MAP events from `first` on. `limit` is the end of the whole
 * array of events.
 */
typedef struct StoredMap {
	const LogEvent *first, *limit;
} StoredMap;

static bool
shards_of_map_have(const Timepoint *m, StoredMap map, bool are_named)
{
	for (const LogEvent *at = map.first;
		 at < map.limit && at->kind == LOG_EVENT_MAP && at->end == map.first->end; at++)
		if (!shard_has(m, at->shard, are_named))
			return false;
	return true;
}

/*
 * Returns whether this is a first map that already has several shards, as the settings create it. Such shards were
 * never a single server, so there is no earlier state without them.
 */
static bool
is_from_settings(StoredMap map)
{
	return map.first->version == 1 && map.first + 1 < map.limit && map.first[1].end == map.first->end;
}

/*
 * Returns the newest or the oldest shard map that any shard has stored in this period. Its `first` is NULL if there is
 * none.
 */
static StoredMap
find_map(const Timelines *all, uint64_t from_ms, uint64_t until_ms, bool newest)
{
	StoredMap best = { 0 };

	for (size_t i = 0, n; i < all->folders; i++) {
		const LogEvent *event = events_of(&all->folder[i], &n);

		for (size_t k = 0; k < n; k++)
			if (event[k].kind == LOG_EVENT_MAP && event[k].ms >= from_ms && event[k].ms <= until_ms &&
				(best.first == NULL ||
				 (newest ? event[k].version > best.first->version : event[k].version < best.first->version)))
				best = (StoredMap){ event + k, event + n };
	}
	return best;
}

/* Returns whether some folder has all log from `ms` to the time of `m`, so that a newer shard map would be known. */
static bool
is_logged_since(const Timepoint *m, uint64_t ms)
{
	for (size_t i = 0; i < m->all->folders; i++)
		if (has_log(&m->all->folder[i], ms, m->ms))
			return true;
	return false;
}

/*
 * Returns whether all shards that existed at the time of `m` can be restored to it. Between sets, the last shard map
 * says which those are. After a gap in the log, the next one does.
 */
static bool
all_shards_have(const Timepoint *m)
{
	uint64_t gap_ms = m->before != NULL ? m->before->until_ms : 0;
	StoredMap map;

	if (is_within_sets(m))
		return members_have(m, m->before, true);
	map = find_map(m->all, gap_ms, m->ms, true);
	if (map.first != NULL && is_logged_since(m, map.first->ms))
		return shards_of_map_have(m, map, true);
	if (m->before != NULL && is_logged_since(m, gap_ms))
		return members_have(m, m->before, true);
	if (m->after == NULL || !is_logged_since(m, m->ms))
		return false;
	map = find_map(m->all, m->ms + 1, m->after->since_ms, false);
	return map.first != NULL ? shards_of_map_have(m, map, is_from_settings(map))
							 : members_have(m, m->after, false);
}

static PeriodKind
evaluate_period(const Timelines *all, uint64_t ms)
{
	Timepoint m = { .all = all, .ms = ms };

	for (size_t i = 0; i < all->sets; i++) {
		if (all->set[i].since_ms <= ms)
			m.before = &all->set[i];
		if (all->set[i].until_ms >= ms && m.after == NULL)
			m.after = &all->set[i];
	}
	if (is_moving(&m))
		return PERIOD_MOVING;
	return all_shards_have(&m) ? PERIOD_WHOLE : PERIOD_LACKING;
}

/* ---- periods */

static Status
add_edges(Uint64Array *edges, uint64_t first_ms, uint64_t last_ms)
{
	const uint64_t both[] = { first_ms, last_ms + 1 };

	return buf_append(&edges->buf, both, sizeof both);
}

static Status
find_edges(const Timelines *t, Uint64Array *edges)
{
	for (size_t i = 0; i < t->sets; i++)
		KV_TRY(add_edges(edges, t->set[i].since_ms, t->set[i].until_ms));
	for (size_t i = 0, windows, events; i < t->folders; i++) {
		const RepoWindow *w = windows_of(&t->folder[i], &windows);
		const LogEvent *event = events_of(&t->folder[i], &events);

		for (size_t k = 0; k < windows; k++)
			KV_TRY(add_edges(edges, w[k].from_ms, w[k].until_ms));
		for (size_t k = 0; k < events; k++) {
			KV_TRY(buf_append(&edges->buf, &event[k].ms, sizeof event[k].ms));
			if (event[k].kind != LOG_EVENT_MAP)
				KV_TRY(add_edges(edges, event[k].ms - min_u64(event[k].ms, PASSING_MS),
								 event[k].ms + PASSING_MS));
		}
	}
	if (edges->buf.len > 0)
		qsort(edges->buf.data, ARRAY_COUNT(*edges), sizeof(uint64_t), u64_order);
	return ST_OK;
}

Status
periods_of(const Timelines *t, uint64_t from_ms, uint64_t until_ms, PeriodArray *periods)
{
	Period last = { from_ms, until_ms, evaluate_period(t, from_ms) };
	Uint64Array edges = { 0 };
	Status st = find_edges(t, &edges);
	const uint64_t *edge = edges.items;

	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(edges) && edge[i] <= until_ms; i++) {
		bool is_new = edge[i] > from_ms && (i == 0 || edge[i] != edge[i - 1]);
		PeriodKind kind = is_new ? evaluate_period(t, edge[i]) : last.kind;

		if (kind == last.kind)
			continue;
		last.until_ms = edge[i] - 1;
		st = buf_append(&periods->buf, &last, sizeof last);
		last = (Period){ edge[i], until_ms, kind };
	}
	buf_free(&edges.buf);
	return st == ST_OK ? buf_append(&periods->buf, &last, sizeof last) : st;
}

uint64_t
periods_nearest(const PeriodArray *periods, uint64_t ms, bool later)
{
	size_t n;
	const Period *all = periods_list(periods, &n);

	for (size_t i = 0; i < n; i++) {
		const Period *p = &all[later ? i : n - 1 - i];

		if (p->kind == PERIOD_WHOLE && (later ? p->until_ms >= ms : p->from_ms <= ms))
			return ms < p->from_ms ? p->from_ms : min_u64(ms, p->until_ms);
	}
	return 0;
}
