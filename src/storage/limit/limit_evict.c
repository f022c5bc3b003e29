/*
 * limit_evict.c - chooses the keys that a cache evicts. The leader's clean-up process runs it, within a read.
 *
 * A *cache* is a key prefix with a size limit. When full, it should lose its least used keys, but sorting all keys
 * would cost too much. So each key has a *rank* by its use (use_table.c), and a sample (limit_sample.c) gives the
 * *cutoff*: the rank below which about an eighth of the keys lie. A cursor, the *hand*, circles through the keys as in
 * the CLOCK algorithm, and evicts those up to the cutoff. So victims are among the least used keys, whatever the size
 * of the cache and the order of the names. If several circles find no victim, the cutoff is ignored. Keys on a client's
 * lease, such as those of locks, are not evicted.
 */
#include <stdlib.h>

#include "common/hash.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "limit_internal.h"
#include "storage/message.h"

#define CUTOFF_PART 8
#define CUTOFF_DRAWS 512
/* The stride is prime and larger than any sample, so steps of this length meet no key twice. */
#define STRIDE UINT64_C(2654435761)
/* The limits on the work of one eviction step. */
#define STEP_KEYS 65536
#define STEP_WALKS 8
#define RECORD_BYTES_MAX ((size_t) 1 << 20)
#define FETCH_AHEAD 8
/* After this many rounds without a victim, the keys below the cutoff cannot be evicted, so any other key may go. */
#define ROUNDS_PATIENT 3
#define ROUNDS_MAX (ROUNDS_PATIENT + 1)

typedef struct Eviction {
	Meter *meter;
	MeterView *view;
	FieldRemoval *record;
	uint64_t cutoff, excess;
	uint32_t ops_max;
} Eviction;

/*
 * Returns a key's rank for eviction. Among keys that were used alike, the one that was written first ranks lowest. Log
 * positions are below 2^51.
 */
static uint64_t
rank_of(const Meter *m, const SampledKey *k)
{
	return (uint64_t) use_rank(k->hash, m->limit->slot) << (64 - USE_RANK_BITS) |
		   k->version >> (51 + USE_RANK_BITS - 64);
}

static bool
may_evict(const MeterView *v, const SampledKey *k)
{
	return !k->leased && !sampled_key_has_expired(k, v->now.log_time) && meter_owns(v, k->key, true);
}

static uint64_t
find_cutoff(const Meter *m, const MeterView *v)
{
	const KeyTable *keys = &m->sample.keys;
	uint64_t rank[CUTOFF_DRAWS], first = hash_mix(v->now.at) >> 32;
	size_t n = 0;

	for (size_t i = 0; i < keys->n && n < CUTOFF_DRAWS; i++) {
		const SampledKey *k = key_table_at(keys, (size_t) ((first + i * STRIDE) % keys->n));

		if (may_evict(v, k))
			rank[n++] = rank_of(m, k);
	}
	if (n == 0 || m->hand.idle_rounds >= ROUNDS_PATIENT)
		return UINT64_MAX;
	qsort(rank, n, sizeof *rank, u64_order);
	return rank[n / CUTOFF_PART];
}

static bool
has_enough(const Eviction *ev)
{
	return ev->excess == 0 || ev->record->ops >= ev->ops_max || ev->record->body->len >= RECORD_BYTES_MAX;
}

static bool
is_victim(const Eviction *ev, const SampledKey *k)
{
	ev->meter->hand.met_lease |= k->leased;
	return rank_of(ev->meter, k) <= ev->cutoff && may_evict(ev->view, k);
}

/* The victim was chosen by the sample, which may be older than the entry, the table of limits and the ranges. */
static void
assert_before_eviction(const Eviction *ev, const Entry *e)
{
	KV_ASSERT(ev->meter->limit->kind == LIMIT_CACHE);
	KV_DEBUG_ASSERT(size_limits_find(ev->view->table, e->key.data[0],
									 slice_after(e->key, limit_key_before())) == ev->meter->limit);
	KV_DEBUG_ASSERT(entry_lease(e) == 0 && meter_owns(ev->view, e->key, true));
	KV_DEBUG_ASSERT(ev->excess > 0 && ev->record->ops < KV_BATCH_OPS_MAX);
}

/* Adds the eviction of an entry to the record. The meter subtracts the key only when the log names it. */
static Status
add_victim(Eviction *ev, Entry *e)
{
	uint8_t version[8];
	uint64_t freed;

	assert_before_eviction(ev, e);
	put_u64(version, shard_version(e->version));
	KV_TRY(meter_size_of(ev->meter, ev->view, e, &freed));
	KV_TRY(meter_expect_eviction(ev->meter, e));
	ev->excess -= freed < ev->excess ? freed : ev->excess;
	ev->meter->hand.idle_rounds = 0;
	ev->meter->hand.met_lease = false;
	ev->record->ops++;
	return op_encode(ev->record->body, &(Op){ .kind = OP_DELETE,
											  .condition = COND_VERSION,
											  .cause = CAUSE_EVICTED,
											  .key = e->key,
											  .expected = slice_of(version, sizeof version) });
}

static Status
move_hand_in_memory(Eviction *ev, bool *wrapped)
{
	Meter *m = ev->meter;
	const KeyTable *keys = &m->sample.keys;

	for (int i = 0; i < STEP_KEYS && m->hand.index < keys->n && !has_enough(ev); i++) {
		const SampledKey *k = key_table_at(keys, m->hand.index++);
		Status st = ST_NOT_FOUND;
		Entry e;

		if (m->hand.index + FETCH_AHEAD <= keys->n)
			use_prefetch(k[FETCH_AHEAD].hash);
		if (is_victim(ev, k))
			st = meter_look_up(m, &ev->view->now, k->key, &e);
		if (st != ST_NOT_FOUND)
			KV_TRY(st == ST_OK ? add_victim(ev, &e) : st);
	}
	*wrapped = m->hand.index >= keys->n;
	if (*wrapped)
		m->hand.index = 0;
	return ST_OK;
}

/* A MeterVisit that evicts a stored key if its rank is low enough. Returns BUSY once enough is evicted. */
static Status
visit_stored(void *arg, Entry *e)
{
	const SampledKey k = sampled_key_of(e->key, use_hash(e->key), e);

	if (is_victim(arg, &k))
		KV_TRY(add_victim(arg, e));
	return has_enough(arg) ? ST_BUSY : ST_OK;
}

static Status
move_hand_in_store(Eviction *ev, bool *wrapped)
{
	for (int i = 0; i < STEP_WALKS && !*wrapped && !has_enough(ev); i++)
		KV_TRY(meter_each_key(ev->meter, ev->view, &ev->meter->hand.next, visit_stored, ev, wrapped));
	return ST_OK;
}

bool
evict_finds_nothing(const Meter *m)
{
	return m->hand.idle_rounds >= ROUNDS_MAX;
}

Status
evict_some(Meter *m, MeterView *v, uint64_t excess, uint32_t most, FieldRemoval *record)
{
	Eviction ev = { m, v, record, find_cutoff(m, v), excess, record->ops + most };
	bool wrapped = false;

	if (ev.ops_max > KV_BATCH_OPS_MAX)
		return ST_OK;
	KV_TRY(m->sample.halvings == 0 ? move_hand_in_memory(&ev, &wrapped) : move_hand_in_store(&ev, &wrapped));
	m->hand.idle_rounds += wrapped && !evict_finds_nothing(m);
	return ST_OK;
}
