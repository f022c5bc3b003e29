/*
 * lease_prefetch.c - overlaps the disk reads for the keys that the index of leases names.
 *
 * When a client's lease expires, each of its keys is looked up before it is deleted (lease_end.c). The *index* lists
 * these keys together, but they may lie anywhere in the tables. So this file reads ahead in the index, and starts their
 * reads at once (storage/prefetch.h).
 */
#include "lease_internal.h"
#include "storage/prefetch.h"

static Status
add_indexed(void *arg, const Entry *index, bool *stop)
{
	*stop = !prefetch_add(arg, slice_of(index->key.data + LEASE_KEY_SIZE, index->key.len - LEASE_KEY_SIZE),
						  false);
	return ST_OK;
}

static void
prefetch_leases(const Snapshot *s, const uint64_t *ids, size_t n)
{
	uint8_t key[LEASE_KEY_SIZE];
	Prefetch p = { 0 };

	for (size_t i = 0; i < n; i++)
		if (!prefetch_add(&p, lease_key(ids[i], key), true) ||
			!prefetch_add_seek(&p, lease_index_key(ids[i], slice_of(NULL, 0), key)))
			break;
	kvstore_prefetch(&p, s->at);
}

static Status
add_keys(Prefetch *p, LeaseWalk *w, Snapshot *s, Slice from, const uint64_t *ids, size_t n)
{
	KV_TRY(n > 0 ? lease_walk_keys(w, ids[0], slice_of(NULL, 0)) : lease_walk_index(w));
	KV_TRY(buf_set(&w->next, from));
	KV_TRY(lease_walk_on(w, s, add_indexed, p));
	for (size_t i = 1; i < n && i < PREFETCH_KEYS / 2 && w->done; i++) {
		KV_TRY(lease_walk_keys(w, ids[i], slice_of(NULL, 0)));
		KV_TRY(lease_walk_on(w, s, add_indexed, p));
	}
	return ST_OK;
}

void
lease_prefetch(Snapshot s, Slice from, const uint64_t *ids, size_t n)
{
	LeaseWalk w = { 0 };
	Prefetch p = { 0 };

	if (!prefetch_is_due())
		return;
	prefetch_leases(&s, ids, n);
	(void) add_keys(&p, &w, &s, from, ids, n); /* The caller's own scan meets a failure again. */
	lease_walk_free(&w);
	kvstore_prefetch(&p, s.at);
}
