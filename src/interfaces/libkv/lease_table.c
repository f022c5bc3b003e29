/*
 * lease_table.c - what a handle knows of the leases that it has granted or renewed.
 *
 * A *lease* expires with its keys unless it is renewed. The client must know without asking when that may have
 * happened, and where to send renewals. So it keeps each lease's TTL, the time of its last renewal, and its shards. A
 * *keeper*, the thread that renews a lease, shares this table with the program's threads.
 *
 * Runs in the client's threads. The table is sorted by id. No pointer into it is used without lease_lock.
 */
#include "lease.h"
#include "common/kv_assert.h"
#include "port/clock.h"

/* Ended leases are removed when the table has this many entries more than twice those that the last pruning kept. */
#define PRUNE_FIRST 64

typedef struct Lease {
	uint64_t id;
	LeaseState state;
	ARRAY_OF(LeaseShard) shards;
} Lease;

static Lease *
all_leases(const kv_client *c, size_t *n)
{
	*n = ARRAY_COUNT(c->leases);
	return c->leases.items;
}

/* Returns the index of the first lease whose id is at least `id`. */
static size_t
position(const kv_client *c, uint64_t id)
{
	size_t low = 0, high;
	const Lease *all = all_leases(c, &high);

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (all[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Take lease_lock, and return the lease, or NULL if it is unknown. The caller has to call leave() in both cases. */
static Lease *
enter(kv_client *c, uint64_t id)
{
	size_t n, at;
	Lease *all;

	handle_adopt(c);
	pthread_mutex_lock(&c->lease_lock);
	all = all_leases(c, &n);
	at = position(c, id);
	return at < n && all[at].id == id ? &all[at] : NULL;
}

static void
leave(kv_client *c)
{
	pthread_mutex_unlock(&c->lease_lock);
}

static void
prune(kv_client *c)
{
	uint64_t now = clock_mono_ns();
	size_t n, kept = 0;
	Lease *all = all_leases(c, &n);

	if (n < PRUNE_FIRST + 2 * c->leases_kept)
		return;
	for (size_t i = 0; i < n; i++) {
		if (all[i].state.keeper != NULL || now < lease_lost_ns(&all[i].state))
			all[kept++] = all[i];
		else
			buf_free(&all[i].shards.buf);
	}
	c->leases.buf.len = kept * sizeof(Lease);
	c->leases_kept = kept;
}

/* Add a lease to the table. Returns NULL if there is no memory. */
static Lease *
insert(kv_client *c, uint64_t id, bool granted)
{
	size_t n, at;
	Lease *all;

	prune(c);
	if (buf_reserve(&c->leases.buf, sizeof(Lease)) != ST_OK)
		return NULL;
	all = all_leases(c, &n);
	at = position(c, id);
	memmove(&all[at + 1], &all[at], (n - at) * sizeof(Lease));
	all[at] = (Lease){ .id = id, .state.granted = granted };
	c->leases.buf.len += sizeof(Lease);
	return &all[at];
}

static LeaseShard *
find_shard(const Lease *l, uint16_t id)
{
	LeaseShard *all = l->shards.items;

	for (size_t i = 0; i < ARRAY_COUNT(l->shards); i++)
		if (all[i].id == id)
			return &all[i];
	return NULL;
}

LeaseState
lease_state(kv_client *owner, uint64_t id)
{
	const Lease *l = enter(owner, id);
	LeaseState state = l != NULL ? l->state : (LeaseState){ 0 };

	leave(owner);
	return state;
}

Status
lease_shards(kv_client *owner, uint64_t id, LeaseShardArray *out)
{
	const Lease *l = enter(owner, id);
	Status st = l != NULL ? buf_append_slice(&out->buf, slice_buf(&l->shards.buf)) : ST_OK;

	leave(owner);
	return st;
}

static Status
record_shard(Lease *l, LeaseShard shard, uint64_t ttl_ms, bool granted)
{
	LeaseShard *known = find_shard(l, shard.id);

	l->state.ttl_ms = ttl_ms;
	l->state.changes += known != NULL ? known->moves != shard.moves : !granted && shard.id != 0;
	if (known == NULL)
		return buf_append(&l->shards.buf, &shard, sizeof shard);
	known->moves = shard.moves;
	return ST_OK;
}

Status
lease_record_shard(kv_client *owner, uint64_t id, LeaseShard shard, uint64_t ttl_ms, bool granted)
{
	Lease *l = enter(owner, id);
	Status st;

	if (l == NULL)
		l = insert(owner, id, granted);
	st = l != NULL ? record_shard(l, shard, ttl_ms, granted) : ST_OUT_OF_MEMORY;
	leave(owner);
	return st;
}

void
lease_drop_shard(kv_client *owner, uint64_t id, uint16_t shard)
{
	Lease *l = enter(owner, id);
	LeaseShard *known = l != NULL ? find_shard(l, shard) : NULL;

	if (known != NULL) {
		l->shards.buf.len -= sizeof *known;
		memmove(known, l->shards.buf.data + l->shards.buf.len, sizeof *known);
		l->state.changes++;
	}
	leave(owner);
}

void
lease_record_round(kv_client *owner, uint64_t id, uint64_t sent_ns, uint64_t searched)
{
	Lease *l = enter(owner, id);

	if (l != NULL) {
		LeaseState *s = &l->state;

		/* A kept lease that was lost stays lost, because the program may have acted on that. */
		s->gone |= s->keeper != NULL && clock_mono_ns() >= lease_lost_ns(s);
		s->sent_ns = sent_ns > s->sent_ns ? sent_ns : s->sent_ns;
		s->searched = searched > s->searched ? searched : s->searched;
	}
	leave(owner);
}

void
lease_record_gone(kv_client *owner, uint64_t id)
{
	Lease *l = enter(owner, id);

	if (l != NULL)
		l->state.gone = true;
	leave(owner);
}

bool
lease_swap_keeper(kv_client *owner, uint64_t id, Keeper *from, Keeper *to)
{
	Lease *l = enter(owner, id);
	bool swaps = l != NULL && l->state.keeper == from;

	if (swaps)
		l->state.keeper = to;
	leave(owner);
	return swaps;
}

void
lease_table_drop_keepers(kv_client *owner, void (*drop)(Keeper *k))
{
	size_t n;
	Lease *all = all_leases(owner, &n);

	for (size_t i = 0; i < n; i++)
		if (all[i].state.keeper != NULL) {
			drop(all[i].state.keeper);
			all[i].state.keeper = NULL;
		}
}

void
lease_table_free(kv_client *owner, void (*stop)(Keeper *k))
{
	size_t n;
	/* Keepers add no lease, so the table does not move. */
	Lease *all = all_leases(owner, &n);

	KV_DEBUG_ASSERT(!handle_is_locked(owner));
	for (size_t i = 0; i < n; i++)
		if (all[i].state.keeper != NULL)
			stop(all[i].state.keeper);
	for (size_t i = 0; i < n; i++)
		buf_free(&all[i].shards.buf);
	buf_free(&owner->leases.buf);
}

Status
lease_gone(uint64_t id)
{
	return status_fail(ST_LEASE_GONE, "lease " LEASE_ID_FORMAT " has ended, was lost, or never existed", id);
}
