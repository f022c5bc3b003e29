/*
 * limit_victims.c - the keys that a cache may evict, in the reaper's memory, and the choice among them.
 *
 * The store cannot draw a sample cheaply, because history keeps many more evicted keys than a small cache has live
 * ones. A large cache has only some of its keys here, and a walk brings others.
 */
#include <stdlib.h>

#include "common/hash.h"
#include "limit_internal.h"

#define TABLE_BYTES_MAX ((size_t) 16 << 20)
/* A sample has so many keys for each victim. */
#define SAMPLE_FACTOR 16
#define SAMPLE_LEAST 256
/* Memory is fetched so many keys before it is needed. */
#define FETCH_AHEAD ((size_t) 8)
#define VERSION_BITS 55
#define NEW_RANK (UINT64_C(1) << 63)
/* The keys of the latest writes, up to this part of a cache, are new. */
#define NEW_PART 5
/* It is larger than any table, and prime. So steps of this length meet no key twice. */
#define STRIDE UINT64_C(2654435761)

typedef struct Ranked {
	uint64_t rank; /* the lowest goes first; 0: the key has expired */
	size_t index;
} Ranked;

bool
victims_have_room(const Victims *v)
{
	return key_table_bytes(&v->keys) < TABLE_BYTES_MAX;
}

Status
victims_note(Victims *v, Slice key, const Entry *e)
{
	Victim *known;

	v->keys.entry_size = sizeof *known;
	known = key_table_find(&v->keys, key);
	if (e == NULL || entry_lease(e) != 0) {
		v->left_out |= e != NULL;
		if (known != NULL)
			key_table_remove(&v->keys, known);
		return ST_OK;
	}
	if (known == NULL && !victims_have_room(v)) {
		v->partial = v->left_out = true;
		return ST_OK;
	}
	if (known == NULL && (known = key_table_entry(&v->keys, key)) == NULL)
		return ST_OUT_OF_MEMORY;
	known->hash = sketch_hash(key);
	known->version = e->version;
	known->expire_ms = e->expire_ms;
	known->value_len = (uint32_t) e->value.len;
	known->typed = e->typed;
	return ST_OK;
}

static bool
has_expired(const Victim *k, uint64_t now_ms)
{
	return k->expire_ms != 0 && k->expire_ms <= now_ms;
}

/* The size of a collection needs its head. */
Status
victims_recall(const Victims *v, Slice key, uint64_t now_ms, Entry *out)
{
	const Victim *k = key_table_find(&v->keys, key);

	if (k == NULL ? v->left_out : k->typed)
		return ST_BUSY;
	if (k == NULL || has_expired(k, now_ms))
		return ST_NOT_FOUND;
	*out = (Entry){ .key = key, .value.len = k->value_len, .version = k->version, .expire_ms = k->expire_ms };
	out->kind = ENTRY_PUT;
	return ST_OK;
}

void
victims_note_writes(Victims *v, WriteMark now, uint64_t share)
{
	uint64_t span = share / NEW_PART;
	size_t old = 0;

	while (old < v->marks && now.admitted - v->mark[old].admitted > span)
		old++;
	v->marks -= old;
	memmove(v->mark, v->mark + old, v->marks * sizeof *v->mark);
	if (v->marks == 0 ||
		(v->marks < WRITE_MARKS && now.admitted - v->mark[v->marks - 1].admitted > span / WRITE_MARKS))
		v->mark[v->marks++] = now;
}

/*
 * New keys go last. Otherwise those that were once read would stay for good, and no other key would live until its
 * first read. Among keys that were read equally often, the one that was written first goes first.
 */
static uint64_t
rank_of(const Victims *v, const Victim *k, uint64_t now_ms)
{
	bool is_new = v->marks > 0 && k->version >= v->mark[0].at;

	if (has_expired(k, now_ms))
		return 0;
	return (is_new ? NEW_RANK : 0) | (uint64_t) sketch_count(k->hash) << VERSION_BITS | k->version;
}

static int
by_rank(const void *a, const void *b)
{
	const Ranked *x = a, *y = b;

	return (x->rank > y->rank) - (x->rank < y->rank);
}

static int
by_falling_index(const void *a, const void *b)
{
	const Ranked *x = a, *y = b;

	return (x->index < y->index) - (x->index > y->index);
}

/* Moves the `k` lowest ranks to the front, in any order. */
static void
select_lowest(Ranked *r, size_t n, size_t k)
{
	for (size_t low = 0, high = n; low < k && k < high;) {
		uint64_t pivot = r[low + (high - low) / 2].rank;
		size_t below = low, above = high;

		for (size_t i = low; i < above;) {
			Ranked x = r[i];

			if (x.rank < pivot) {
				r[i++] = r[below];
				r[below++] = x;
			} else if (x.rank > pivot) {
				r[i] = r[--above];
				r[above] = x;
			} else {
				i++;
			}
		}
		if (k <= below)
			high = below;
		else
			low = above;
	}
}

static Status
put_key(Buf *out, Slice key)
{
	uint8_t length[4];

	put_u32(length, (uint32_t) key.len);
	KV_TRY(buf_append(out, length, sizeof length));
	return buf_append_slice(out, key);
}

Status
victims_draw(Victims *v, size_t wanted, uint64_t now_ms, Buf *out)
{
	size_t n = wanted * SAMPLE_FACTOR + SAMPLE_LEAST, expired = 0, chosen, leaving;
	uint64_t first = hash_mix(++v->draws) >> 32;
	Ranked *r;

	n = n < v->keys.n ? n : v->keys.n;
	if (n == 0)
		return ST_OK;
	KV_TRY(buf_reserve(&v->order, n * sizeof *r));
	r = (Ranked *) (void *) v->order.data;
	for (size_t i = 0; i < n; i++)
		r[i].index = (size_t) ((first + i * STRIDE) % v->keys.n);
	for (size_t i = 0; i < n; i++) {
		if (i + 2 * FETCH_AHEAD < n) {
			__builtin_prefetch(key_table_at(&v->keys, r[i + 2 * FETCH_AHEAD].index));
			sketch_prefetch(((const Victim *) key_table_at(&v->keys, r[i + FETCH_AHEAD].index))->hash);
		}
		r[i].rank = rank_of(v, key_table_at(&v->keys, r[i].index), now_ms);
		expired += r[i].rank == 0;
	}
	chosen = expired + wanted < n ? expired + wanted : n;
	select_lowest(r, n, chosen);
	qsort(r, chosen, sizeof *r, by_rank);
	for (size_t i = expired; i < chosen; i++)
		KV_TRY(put_key(out, ((const Victim *) key_table_at(&v->keys, r[i].index))->key));
	leaving = expired;
	/* The most used keys leave, too. Otherwise the table of a large cache would fill with the keys that stay. */
	if (v->partial && n > 8 * chosen) {
		select_lowest(r + chosen, n - chosen, n - 8 * chosen);
		memmove(r + expired, r + n - 7 * chosen, 7 * chosen * sizeof *r);
		leaving += 7 * chosen;
	}
	qsort(r, leaving, sizeof *r, by_falling_index);
	for (size_t i = 0; i < leaving; i++)
		key_table_remove(&v->keys, key_table_at(&v->keys, r[i].index));
	return ST_OK;
}

void
victims_free(Victims *v)
{
	key_table_free(&v->keys);
	buf_free(&v->order);
	v->partial = v->left_out = false;
}
