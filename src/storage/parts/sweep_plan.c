/*
 * sweep_plan.c - follows the log, and lists the keys whose parts may have died (sweep_plan.h). The reaper runs it.
 *
 * Deleting a large collection leaves its elements, the *parts*, for the garbage collector (sweeper.c) in the leader's
 * background process, the *reaper*. This file lists the written keys, each with the time when it is *due* for a check.
 * A Bloom filter leaves out most keys without parts. So a *pass* of the collector usually visits only what has changed.
 * If the list overflows or the log is gone, a pass has to go through all collections (rule K8). A second list has the
 * hashes whose fields will expire.
 */
#include "sweep_plan.h"

#include "common/hash.h"
#include "common/kv_assert.h"
#include "ipc/scaled_bound.h"
#include "recent_log.h"
#include "storage/kvstore.h"
#include "storage/prefetch.h"
#include "storage/part_keys.h"
#include "types/collection.h"

/* The limits for the number and the bytes of the keys in each table of the plan. */
#define KEYS_MAX scaled_bound(262144)
#define KEY_BYTES_MAX ((size_t) 16 << 20)
/* A hash that finds its table full is compared with this many others, and may replace one that is due later. */
#define RIVALS 16
/* The most deleted keys that a pass takes on suspicion while the filter is incomplete. */
#define GUESSES_MAX scaled_bound(4096)
/* A prefetch looks for due keys among this many listed ones. */
#define PREFETCH_AMONG 16384

typedef struct DueKey {
	/* The entry's key, which must be the first field (common/key_table.h). */
	Slice key;
	uint64_t due;
} DueKey;

static void
lower(uint64_t *time, uint64_t to)
{
	if (to < *time)
		*time = to;
}

void
sweep_plan_reset(SweepPlan *p)
{
	p->read = p->earliest = p->all_due = 0;
}

void
sweep_plan_resume(SweepPlan *p, Lsn swept, uint64_t due)
{
	p->read = swept;
	p->all_due = due;
	p->unfiltered = KEYS_MAX;
}

/* Clients see the fields of hashes expire, so a new leader has to find those before they are due. */
uint64_t
sweep_plan_next_deadline(const SweepPlan *p)
{
	uint64_t due = p->hashes.n > 0 ? 0 : p->all_due;

	for (size_t i = 0; i < p->keys.n && due != 0; i++) {
		const DueKey *k = key_table_at(&p->keys, i);

		if (k->due != 0)
			lower(&due, k->due);
	}
	return due;
}

/* ---- the filter. Each half of a key's hash names one bit. */

static size_t
filter_byte(uint64_t hash)
{
	return (hash & (scaled_bound(SWEEP_FILTER_BITS) - 1)) / 8;
}

void
sweep_plan_has_parts(SweepPlan *p, Slice key)
{
	uint64_t hash = hash64(key.data, key.len, 0);

	for (int i = 0; i < 2; i++, hash >>= 32)
		p->filter[filter_byte(hash)] |= (uint8_t) (1U << hash % 8);
}

static bool
may_have_parts(const SweepPlan *p, Slice key)
{
	uint64_t hash = hash64(key.data, key.len, 0);

	for (int i = 0; i < 2; i++, hash >>= 32)
		if ((p->filter[filter_byte(hash)] & 1U << hash % 8) == 0)
			return false;
	return true;
}

/* ---- what becomes due */

/* Lists a key, or lowers the time at which it is due. Returns false if the table has no room. */
static bool
list_key(KeyTable *t, Slice key, uint64_t due)
{
	DueKey *k;

	t->entry_size = sizeof *k;
	k = key_table_find(t, key);
	if (k == NULL && t->n < KEYS_MAX && t->key_bytes < KEY_BYTES_MAX && (k = key_table_entry(t, key)) != NULL)
		k->due = due;
	if (k != NULL)
		lower(&k->due, due);
	return k != NULL;
}

void
sweep_plan_add(SweepPlan *p, Slice key, uint64_t due)
{
	lower(&p->earliest, due);
	if (!list_key(&p->keys, key, due))
		lower(&p->all_due, due);
}

/*
 * Lists a key that may have parts although the filter lacks it. The full pass has not met this key yet. It will if the
 * key has parts, so correctness does not depend on this.
 */
static void
guess(SweepPlan *p, Slice key)
{
	if (p->guesses > 0 && p->keys.n < KEYS_MAX / 2 && list_key(&p->keys, key, 0)) {
		p->guesses--;
		p->earliest = 0;
	}
}

static void
add_unfiltered(SweepPlan *p, Slice key)
{
	sweep_plan_add(p, key, 0);
	if (--p->unfiltered == 0)
		p->all_due = 0;
}

/* In a full table, the hash may replace others that are due later. Those are left to the passes. */
void
sweep_plan_add_hash(SweepPlan *p, Slice key, uint64_t due)
{
	bool listed = list_key(&p->hashes, key, due);

	for (int i = 0; i < RIVALS && !listed && p->hashes.n > 0; i++) {
		DueKey *rival = key_table_at(&p->hashes, hash64(key.data, key.len, due + (uint64_t) i) % p->hashes.n);

		if (rival->due > due) {
			key_table_remove(&p->hashes, rival);
			listed = list_key(&p->hashes, key, due);
		}
	}
	if (listed)
		lower(&p->hashes_due, due);
}

/*
 * Updates the list of hashes with expiring fields for a logged operation. If a deletion has failed on its condition,
 * the next pass lists the hash again.
 */
static void
update_hash_deadline(SweepPlan *p, const Op *op)
{
	DueKey *k = op->kind == OP_DELETE && p->hashes.n > 0 ? key_table_find(&p->hashes, op->key) : NULL;
	Head head;

	if (k != NULL)
		key_table_remove(&p->hashes, k);
	if (op->kind == OP_PUT && (op->flags & OP_TYPED) != 0 && head_type(op->value) == TYPE_HASH &&
		head_decode(op->value, &head) == ST_OK && head.earliest != UINT64_MAX)
		sweep_plan_add_hash(p, op->key, sweep_fields_due(head.earliest));
}

static bool
add_range(SweepPlan *p, Slice first, Slice end)
{
	p->earliest = 0;
	if ((p->first.len == 0 || slice_cmp(first, slice_buf(&p->first)) < 0) &&
		buf_set(&p->first, first) != ST_OK)
		return false;
	return slice_cmp(end, slice_buf(&p->end)) <= 0 || buf_set(&p->end, end) == ST_OK;
}

/* A RecentVisit that adds an operation's keys to the plan. Returns false if a pass through all parts is needed. */
static bool
take_op(void *arg, const Op *op)
{
	SweepPlan *p = arg;
	PartKey part;

	if (op->key.data[0] == KEYSPACE_SYSTEM)
		return op->kind != OP_SHARD;
	if (!is_parts_keyspace(op->key.data[0])) {
		if (op->kind == OP_DELETE_RANGE)
			return add_range(p, op->key, op->value);
		update_hash_deadline(p, op);
		if (op->kind != OP_CHECK && may_have_parts(p, op->key))
			sweep_plan_add(p, op->key, 0);
		else if (op->kind != OP_CHECK && p->unfiltered > 0)
			add_unfiltered(p, op->key);
		else if (op->kind == OP_DELETE || op->kind == OP_TOUCH)
			guess(p, op->key);
		return true;
	}
	if (op->kind != OP_PUT || (p->added.len > 0 && slice_has_prefix(op->key, slice_buf(&p->added))) ||
		!part_key_parse(op->key, &part))
		return true;
	if (part_head_key(op->key, &p->scratch) != ST_OK || buf_set(&p->added, part.prefix) != ST_OK)
		return false;
	sweep_plan_has_parts(p, slice_buf(&p->scratch));
	sweep_plan_add(p, slice_buf(&p->scratch), 0);
	return true;
}

void
sweep_plan_follow(SweepPlan *p)
{
	Lsn applied = kvstore_applied();

	if (p->read == 0) {
		p->read = wal_gate_from();
		p->guesses = GUESSES_MAX;
	}
	buf_clear(&p->added);
	if (p->read == 0 || !recent_log_follow(p->read, applied, take_op, p))
		p->all_due = p->earliest = 0;
	p->read = applied;
}

/* ---- a pass */

/* The filter is cleared here, because the pass through all parts fills it again. */
Status
sweep_plan_begin_all(SweepPlan *p, Buf *start)
{
	static const uint8_t first_parts_keyspace = KEYSPACE_USER + KEYSPACE_PARTS;

	memset(p->filter, 0, sizeof p->filter);
	p->unfiltered = 0;
	p->all_due = SWEEP_NEVER;
	return buf_set(start, slice_of(&first_parts_keyspace, 1));
}

void
sweep_plan_begin(SweepPlan *p, uint64_t now, bool beside_all)
{
	bool any = p->earliest <= now;

	p->now = now;
	p->guesses = beside_all ? GUESSES_MAX : 0;
	p->range = p->first.len > 0;
	p->left = any ? p->keys.n : 0;
	if (any)
		p->earliest = p->all_due; /* The pass lowers this for each key that it leaves. */
}

static Status
take_range(SweepPlan *p, Buf *start, Buf *end)
{
	p->range = false;
	KV_TRY(parts_bound(slice_buf(&p->first), start));
	KV_TRY(parts_bound(slice_buf(&p->end), end));
	buf_clear(&p->first);
	buf_clear(&p->end);
	return ST_OK;
}

/*
 * Prefetches the heads of the next due keys, and both ends of their parts. The keys are taken from the index `left`
 * downwards.
 */
static void
prefetch_due(KeyTable *t, size_t left, uint64_t now)
{
	Buf start = { 0 }, end = { 0 };
	Prefetch p = { 0 };

	if (!prefetch_is_due())
		return;
	for (size_t i = 1; i <= left && i <= PREFETCH_AMONG; i++) {
		const DueKey *k = key_table_at(t, left - i);

		if (k->due <= now &&
			(!prefetch_add(&p, k->key, false) || parts_range_of_key(k->key, &start, &end) != ST_OK ||
			 !prefetch_add_seek(&p, slice_buf(&start)) || !prefetch_add_seek(&p, slice_buf(&end))))
			break;
	}
	buf_free(&start);
	buf_free(&end);
	kvstore_prefetch(&p, kvstore_applied());
}

Status
sweep_plan_next(SweepPlan *p, Buf *start, Buf *end)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	p->overlaps = p->range;
	if (p->range)
		return take_range(p, start, end);
	prefetch_due(&p->keys, p->left, p->now);
	while (p->left > 0) {
		DueKey *k = key_table_at(&p->keys, --p->left);

		if (k->due > p->now) {
			lower(&p->earliest, k->due);
			continue;
		}
		KV_TRY(parts_range_of_key(k->key, start, end));
		key_table_remove(&p->keys, k);
		return ST_OK;
	}
	if (p->keys.n == 0)
		key_table_free(&p->keys);
	return ST_NOT_FOUND;
}

/* ---- a round over the hashes */

void
sweep_plan_begin_hashes(SweepPlan *p)
{
	p->hashes_left = p->hashes.n;
	p->hashes_due = SWEEP_NEVER; /* The round lowers this for each hash that it leaves. */
}

Status
sweep_plan_next_hash(SweepPlan *p, uint64_t now, Buf *key)
{
	if (p->hashes_left > p->hashes.n)
		p->hashes_left = p->hashes.n;
	prefetch_due(&p->hashes, p->hashes_left, now);
	while (p->hashes_left > 0) {
		DueKey *k = key_table_at(&p->hashes, --p->hashes_left);

		if (k->due > now) {
			lower(&p->hashes_due, k->due);
			continue;
		}
		KV_TRY(buf_set(key, k->key));
		key_table_remove(&p->hashes, k);
		return ST_OK;
	}
	if (p->hashes.n == 0)
		key_table_free(&p->hashes);
	return ST_NOT_FOUND;
}
