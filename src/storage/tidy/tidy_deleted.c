/*
 * tidy_deleted.c - gets the space of deleted keys back where no later writes would (tidy_deleted.h).
 *
 * A deletion only writes a marker, a *tombstone*. The space returns with a compaction, which normally only further
 * writes cause. It also has to wait for *history*, the period in which old versions stay readable.
 *
 * So after writes, this file checks (a *look*) whether the key range of some table file has many tombstones, on disk or
 * in memory. If so, it waits until those writes are older than the history. Then a *round* has each such range
 * compacted once, in key order.
 *
 * An estimate of a range reads index blocks, and a terabyte has 16,000 tables. So there is no look unless keys were
 * deleted or the tables have changed. A range whose tables have too few tombstones in all gets no estimate. And both a
 * look and a round advance in short steps, between which the worker flushes and compacts.
 *
 * A second search has the same stages, and finds the large values that are deleted or replaced by short ones
 * (tidy_shrunk.c). It has to read samples, so it runs only while the node is at rest, and pauses after each step.
 */
#include "tidy_deleted.h"

#include "common/integer.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "storage/history.h"
#include "tidy_shrunk.h"

/*
 * A range is compacted if it has one tombstone for each DELETED_PART other entries. In a queue, those include old
 * versions of its head.
 */
#define DELETED_PART 8
/* After a search or a round of compactions comes a pause of this many times its length. */
#define PAUSE_FACTOR 20
#define PAUSE_MIN_NS UINT64_C(2000000000)
/* A step ends after STEP_ESTIMATES estimates, or after STEP_TABLES tables. */
#define STEP_ESTIMATES 32
#define STEP_TABLES 1024
/* A sample counts as this many estimates. The pause after a step with samples is this many times its length. */
#define SAMPLE_ESTIMATES 4
#define SAMPLE_PAUSE_FACTOR 100
#define SAMPLE_PAUSE_MAX_NS UINT64_C(10000000000)

typedef enum Stage { STAGE_IDLE, STAGE_LOOKING, STAGE_AWAITING_HISTORY, STAGE_ROUND } Stage;

/* While these numbers stay the same, a search finds nothing new. */
typedef struct Changes {
	uint64_t tables, writes;
} Changes;

typedef struct Search {
	TidySearch kind;
	Stage stage;
	Lsn searched_to; /* The last search has seen the writes below this position. */
	/* The state when that search began. It is zero after a round for tombstones, which may leave ranges out. */
	Changes seen;
	uint64_t spent_ns; /* The time spent in the steps of the search. */
	/* When the current round began. */
	uint64_t began_ns;
	Buf done;         /* The search or the round has passed the keys up to this one. */
	uint64_t look_ns; /* No search begins before this time. */
	uint64_t step_ns; /* No step with samples begins before this time. */
} Search;

static Search searches[TIDY_SEARCHES] = { { .kind = SEARCH_TOMBSTONES }, { .kind = SEARCH_SHRUNK } };

/* ---- one table's range, which ends before range_end */

static Buf range_end;

static bool
has_range_deletion(const Superversion *sv, const Table *t)
{
	Cover cover = { .known = false };
	SuperversionRanges ranges;

	if (superversion_ranges(sv) == 0)
		return false;
	superversion_ranges_view(&ranges, sv, UINT64_MAX);
	return range_view_at(&ranges.base, t->smallest, &cover) > t->info.version_min ||
		   !cover_holds(&cover, t->largest);
}

/*
 * Returns true if the table's range may have enough tombstones, without reading any block. Each overlapping table
 * counts with all its tombstones, and of the other entries only t's own count.
 */
static bool
may_be_worth_it(const Superversion *sv, const Table *t)
{
	uint64_t tombstones = lsm_tombstones_around(sv->version, t->smallest, t->largest);
	EntrySum in_memory = { 0 };

	estimate_memtables(sv, t->smallest, slice_buf(&range_end), false, 0, &in_memory);
	tombstones += in_memory.tombstones;
	return tombstones > 0 &&
		   (tombstones >= (t->info.entries - t->info.tombstones) / DELETED_PART || has_range_deletion(sv, t));
}

/* Sets *worth if compacting the table's range pays. Each tombstone is taken to hide an entry of the average size. */
static Status
estimate_worth(const Superversion *sv, const Table *t, bool *worth)
{
	uint64_t others;
	uint32_t cuts;
	EntrySum sum;

	KV_TRY(estimate_in(sv, t->smallest, slice_buf(&range_end), false, 0, &sum, &cuts));
	others = sum.entries > 2 * sum.tombstones ? sum.entries - sum.tombstones : sum.tombstones;
	*worth = sum.tombstones > 0 && sum.tombstones >= others / DELETED_PART &&
			 sum.bytes / others * sum.tombstones >= LSM_EXPIRED_BYTES_MIN;
	return ST_OK;
}

static Status
has_many_tombstones(const Table *t, uint32_t *estimates, bool *worth)
{
	bool pin = !epoch_pinned();
	const Superversion *sv;
	Status st = ST_OK;

	KV_TRY(buf_set_next(&range_end, t->largest));
	if (pin)
		epoch_enter();
	sv = atomic_load(&kvs->current);
	if (t->largest.data[0] != KEYSPACE_SYSTEM && may_be_worth_it(sv, t)) {
		++*estimates;
		atomic_fetch_add_explicit(&kvs->tidy_estimates, 1, memory_order_relaxed);
		st = estimate_worth(sv, t, worth);
	}
	if (pin)
		epoch_leave();
	return st;
}

static Status
is_worth_it(const Search *s, const Table *t, uint32_t *estimates, bool *worth)
{
	*worth = false;
	if (s->kind == SEARCH_TOMBSTONES)
		return has_many_tombstones(t, estimates, worth);
	if (t->largest.data[0] == KEYSPACE_SYSTEM || !tidy_may_shrink(t))
		return ST_OK;
	*estimates += SAMPLE_ESTIMATES;
	return tidy_has_shrunk(t, s->searched_to, worth);
}

/* ---- all tables, in the order of their last keys */

/*
 * Does one step of the search after Search.done, and advances that key. Sets *out to the first table that is worth
 * compacting, or to NULL. Sets *more if the step has ended before the search.
 */
static Status
search_step(Search *s, const Table **out, bool *more)
{
	const Version *v = superversion_version();
	uint32_t estimates = 0;

	*out = NULL;
	*more = false;
	for (int n = 0; n < STEP_TABLES && estimates < STEP_ESTIMATES; n++) {
		const Table *first = lsm_next_to_end(v, slice_buf(&s->done), NULL);
		bool worth = false;

		if (first == NULL)
			return ST_OK;
		/* Tables of several levels may end with the same key. */
		for (const Table *t = first; t != NULL && !worth && slice_eq(t->largest, first->largest);
			 t = lsm_next_to_end(v, slice_buf(&s->done), t)) {
			KV_TRY(is_worth_it(s, t, &estimates, &worth));
			*out = worth ? t : NULL;
		}
		KV_TRY(buf_set(&s->done, first->largest));
		if (worth)
			return ST_OK;
	}
	*more = true;
	return ST_OK;
}

static void
pause_after(Search *s, uint64_t length_ns)
{
	uint64_t pause_ns = length_ns * PAUSE_FACTOR;

	s->look_ns = clock_mono_ns() + (pause_ns > PAUSE_MIN_NS ? pause_ns : PAUSE_MIN_NS);
}

/*
 * Begins a search for deleted keys if something has changed. History never passes the last record, so a round leaves
 * that record out. An idle leader adds an empty one.
 */
static void
begin_look_if_due(Search *s)
{
	Lsn written = history_begun() ? history_now().revision : kvstore_applied();
	Changes now = { superversion_version()->number, atomic_load(&kvs->applied_deletes) };
	bool is_new = written != s->searched_to;

	if (s->kind == SEARCH_SHRUNK) {
		/* A flush during the history's time writes a large value and its short successor into the same table. */
		now = (Changes){ superversion_version()->flushed, written };
		is_new = true;
	}
	if (clock_mono_ns() < s->look_ns || !is_new ||
		(now.tables == s->seen.tables && now.writes == s->seen.writes))
		return;
	s->stage = STAGE_LOOKING;
	s->searched_to = written;
	s->seen = now;
	s->spent_ns = 0;
	buf_clear(&s->done);
}

static Status
look_step(Search *s, bool *more)
{
	uint64_t began_ns = clock_mono_ns();
	const Table *t;

	KV_TRY(search_step(s, &t, more));
	s->spent_ns += clock_mono_ns() - began_ns;
	if (*more)
		return ST_OK;
	s->stage = t != NULL ? STAGE_AWAITING_HISTORY : STAGE_IDLE;
	pause_after(s, s->spent_ns);
	return ST_OK;
}

static Status
round_step(Search *s, const Table **out, bool *more)
{
	KV_TRY(search_step(s, out, more));
	if (*out != NULL || *more)
		return ST_OK;
	s->stage = STAGE_IDLE;
	if (s->kind == SEARCH_TOMBSTONES)
		s->seen = (Changes){ 0 };
	pause_after(s, clock_mono_ns() - s->began_ns);
	return ST_OK;
}

static Status
take_step(Search *s, Lsn oldest, const Table **out, bool *more)
{
	if (s->stage == STAGE_IDLE)
		begin_look_if_due(s);
	if (s->stage == STAGE_LOOKING)
		KV_TRY(look_step(s, more));
	if (oldest < s->searched_to)
		return ST_OK;
	if (s->stage == STAGE_AWAITING_HISTORY) {
		s->stage = STAGE_ROUND;
		s->began_ns = clock_mono_ns();
		buf_clear(&s->done);
	}
	return s->stage == STAGE_ROUND ? round_step(s, out, more) : ST_OK;
}

/* The pause replaces *more, so that the worker sleeps in the meantime. */
static Status
take_paced_step(Search *s, Lsn oldest, const Table **out)
{
	uint64_t began_ns = clock_mono_ns(), ended_ns;
	bool more = false;

	if (began_ns < s->step_ns || !space_is_at_rest())
		return ST_OK;
	KV_TRY(take_step(s, oldest, out, &more));
	ended_ns = clock_mono_ns();
	if (*out == NULL)
		s->step_ns = ended_ns + min_u64((ended_ns - began_ns) * SAMPLE_PAUSE_FACTOR, SAMPLE_PAUSE_MAX_NS);
	return ST_OK;
}

Status
tidy_find_deleted(TidySearch kind, Lsn oldest, const Table **out, Lsn *at, bool *more)
{
	Search *s = &searches[kind];

	*out = NULL;
	*more = false;
	KV_TRY(kind == SEARCH_SHRUNK ? take_paced_step(s, oldest, out) : take_step(s, oldest, out, more));
	*at = s->searched_to;
	return ST_OK;
}
