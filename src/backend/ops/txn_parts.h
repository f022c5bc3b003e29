/*
 * txn_parts.h - the parts of collections that a transaction reads and writes, and how they reach the log.
 *
 * A collection is stored as a *head* under its key and further entries, its *parts*. Each write of a part is atomic
 * with a write of its head, and the transaction has read that head (rule K1). So the head shows every conflict, and
 * parts are neither checked nor watched. That is why they are kept apart from the transaction's ordinary keys. The keys
 * of parts contain a *generation*, a number that each new collection gets afresh. The *tail* is the writes that are
 * logged but not yet applied.
 */
#ifndef BACKEND_TXN_PARTS_H
#define BACKEND_TXN_PARTS_H

#include "storage/part_keys.h"
#include "txn_ranges.h"
#include "txn_view.h"
#include "types/parts.h"

typedef struct TxnPart {
	/* The part's kind and name. This field has to be the first, as common/key_table.h requires. */
	Slice key;
	uint8_t *value;
	uint32_t len, room;
	bool deleted;
	/* The transaction has put a value into this part, even if it has deleted the part again since. */
	bool was_put;
} TxnPart;

typedef struct PartSegment PartSegment;

/* The parts that a transaction has written for one collection, which is identified by its generation number. */
typedef struct TxnGeneration {
	/* The prefix of the parts' keys. This field has to be the first, as common/key_table.h requires. */
	Slice prefix;
	/* The prefix under which the store has the parts that are not in `parts`. It is empty if the store has none. */
	Slice base;
	uint64_t number;
	/* A TxnPart for each written part that is still in memory. */
	KeyTable parts;
	/* `table_bytes` is the memory that is freed with `parts`. `deleted_parts` counts the deletions in `parts`. */
	size_t table_bytes, deleted_parts;
	/* An array of PartSegment: further written parts, which have moved to temporary files (txn_spill.c). */
	ARRAY_OF(PartSegment) segments;
	/* ---- `head` and `goes` are set when the transaction commits */
	/* The index of the collection's key in Txn.keys. */
	size_t head;
	enum { GENERATION_DROPPED, GENERATION_DELETES, GENERATION_IN_RECORD, GENERATION_STAGED } goes;
	/* The value of Txn.group when the transaction first wrote or copied this generation. */
	uint8_t group;
} TxnGeneration;

static inline TxnGeneration *
txn_generation_at(const Txn *t, size_t i)
{
	return key_table_at(&t->generations, i);
}

/* ---- txn_spill.c */
typedef struct PartCursor {
	size_t segment, at;
} PartCursor;

/* Yields the next part that the transaction has written, and returns false after the last. The cursor begins zeroed. */
bool txn_next_part(const TxnGeneration *g, PartCursor *cursor, TxnPart *out);
/* Looks for a written part in the generation's temporary files only. Returns false if it is not there. */
bool spill_find_part(const TxnGeneration *g, Slice kind_and_name, TxnPart *out);
/*
 * Looks in the temporary files for a part that has just entered TxnGeneration.parts. If it is there, returns true and
 * its old state, and that copy is ignored from now on.
 */
bool spill_supersede_part(TxnGeneration *g, Slice kind_and_name, TxnPart *old);
/*
 * Moves the generation's parts to a temporary file if they are a large removal. Call it after a write. The keys and
 * values in TxnGeneration.parts may be invalid afterwards.
 */
void spill_if_large_removal(Txn *t, TxnGeneration *g);
void spill_free(TxnGeneration *g);

/* Returns true and the part if the transaction has written it. The value lives until the next write of a part. */
static inline bool
txn_find_part(const TxnGeneration *g, Slice kind_and_name, TxnPart *out)
{
	const TxnPart *p = key_table_find(&g->parts, kind_and_name);

	if (p != NULL)
		*out = *p;
	return p != NULL || (g->segments.buf.len > 0 && spill_find_part(g, kind_and_name, out));
}

/* ---- txn_parts.c: inside of a body. A failed write or read of the present breaks the transaction. */
/*
 * Reads a part as the transaction sees it. Returns NOT_FOUND if it is absent. is_new says that the store has no part
 * with this prefix. The value lives until the next call.
 */
KV_CHECK Status txn_part_get(Txn *t, Slice prefix, bool is_new, Slice kind_and_name, Slice *value);
/*
 * Does the transaction see this part as the snapshot has it? Its own writes and copies, and unapplied writes in the
 * log, take precedence over the snapshot.
 */
bool txn_part_is_as_stored(Txn *t, Slice prefix, bool is_new, PartKind kind, Slice name);
/* Buffers a write of a part, or its deletion if `value` is NULL. is_new says that no stored part has this prefix. */
KV_CHECK Status txn_part_write(Txn *t, Slice prefix, bool is_new, Slice kind_and_name, const Slice *value);
/* Buffers a write of a part of `g`, or its deletion if `value` is NULL. */
KV_CHECK Status txn_generation_write(Txn *t, TxnGeneration *g, Slice kind_and_name, const Slice *value);
/* Makes `to` a copy of the collection whose head is `from`: *head becomes the copy's head. */
KV_CHECK Status txn_parts_copy(Txn *t, const Entry *from, Slice to, Buf *head);
/* Overwrites the generation number in the encoded head of a collection with parts. */
void txn_head_rename(Slice head, uint64_t generation);
/* Returns a random generation number for a new collection. It is never 0. */
uint64_t txn_new_generation(void);
/* Returns this process's random number generator, which is seeded at the first call. */
Prng *txn_random(void);
void txn_parts_free(Txn *t);

/* ---- txn_stage.c: after the body, outside of a read */
/*
 * Decides which parts go into the transaction's record, besides `ops` other operations. Sets Txn.staged if others have
 * to be written ahead of it, and TxnLarge.is_chain if a chain of records is the better way. Sets *again if the body has
 * to run again.
 */
KV_CHECK Status txn_plan_parts(Txn *t, uint32_t ops, RangeRuns *runs, int timeout_ms, bool *again);
/*
 * Writes the parts that do not fit into the transaction's record in records of their own, and renews the range lock
 * meanwhile. Nothing has taken effect if it fails. Sets *again if the marker that protects the staged parts has
 * expired, so that the body has to run again.
 */
KV_CHECK Status txn_stage(Txn *t, RangeRuns *runs, int timeout_ms, bool *again);
/*
 * Visits the record's operations on parts. With Txn.staged, some of them have conditions. REQUIRES txn_plan_parts()
 * and, with Txn.staged, txn_stage().
 */
KV_CHECK Status txn_each_part(const Txn *t, TxnOpVisit visit, void *arg);
/* Visits the operations of txn_each_part() from position *next to the end of `group`. *next begins at 0. */
KV_CHECK Status txn_parts_until(const Txn *t, int group, size_t *next, TxnOpVisit visit, void *arg);

#endif
