/*
 * lease_read.c - reading leases and their index.
 *
 * A client's *lease* has a TTL, and its keys are deleted unless it is renewed in time (storage/lease.h). The *index*
 * lists the keys that were put on each lease. A key may have left its lease since, so its own entry is checked, too.
 * There may be many leases and keys, so a *walk* over them can stop, and resume in a later read.
 *
 * Any process, within a read of its own.
 */
#include "common/kv_assert.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"
#include "lease_internal.h"
#include "storage/history.h"
#include "storage/kvstore.h"
#include "storage/shard.h"

/* lease_count() stops at this number. */
#define COUNT_MAX scaled_bound(10000)

Status
lease_get(Snapshot *s, uint64_t id, Lease *out)
{
	uint8_t key[LEASE_KEY_SIZE];
	Entry e;

	KV_TRY(kvstore_get(s, lease_key(id, key), &e));
	return lease_decode(&e, out);
}

Status
lease_left(Snapshot *s, const Lease *lease, uint64_t *left_ms)
{
	const Ownership *o = NULL;
	uint64_t steps, now;

	if (lease->move != 0)
		KV_TRY(shard_table_at(s, &o));
	*left_ms = lease_has_arrived(lease, o) ? lease->ttl_ms : 0;
	KV_TRY(history_steps_at(s, &steps));
	if (*left_ms != 0 || lease->deadline <= s->log_time - steps)
		return ST_OK;
	now = kvstore_read_time(s) - steps;
	s->time_behind |= lease->deadline <= now;
	*left_ms = lease->deadline > now ? lease->deadline - now : 1;
	return ST_OK;
}

Status
lease_indexed_entry(Snapshot *s, Slice index_key, Entry *out)
{
	KV_TRY(kvstore_peek(s, slice_of(index_key.data + LEASE_KEY_SIZE, index_key.len - LEASE_KEY_SIZE), out));
	return entry_lease(out) == lease_id_of(index_key) ? ST_OK : ST_NOT_FOUND;
}

/* ---- walks */

/* Makes the scan end after the last system key that has this tag. */
static Status
end_with_tag(LeaseWalk *w, uint8_t tag)
{
	const uint8_t end[] = { KEYSPACE_SYSTEM, (uint8_t) (tag + 1) };

	w->done = false;
	return buf_set(&w->end, slice_of(end, sizeof end));
}

Status
lease_walk_leases(LeaseWalk *w, uint64_t after)
{
	uint8_t key[LEASE_KEY_SIZE];

	KV_TRY(buf_set_next(&w->next, lease_key(after, key)));
	return end_with_tag(w, LEASE_TAG);
}

Status
lease_walk_index(LeaseWalk *w)
{
	uint8_t key[LEASE_KEY_SIZE];

	KV_TRY(buf_set_next(&w->next, lease_index_key(0, slice_of(NULL, 0), key)));
	return end_with_tag(w, LEASE_INDEX_TAG);
}

Status
lease_walk_keys(LeaseWalk *w, uint64_t id, Slice after)
{
	static const uint8_t no_keyspace = KEYSPACE_LAST + 1;
	uint8_t key[LEASE_KEY_SIZE + 1];

	w->done = false;
	KV_TRY(buf_set(&w->end, lease_index_key(id, slice_of(&no_keyspace, 1), key)));
	KV_TRY(buf_set(&w->next, slice_of(key, LEASE_KEY_SIZE)));
	KV_TRY(buf_append_slice(&w->next, after));
	return buf_append(&w->next, "", 1);
}

static Status
visit_entries(LeaseWalk *w, Scan *sc, LeaseWalkVisit visit, void *arg)
{
	for (;;) {
		bool stop = false;
		Entry e;
		Status st = kvstore_scan_next(sc, &e);

		w->done = st == ST_NOT_FOUND;
		if (st == ST_BUSY)
			return buf_set_next(&w->next, kvstore_scan_last(sc));
		if (st != ST_OK)
			return w->done ? ST_OK : st;
		KV_TRY(visit(arg, &e, &stop));
		if (stop)
			return buf_set(&w->next, e.key);
	}
}

Status
lease_walk_on(LeaseWalk *w, Snapshot *s, LeaseWalkVisit visit, void *arg)
{
	Scan *sc;
	Status st;

	KV_TRY(kvstore_scan_open(s, slice_buf(&w->next), slice_buf(&w->end), false, false, true, &sc));
	st = visit_entries(w, sc, visit, arg);
	kvstore_scan_close(sc);
	return st;
}

typedef struct Visitor {
	Snapshot *snapshot;
	LeaseWalkVisit visit;
	void *arg;
} Visitor;

/*
 * Reads a lease's value if the scan has left it out because it lies in a value file, and then calls the real visitor.
 */
static Status
visit_with_value(void *arg, const Entry *e, bool *stop)
{
	const Visitor *v = arg;
	Entry whole = *e;
	Status st = e->value.data == NULL ? kvstore_get(v->snapshot, e->key, &whole) : ST_OK;

	if (st != ST_OK)
		return st == ST_CORRUPT || st == ST_NOT_FOUND ? ST_OK : st;
	whole.key = e->key;
	return v->visit(v->arg, &whole, stop);
}

Status
lease_walk_on_readable(LeaseWalk *w, Snapshot *s, LeaseWalkVisit visit, void *arg)
{
	Scan *sc;
	Status st;

	KV_TRY(scan_open_readable(s, slice_buf(&w->next), slice_buf(&w->end), false, &sc));
	st = visit_entries(w, sc, visit_with_value, &(Visitor){ s, visit, arg });
	kvstore_scan_close(sc);
	return st;
}

void
lease_walk_free(LeaseWalk *w)
{
	buf_free(&w->next);
	buf_free(&w->end);
}

/* ---- counting */

static Status
count_lease(void *arg, const Entry *e, bool *stop)
{
	uint64_t *n = arg;

	(void) e;
	*stop = ++*n == COUNT_MAX;
	return ST_OK;
}

Status
lease_count(Snapshot *s, uint64_t *n, bool *all)
{
	LeaseWalk w = { 0 };
	Status st = lease_walk_leases(&w, 0);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*n = 0;
	if (st == ST_OK)
		st = lease_walk_on(&w, s, count_lease, n);
	*all = w.done;
	lease_walk_free(&w);
	return st;
}

Status
lease_open(void)
{
	Snapshot s;
	uint64_t n;
	bool all;
	Status st;

	kvstore_begin_read(&s, 0);
	st = lease_count(&s, &n, &all);
	kvstore_end_read();
	if (st == ST_OK && (n > 0 || !all))
		atomic_fetch_add(&kvs->lease_changes, 1);
	return st;
}
