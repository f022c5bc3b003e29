/*
 * limit_early.c - keeps reads consistent in a cache that answers a SET before the log is synced. Backends run it.
 *
 * A *cache* is a key prefix whose keys may be evicted. With its option no_sync, it trades durability for latency, and
 * answers a plain SET *early*, as soon as its record is in the log's buffer.
 *
 * Readers see only what is applied, so they could miss a SET that was already answered. Therefore the writer first
 * stores the end of its log record in a shared hash table, for each key. A reader of that key waits until the record
 * is applied (rule Z4). Keys that hash to the same cell wait for each other.
 */
#include "common/hash.h"
#include "common/kv_assert.h"
#include "limit_internal.h"
#include "storage/kvstore.h"

/* Positions are multiples of 8 below 2^51, so a word has room for the generation that they belong to (rule G3). */
#define GENERATION_SHIFT 48

static _Atomic uint64_t *
word_of(Slice key)
{
	return &limit_shared->early[hash64(key.data, key.len, 0) % EARLY_BUCKETS];
}

static Slice
given_key(Slice key)
{
	size_t before = limit_key_before();

	return key.len > before ? slice_of(key.data + before, key.len - before) : slice_of(NULL, 0);
}

/*
 * Returns true for a put of a string without a condition or lease. A put whose deadline has already passed acts as a
 * deletion, so it does not count as plain.
 */
static bool
is_plain_put(const Op *op)
{
	return op->kind == OP_PUT && op->condition == COND_NONE && op->lease == 0 &&
		   (op->flags & OP_TYPED) == 0 && ((op->flags & OP_AT) == 0 || op->ttl_ms > kvstore_clock());
}

bool
size_limits_answer_early(Slice body)
{
	const SizeLimits *t = size_limits();
	Reader r = reader_of(body.data, body.len);
	Op op;

	while (reader_left(&r) > 0) {
		const SizeLimit *l;

		if (op_decode(&r, &op) != ST_OK)
			return false;
		l = size_limits_find(t, op.key.data[0], given_key(op.key));
		if (l == NULL || !l->no_sync || !is_plain_put(&op))
			return false;
	}
	return true;
}

static void
raise_word(_Atomic uint64_t *word, const RecordId *record)
{
	uint64_t new = (uint64_t) record->generation << GENERATION_SHIFT | record->end >> 3,
			 old = atomic_load(word);

	while (((old ^ new) >> GENERATION_SHIFT != 0 ? wal_generation() == record->generation : old < new) &&
		   !atomic_compare_exchange_weak(word, &old, new))
		continue;
}

void
size_limits_publish_early(Slice body, const RecordId *record)
{
	Reader r = reader_of(body.data, body.len);
	Op op;

	while (reader_left(&r) > 0 && op_decode(&r, &op) == ST_OK)
		raise_word(word_of(given_key(op.key)), record);
	raise_word(&limit_shared->newest_early, record);
}

static Lsn
end_of(const _Atomic uint64_t *word)
{
	uint64_t value = atomic_load(word);

	if (value >> GENERATION_SHIFT != (uint16_t) wal_generation())
		return 0;
	return (value & ((UINT64_C(1) << GENERATION_SHIFT) - 1)) << 3;
}

/* A failed handover closes the log and opens it again in a new generation, but cuts no records off. */
Lsn
size_limits_early_before_gate(void)
{
	return atomic_load(&limit_shared->newest_early) != 0 && wal_generation_open(wal_generation())
			   ? wal_gate_from()
			   : 0;
}

Lsn
size_limits_early_end(void)
{
	Lsn end = end_of(&limit_shared->newest_early);

	return end != 0 ? end : size_limits_early_before_gate();
}

Lsn
size_limits_early_end_of(Slice key)
{
	return size_limits_early_end() != 0 ? end_of(word_of(key)) : 0;
}

uint64_t
size_limits_no_sync_digest(void)
{
	const SizeLimits *t = size_limits();
	uint64_t digest = 0;

	for (const SizeLimit *l = t->limit; l < t->limit + t->n; l++)
		digest = hash64(l->prefix, l->len, digest + 2 * (uint64_t) l->space + l->no_sync);
	return digest | 2;
}

Status
size_limits_await_early(Lsn end, int timeout_ms)
{
	RecordId record = { .end = end, .generation = wal_generation(), .term = wal_term() };

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	/* A position above the end of the log was cut off, which means that this node has lost its lead. */
	if (end <= kvstore_applied() || end > wal_reserved() ||
		kvstore_await(&record, ACK_QUORUM, kvstore_deadline(timeout_ms)) == ST_OK)
		return ST_OK;
	if (wal_generation() != record.generation)
		return status_fail(ST_NOT_LEADER, "this node no longer leads");
	return status_fail(ST_TIMEOUT,
					   "the request waits for an earlier SET in a cache, which no majority has yet");
}
