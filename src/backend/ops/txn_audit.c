/*
 * txn_audit.c - tells whether a long transaction gets anywhere (backend/txn_growth.h). Runs in a backend.
 *
 * A script gets more time while it uses further keys and parts (txn_growth.c). But a loop that only turns a list round
 * makes and removes parts for ever. Such a loop may still end, so it keeps its time, but other writers must not wait
 * for it. So this file counts what really is progress: the stored keys and parts that the transaction has used, the new
 * ones that it would leave behind, and the keys that it has looked for in vain.
 */
#include "backend/txn_growth.h"

#include "backend/work.h"
#include "common/hash.h"
#include "common/integer.h"
#include "txn_parts.h"
#include "types/collection.h"

/*
 * Of the keys and parts used since the last audit, one in REAL_PART_OF_FIRST of the first FIRST_USED has to be real
 * progress, and one in REAL_PART of all.
 */
#define FIRST_USED 1000
#define REAL_PART_OF_FIRST 8
#define REAL_PART 64
/* Only a lookup tells whether an entry that was written unread existed. One in this many is looked up as a sample. */
#define SAMPLED_PART 16

typedef struct Tally {
	/*
	 * Counts the keys that the transaction has read and found, and the stored keys and parts that it has deleted. Where
	 * only a lookup can tell, a sample is counted.
	 */
	size_t stored;
	/* Counts the written parts that the transaction would leave behind, and such keys unless they count in `stored`. */
	size_t left;
	/* Counts the keys that the transaction has only found absent, as a search for orphans does. */
	size_t absent;
	Buf key;
} Tally;

/* The sample depends on the number alone, so that two audits look up the same entries. */
static Status
sample_stored(Txn *t, Slice key, size_t number, Tally *tally)
{
	Status st;
	Entry e;

	if (hash64(&number, sizeof number, 0) % SAMPLED_PART != 0)
		return ST_OK;
	KV_TRY(work_go_on(t->client, WORK_LOOK_UP));
	st = txn_read_unchecked(t, key, &e);
	tally->stored += st == ST_OK ? SAMPLED_PART : 0;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
tally_key(Txn *t, size_t number, Tally *tally)
{
	const TxnKey *k = txn_key_at(t, number);

	if (k->need != NEED_NOTHING && k->seen != 0)
		tally->stored++;
	else if (k->write != WRITE_NOTHING && k->write != WRITE_DELETE)
		tally->left++;
	else if (k->need == NEED_NOTHING)
		return sample_stored(t, k->key, number, tally);
	else if (!k->was_put)
		tally->absent++;
	return ST_OK;
}

/*
 * Sets *named if the transaction writes a head that refers to this generation. If not, the collection was deleted or
 * replaced, and its parts are never written.
 */
static Status
is_named_by_its_head(const Txn *t, const TxnGeneration *g, Buf *scratch, bool *named)
{
	const TxnKey *k;
	Head head;

	KV_TRY(part_head_key(g->prefix, scratch));
	k = key_table_find(&t->keys, slice_buf(scratch));
	*named = k != NULL && k->write == WRITE_PUT && k->typed &&
			 head_decode(slice_of(k->value, k->len), &head) == ST_OK && head.generation == g->number;
	return ST_OK;
}

static Status
tally_generation(Txn *t, size_t number, Tally *tally)
{
	const TxnGeneration *g = txn_generation_at(t, number);
	bool counts = slice_eq(g->base, g->prefix);
	TxnPart p;

	if (!counts)
		KV_TRY(is_named_by_its_head(t, g, &tally->key, &counts));
	for (PartCursor cursor = { 0 }; counts && txn_next_part(g, &cursor, &p); number++) {
		if (!p.deleted) {
			tally->left++;
		} else if (g->base.len > 0 && !p.was_put) {
			tally->stored++;
		} else if (g->base.len > 0) {
			KV_TRY(buf_set(&tally->key, g->base));
			KV_TRY(buf_append_slice(&tally->key, p.key));
			KV_TRY(sample_stored(t, slice_buf(&tally->key), number, tally));
		}
	}
	return ST_OK;
}

static Status
tally_all(Txn *t, Tally *tally)
{
	for (size_t i = 0; i < t->keys.n; i++)
		KV_TRY(tally_key(t, i, tally));
	for (size_t i = 0; i < t->generations.n; i++)
		KV_TRY(tally_generation(t, i, tally));
	return ST_OK;
}

/*
 * Returns the progress since the last audit. A script may build something large, and then use it up. So a fall of
 * `real` counts as well, until there is a new rise.
 */
static size_t
gain_since(TxnAudit *last, size_t real)
{
	if (real >= last->real) {
		last->has_risen_again |= last->has_fallen;
		return real - last->real;
	}
	last->has_fallen = true;
	return last->has_risen_again ? 0 : last->real - real;
}

Status
txn_audit_progress(Txn *t, bool *is_real)
{
	TxnAudit *last = &t->large.audit;
	size_t used = t->keys.n + t->large.parts, further = used - last->used, real;
	Tally tally = { .stored = 0 };
	Status st = tally_all(t, &tally);

	buf_free(&tally.key);
	KV_TRY(st);
	real = tally.stored + tally.left + tally.absent;
	*is_real = gain_since(last, real) >=
			   max_u64(min_u64(further, FIRST_USED) / REAL_PART_OF_FIRST, further / REAL_PART);
	last->real = real;
	last->used = used;
	if (!*is_real)
		growth_stand_aside(t);
	return ST_OK;
}
