/*
 * dead_runs.c - scans remember long runs of deleted or expired keys, so that the next scan skips them with one seek.
 *
 * A *run* is a range of such keys without a live one, like the consumed entries at the front of a queue. Each scan
 * would step over them again. Compaction keeps them for the time history_retention, because older snapshots still see
 * them. Runs are recorded in shared memory, by any process that scans.
 *
 * A run is a fact about one snapshot, so writers never have to update it. A scan at another snapshot reads the log
 * between the two, and stops at each key of the run that was written there. If that log is no longer in its memory
 * buffer (the *ring*), or would cost more to read than the run, the scan steps over the keys. Either way it records the
 * run again, at its own snapshot.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "ipc/lwlock.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"
#include "move/shard_internal.h"

/* Reading this many bytes of log costs about as much as stepping over one key. */
#define LOG_BYTES_PER_KEY 64
/* The most log that a scan copies in order to skip a run. */
#define LOG_BYTES_MAX scaled_bound(UINT64_C(16) << 20)

uint32_t dead_run_look = 16, dead_run_min = 64;

typedef struct RunState {
	/* The run that the scan is in. Its `at` is 0 if there is none. */
	DeadRun found;
	uint64_t since_skip; /* The steps since that run began, or since the last skip. */
	/* The scan looks for a known run when since_skip reaches this. */
	uint64_t look_at;
	/* The recorded run that was looked up last. Its `at` is 0 if there is none. */
	DeadRun known;
	bool usable; /* True if `changed` is complete. */
	/* The keys of `known` that were written between its snapshot and the scan's. */
	RecentKeys changed;
} RunState;

static bool
contains(const DeadRun *r, Slice key)
{
	return r->at != 0 && slice_cmp(run_key(&r->first), key) <= 0 && slice_cmp(key, run_key(&r->last)) <= 0;
}

bool
dead_runs_overlap(const DeadRun *a, const DeadRun *b)
{
	return contains(a, run_key(&b->first)) || contains(b, run_key(&a->first));
}

static void
set_key(RunKey *k, Slice key)
{
	k->len = (uint32_t) key.len;
	memcpy(k->data, key.data, key.len);
	k->data[key.len] = 0;
}

/* ---- the shared list */

/* Copies the newest recorded run that contains the key to *out. out->at is 0 if there is none. */
static void
look_up(Slice key, DeadRun *out)
{
	const DeadRun *best = NULL;

	lwlock_acquire(LWLOCK_DEAD_RUNS, 0);
	for (int i = 0; i < DEAD_RUNS; i++) {
		const DeadRun *r = &kvs->dead_runs.run[i];

		if (contains(r, key) &&
			(best == NULL || r->at > best->at || (r->at == best->at && r->keys > best->keys)))
			best = r;
	}
	if (best != NULL)
		*out = *best;
	else
		out->at = 0;
	lwlock_release(LWLOCK_DEAD_RUNS, 0);
}

/*
 * Records a run. It replaces the runs that lie within it, or else the one of the lowest rank. A rank is the length of a
 * run plus the last rank that was replaced. So long runs stay longest, but not for ever if no scan meets them. REQUIRES
 * DEAD_RUNS.
 */
static void
insert(DeadRuns *all, DeadRun *run)
{
	DeadRun *slot = &all->run[0];

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_DEAD_RUNS, 0));
	for (int i = 0; i < DEAD_RUNS; i++) {
		DeadRun *r = &all->run[i];

		if (r->at > run->at && dead_runs_overlap(r, run))
			return;
	}
	for (int i = 0; i < DEAD_RUNS; i++) {
		DeadRun *r = &all->run[i];

		if (r->at != 0 && contains(run, run_key(&r->first)) && contains(run, run_key(&r->last))) {
			run->steps += r->steps;
			r->at = r->rank = 0;
		}
		if (r->rank < slot->rank)
			slot = r;
	}
	if (slot->rank > all->replaced_rank)
		all->replaced_rank = slot->rank;
	run->rank = all->replaced_rank + run->keys;
	*slot = *run;
}

bool
dead_runs_get(int i, DeadRun *out)
{
	lwlock_acquire(LWLOCK_DEAD_RUNS, 0);
	*out = kvs->dead_runs.run[i];
	lwlock_release(LWLOCK_DEAD_RUNS, 0);
	return out->at != 0;
}

void
dead_runs_planned(const DeadRun *r)
{
	lwlock_acquire(LWLOCK_DEAD_RUNS, 0);
	for (int i = 0; i < DEAD_RUNS; i++)
		if (contains(&kvs->dead_runs.run[i], run_key(&r->first)))
			kvs->dead_runs.run[i].steps = 0;
	lwlock_release(LWLOCK_DEAD_RUNS, 0);
}

/* ---- a scan */

/*
 * Finds the keys of the known run that may be live in this snapshot. Returns false if that is not possible, or does not
 * pay.
 */
static bool
find_changes(RunState *s, const Snapshot *snapshot)
{
	const DeadRun *r = &s->known;
	bool older = snapshot->at < r->at;
	Lsn from = older ? snapshot->at : r->at, to = older ? r->at : snapshot->at;
	uint64_t most = r->keys < LOG_BYTES_MAX / LOG_BYTES_PER_KEY ? r->keys * LOG_BYTES_PER_KEY : LOG_BYTES_MAX;

	if (snapshot->log_time < r->time || !recent_keys(from, to, most, run_key(&r->first),
													 slice_of(r->last.data, r->last.len + 1), &s->changed))
		return false;
	/* An older snapshot still sees what a range deletion has hidden since, and the log does not name those keys. */
	return !older || !s->changed.ranges;
}

/* Returns how many of the changed keys sort before `key`. With or_equal, `key` itself counts, too. */
static size_t
changes_before(const RecentKeys *changed, Slice key, bool or_equal)
{
	const Slice *keys = changed->keys.items;
	size_t low = 0, high = changed->n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(keys[middle], key) < (int) or_equal)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/*
 * Returns how far a scan may skip from a key of the known run. The scan's own run takes in the unchanged parts of the
 * known one.
 */
static DeadSkip
skip_known(RunState *s, Slice key, bool reverse)
{
	const Slice *changed = s->changed.keys.items;
	size_t before = changes_before(&s->changed, key, false), up_to = changes_before(&s->changed, key, true);
	DeadRun *found = &s->found;

	if (s->known.time > found->time)
		found->time = s->known.time;
	if (before == 0 && slice_cmp(run_key(&s->known.first), run_key(&found->first)) < 0)
		found->first = s->known.first;
	if (up_to == s->changed.n && slice_cmp(run_key(&s->known.last), run_key(&found->last)) > 0)
		found->last = s->known.last;
	if (reverse ? before > 0 : up_to < s->changed.n)
		return (DeadSkip){ .key = changed[reverse ? before - 1 : up_to] };
	/* The steps that led here were within the known run, and were counted when it was found. */
	if (s->known.keys > s->since_skip)
		found->keys += s->known.keys - s->since_skip;
	return (DeadSkip){ .key = run_key(reverse ? &s->known.first : &s->known.last), .past = true };
}

static void
extend(RunState *s, const DeadWalk *w, Slice key, uint64_t expire_ms)
{
	DeadRun *found = &s->found;

	if (found->at == 0) {
		found->at = w->snapshot->at;
		found->time = w->tables_time;
		found->keys = found->steps = s->since_skip = 0;
		s->look_at = 1;
		set_key(&found->first, key);
		set_key(&found->last, key);
	} else if (key.len <= DEAD_RUN_KEY_MAX) {
		set_key(w->reverse ? &found->first : &found->last, key);
	}
	if (expire_ms > found->time)
		found->time = expire_ms;
	found->keys++;
	found->steps++;
	s->since_skip++;
}

/*
 * Tracks a long run of dead keys in a scan, and returns where the scan may skip to. Without memory the scan steps over
 * the keys, which gives the same result.
 */
DeadSkip
dead_walk_long(DeadWalk *w, Slice key, uint64_t expire_ms)
{
	RunState *s = w->state != NULL ? w->state : calloc(1, sizeof *s);
	DeadSkip skip;

	w->state = s;
	/* Keys of the system change without being named in the log. */
	if (s == NULL || key.data[0] == KEYSPACE_SYSTEM || (s->found.at == 0 && key.len > DEAD_RUN_KEY_MAX))
		return (DeadSkip){ 0 };
	extend(s, w, key, expire_ms);
	if (s->since_skip < s->look_at)
		return (DeadSkip){ 0 };
	s->look_at = 2 * s->since_skip + dead_run_look;
	if (!contains(&s->known, key)) {
		look_up(key, &s->known);
		s->usable = s->known.at != 0 && find_changes(s, w->snapshot);
	}
	if (!s->usable)
		return (DeadSkip){ 0 };
	skip = skip_known(s, key, w->reverse);
	s->found.steps -= s->since_skip;
	s->since_skip = 0;
	s->look_at = dead_run_look;
	w->skips++;
	return skip;
}

void
dead_walk_record(DeadWalk *w)
{
	DeadRun *found = &w->state->found;

	if (found->at != 0 && found->keys >= dead_run_min) {
		lwlock_acquire(LWLOCK_DEAD_RUNS, 0);
		insert(&kvs->dead_runs, found);
		lwlock_release(LWLOCK_DEAD_RUNS, 0);
	}
	found->at = 0;
}

void
dead_walk_close(DeadWalk *w)
{
	dead_walk_break(w);
	if (w->steps > 0)
		atomic_fetch_add_explicit(&kvs->dead_steps, w->steps, memory_order_relaxed);
	if (w->skips > 0)
		atomic_fetch_add_explicit(&kvs->dead_skips, w->skips, memory_order_relaxed);
	if (w->state != NULL)
		shard_recent_free(&w->state->changed);
	free(w->state);
}
