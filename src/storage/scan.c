/*
 * scan.c - walk the live entries of a key range at one snapshot, forward or backward.
 *
 * Run by a process inside a read. Over a merge of memtables and tables, which gives every version of every
 * key (newest first); this picks the newest below the snapshot and drops tombstones and the expired.
 *
 * A walk holds its read's pin, so what it may do within one is bounded, however little there is to answer: keys looked
 * at, and time. A key costs a few steps and seeks, however many versions it has. Whoever is told BUSY ends the read,
 * and begins another walk behind kvstore_scan_last().
 */
#include <stdlib.h>

#include "ipc/shortcut.h"
#include "kvstore_internal.h"
#include "paged_scan.h"
#include "port/clock.h"
#include "storage/chunks.h"
#include "storage/part_keys.h"
#include "storage/read_time.h"
#include "storage/scan_credit.h"

/* Versions of one key skipped one by one before seeking past them. */
#define SKIP_BY_STEPS 8
/* The clock is looked at once for so many keys: a small part of what they cost, and a fraction of SCAN_MS_MAX. */
#define KEYS_PER_LOOK 64

_Static_assert((SCAN_KEYS_MAX - SCAN_KEYS_SURE) % KEYS_PER_LOOK == 0, "there is a look behind SCAN_KEYS_MAX");

struct Scan {
	const Superversion *sv;
	Snapshot *snapshot;
	Iter *it;
	Buf start, end;
	TableIterOptions opt;   /* since: answered is what has changed from then on, deletions too */
	bool unbounded, reverse, positioned, keys_only;
	bool answered; /* forward: the iterator stands on the entry that was answered last */
	/* forward: key whose further versions are to be skipped; reverse: the entry being answered */
	Buf key, value;
	Buf joined;             /* the value of the entry being answered, if it is stored in chunks */
	ValueReader large;      /* the value of the entry being answered, if it lies in a value file */
	/* What range deletions hide; has_ranges false: nothing. */
	bool has_ranges;
	SuperversionRanges ranges;
	Cover cover;
	uint32_t keys, look_at; /* keys looked at; from how many on spent() looks closer */
	uint32_t keys_max;
	uint64_t until_ns;
	int64_t *credit; /* kvstore_scan_on_credit(); NULL: it has none */
	DeadWalk dead;
	Snapshot settled; /* for `dead`, which must not skip a key that may have been renewed */
};

/* What comes into the memtable that is written to may be newer than what hides the rest: it is walked through. */
static Iter *
frozen_iter(const Superversion *sv, int i, const RangeView *view)
{
	Iter *it = memtable_iter(sv->frozen[i]);

	return view == NULL ? it : iter_through(it, sv->frozen_end[i], view);
}

Status
scan_open_sources(const Superversion *sv, const RangeView *view, TableIterOptions opt, Iter **out)
{
	Iter *sources[MEMTABLES_MAX + 2];
	int n = 0;
	Iter *it = memtable_iter(sv->active);

	for (int i = 0; it != NULL; i++) {
		sources[n++] = it;
		if (i >= sv->nfrozen || sv->frozen_end[i] <= opt.since)
			break;
		it = frozen_iter(sv, i, view);
	}
	if (it != NULL)
		it = opt.uses_extracts ? lsm_iter_extracts(sv->version, opt, view) : lsm_iter_through(sv->version, opt, view);
	if (it == NULL) {
		while (n > 0)
			iter_close(sources[--n]);
		return status_fail(ST_OUT_OF_MEMORY, "out of memory opening a scan");
	}
	sources[n++] = it;
	*out = iter_merge(sources, n);
	return *out != NULL ? ST_OK : status_fail(ST_OUT_OF_MEMORY, "out of memory opening a scan");
}

static Status
open_scan(const Superversion *sv, Snapshot *s, Slice start, Slice end, bool unbounded, bool reverse,
		  TableIterOptions opt, Scan **out)
{
	Scan *sc = calloc(1, sizeof *sc);
	Status st;

	if (sc == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory opening a scan");
	sc->sv = sv;
	sc->snapshot = s;
	sc->unbounded = unbounded;
	sc->reverse = reverse;
	sc->opt = opt;
	sc->has_ranges = superversion_ranges(sv) > 0;
	superversion_ranges_view(&sc->ranges, sv, s->at);
	scan_bound(sc, SCAN_KEYS_MAX, SCAN_MS_MAX);
	st = buf_append_slice(&sc->start, start);
	if (st == ST_OK)
		st = buf_append_slice(&sc->end, end);
	if (st == ST_OK)
		st = scan_open_sources(sv, sc->has_ranges ? &sc->ranges.base : NULL, opt, &sc->it);
	if (st != ST_OK) {
		kvstore_scan_close(sc);
		return st;
	}
	*out = sc;
	return ST_OK;
}

Status
kvstore_scan_open(Snapshot *s, Slice start, Slice end, bool unbounded, bool reverse, bool fill_cache,
				  Scan **out)
{
	const Superversion *sv = read_superversion();
	const Version *v = sv->version;
	TableIterOptions opt = { .fill_cache = fill_cache };

	opt.uses_extracts =
		fill_cache && lsm_extracts_serve(v, start, unbounded ? NULL : &end, s->at, read_settled_time(s));
	if (opt.uses_extracts)
		shortcut_count(SHORTCUT_EXTRACT);
	KV_TRY(open_scan(sv, s, start, end, unbounded, reverse, opt, out));
	if (!fill_cache || (start.len > 0 && start.data[0] == KEYSPACE_SYSTEM))
		return ST_OK;
	(*out)->settled = *s;
	(*out)->settled.log_time = read_settled_time(s);
	if ((*out)->settled.log_time < s->log_time)
		s = &(*out)->settled;
	(*out)->dead = (DeadWalk){ .snapshot = s, .reverse = reverse, .tables_time = v->flushed_time };
	if (opt.uses_extracts && v->extracts_time > v->flushed_time)
		(*out)->dead.tables_time = v->extracts_time;
	/* An extract has saved the seeks in level 0, and a compaction of that level would drop it. */
	if (v->ntables[0] > 0 && !opt.uses_extracts)
		atomic_fetch_add_explicit(&kvs->level0_seeks, v->ntables[0], memory_order_relaxed);
	return ST_OK;
}

Status
scan_open_changes(Snapshot *s, Slice start, Slice end, uint64_t since, Scan **out)
{
	return open_scan(read_superversion(), s, start, end, false, false, (TableIterOptions){ .since = since }, out);
}

Status
scan_open_readable(Snapshot *s, Slice start, Slice end, bool unbounded, Scan **out)
{
	const TableIterOptions opt = { .skips_damage = true };

	KV_TRY(open_scan(read_superversion(), s, start, end, unbounded, false, opt, out));
	kvstore_scan_keys_only(*out);
	return ST_OK;
}

Status
scan_open_in(const Superversion *sv, Snapshot *s, Slice start, Scan **out)
{
	return open_scan(sv, s, start, slice_of(NULL, 0), true, false, (TableIterOptions){ 0 }, out);
}

Status
scan_open_whole(const Superversion *sv, Snapshot *s, Slice start, Slice end, Scan **out)
{
	KV_TRY(open_scan(sv, s, start, end, false, false, (TableIterOptions){ .fill_cache = true }, out));
	(*out)->look_at = UINT32_MAX;
	return ST_OK;
}

void
kvstore_scan_close(Scan *sc)
{
	dead_walk_close(&sc->dead);
	iter_close(sc->it);
	buf_free(&sc->start);
	buf_free(&sc->end);
	buf_free(&sc->key);
	buf_free(&sc->value);
	buf_free(&sc->joined);
	buf_free(&sc->large.own);
	free(sc);
}

void
kvstore_scan_keys_only(Scan *sc)
{
	sc->keys_only = true;
}

void
kvstore_scan_on_credit(Scan *sc, int64_t *credit)
{
	sc->credit = credit;
}

void
scan_bound(Scan *sc, uint32_t keys, uint32_t ms)
{
	sc->keys_max = keys;
	sc->until_ns = clock_mono_ns() + ms * UINT64_C(1000000);
	sc->look_at = sc->keys + SCAN_KEYS_SURE + 1;
}

static bool
look_closer(Scan *sc)
{
	sc->look_at = sc->keys + KEYS_PER_LOOK;
	if (sc->keys <= sc->keys_max && clock_mono_ns() <= sc->until_ns)
		return false;
	sc->look_at = sc->keys--; /* and so it stays */
	return true;
}

/* Asked before each key that is looked at: has this walk done what it may within one read? */
static inline bool
spent(Scan *sc)
{
	return ++sc->keys >= sc->look_at && look_closer(sc);
}

/* Of the newest version that the snapshot sees of a key: is it to be answered? */
static inline bool
is_live(Scan *sc, const Entry *e)
{
	if (sc->has_ranges && range_view_at(&sc->ranges.base, e->key, &sc->cover) > e->version)
		return false;
	if (sc->opt.since != 0)
		return e->version >= sc->opt.since;
	return read_entry_live(sc->snapshot, e) || read_may_be_renewed(sc->snapshot, e);
}

static inline bool
at_key(const Scan *sc)
{
	return sc->it->valid && key_eq_neighbour(sc->it->entry.key, slice_buf(&sc->key));
}

/* Forward, past the versions of the key from `version` on. */
static void
skip_versions(Scan *sc, uint64_t version)
{
	for (int steps = 0; at_key(sc) && sc->it->entry.version >= version; steps++) {
		if (sc->credit != NULL)
			*sc->credit -= steps < SKIP_BY_STEPS ? 1 : SKIP_BY_STEPS;
		if (steps < SKIP_BY_STEPS) {
			iter_next(sc->it);
		} else {
			iter_seek(sc->it, slice_buf(&sc->key), version - 1); /* 0 is no version: behind all of them */
			return;
		}
	}
}

/* sc->key is dead. True: the iterator has moved past a known run of dead keys, or past a part of one. */
static inline bool
skip_dead(Scan *sc, const Entry *e)
{
	uint64_t expired = e->expire_ms <= sc->snapshot->log_time ? e->expire_ms : 0;
	DeadSkip to = dead_walk_step(&sc->dead, slice_buf(&sc->key), expired);

	if (to.key.len == 0)
		return false;
	/* Version 0 is after all versions of a key, UINT64_MAX before them. */
	if (sc->reverse)
		iter_seek_before(sc->it, to.key, to.past ? UINT64_MAX : 0);
	else
		iter_seek(sc->it, to.key, to.past ? 0 : UINT64_MAX);
	return true;
}

static Status
next_forward(Scan *sc, Entry *out)
{
	Iter *it = sc->it;
	Lsn at = sc->snapshot->at;

	if (!sc->positioned) {
		sc->positioned = true;
		iter_seek(it, slice_buf(&sc->start), UINT64_MAX);
	} else if (sc->key.len > 0) {
		if (sc->answered)
			iter_next(it);
		sc->answered = false;
		if (at_key(sc))
			skip_versions(sc, 1);
	}
	while (it->valid) {
		if (!sc->unbounded && key_cmp(it->entry.key, slice_buf(&sc->end)) >= 0)
			return ST_NOT_FOUND;
		if (spent(sc) || (sc->credit != NULL && *sc->credit < 0))
			return status_fail(ST_BUSY, "a scan has reached the limit of one read");
		KV_TRY(key_keep(&sc->key, it->entry.key));
		if (it->entry.version >= at) {
			skip_versions(sc, at);
			if (!at_key(sc))
				continue;
		}
		if (is_live(sc, &it->entry)) {
			entry_copy_fresh(out, &it->entry);
			sc->answered = true;
			return ST_OK;
		}
		if (!skip_dead(sc, &it->entry))
			skip_versions(sc, 1);
	}
	return it->status != ST_OK ? it->status : ST_NOT_FOUND;
}

/* Keep what the iterator shows as the newest version met so far, a copy: the iterator is going to move on. */
static Status
keep(Scan *sc, Entry *best)
{
	*best = sc->it->entry;
	return buf_set(&sc->value, sc->it->entry.value);
}

/*
 * Backward, the versions of a key come oldest first: to the newest visible one, step by step, then by a seek, and
 * past the key. best->version 0: none is visible. The key of best is not set.
 */
static Status
pass_key_back(Scan *sc, Entry *best)
{
	Iter *it = sc->it;
	Lsn at = sc->snapshot->at;

	KV_TRY(buf_set(&sc->key, it->entry.key));
	for (int steps = 0; at_key(sc); steps++) {
		if (steps == SKIP_BY_STEPS) {
			iter_seek(it, slice_buf(&sc->key), at - 1);
			if (at_key(sc))
				KV_TRY(keep(sc, best));
			if (it->status == ST_OK)
				iter_seek_before(it, slice_buf(&sc->key), UINT64_MAX);
			break;
		}
		if (it->entry.version < at)
			KV_TRY(keep(sc, best));
		iter_prev(it);
	}
	return it->valid ? ST_OK : it->status;
}

static Status
next_reverse(Scan *sc, Entry *out)
{
	Iter *it = sc->it;

	if (!sc->positioned) {
		sc->positioned = true;
		if (sc->unbounded)
			iter_seek_last(it);
		else
			iter_seek_before(it, slice_buf(&sc->end), UINT64_MAX);
	}
	while (it->valid && slice_cmp(it->entry.key, slice_buf(&sc->start)) >= 0) {
		Entry best; /* no initializer: at this size a compiler clears it slowly */

		best.version = 0;
		if (spent(sc))
			return status_fail(ST_BUSY, "a scan has reached the limit of one read");
		KV_TRY(pass_key_back(sc, &best));
		best.key = slice_buf(&sc->key);
		best.value = slice_buf(&sc->value);
		if (best.version != 0 && is_live(sc, &best)) {
			*out = best;
			return ST_OK;
		}
		if (it->valid && best.version != 0)
			(void) skip_dead(sc, &best);
	}
	return !it->valid && it->status != ST_OK ? it->status : ST_NOT_FOUND;
}

static __attribute__((noinline)) Status
admit_entry(const Scan *sc, const Entry *stored)
{
	Entry e = *stored;

	read_leave_value_out(&e);
	if (e.typed && stored->kind == ENTRY_PUT && sc->snapshot->joins_chunks)
		KV_TRY(chunks_join(sc->snapshot->at, e.key, NULL, &e));
	return e.value.len < SNAPSHOT_ADMITTED_BYTES ? ST_OK : sc->snapshot->admit_value(e.value.len);
}

static inline Status
next_stored(Scan *sc, Entry *out)
{
	KV_TRY(sc->reverse ? next_reverse(sc, out) : next_forward(sc, out));
	dead_walk_break(&sc->dead);
	if (sc->snapshot->admit_value != NULL && !sc->keys_only)
		KV_TRY(admit_entry(sc, out));
	if (out->kind == ENTRY_PUT)
		return ST_OK;
	if (sc->keys_only)
		read_leave_value_out(out);
	if (out->kind == ENTRY_SAME_VALUE && !same_value_in_memory(sc->sv, out))
		KV_TRY(lsm_follow_value(sc->sv->version, out, &sc->value));
	if (out->kind != ENTRY_VALUE_REF)
		return ST_OK;
	out->kind = ENTRY_PUT;
	return value_read(&sc->large, out->value, (TableIterOptions){ .fill_cache = sc->opt.fill_cache }, &out->value);
}

/* A hidden hash is in no run of dead keys, because other readers have to find it. */
Status
kvstore_scan_next(Scan *sc, Entry *out)
{
	Status st;

	do {
		KV_TRY(next_stored(sc, out));
		st = ST_OK;
		if (out->expire_ms != 0 && read_may_be_renewed(sc->snapshot, out))
			st = read_present_deadline(sc->snapshot, out->key, &out->expire_ms);
		if (st == ST_OK && out->typed && sc->snapshot->joins_chunks)
			st = chunks_join(sc->snapshot->at, out->key, sc->keys_only ? NULL : &sc->joined, out);
		if (st == ST_OK && out->typed && sc->opt.since == 0)
			st = hash_check_live(sc->snapshot, out);
	} while (st == ST_NOT_FOUND);
	return st;
}

Status
kvstore_scan_seek(Scan *sc, Slice key)
{
	dead_walk_break(&sc->dead);
	sc->positioned = false;
	if (!sc->reverse)
		return buf_set(&sc->start, key);
	sc->unbounded = false;
	return buf_set(&sc->end, key);
}

Slice
kvstore_scan_last(const Scan *sc)
{
	return slice_buf(&sc->key);
}
