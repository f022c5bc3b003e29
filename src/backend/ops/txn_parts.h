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
	Slice key; /* kind and name; comes first: common/key_table.h */
	uint8_t *value;
	uint32_t len, room;
	bool deleted;
	bool was_put; /* the transaction has given it a value, which it may have deleted since */
} TxnPart;

typedef struct PartSegment PartSegment;

/* One generation of one collection. */
typedef struct TxnGeneration {
	Slice prefix; /* of its parts; comes first: common/key_table.h */
	Slice base;   /* the prefix under which the store has what is not in `parts`; empty: it has nothing */
	uint64_t number;
	KeyTable parts; /* TxnPart[] */
	/* The memory that is freed with `parts`, and how many of those are deleted. */
	size_t table_bytes, deleted_parts;
	/* PartSegment[]: further written parts, which have moved to temporary files (txn_spill.c). */
	Buf segments;
	/* Set when the transaction ends */
	size_t head; /* the number of its key in Txn.keys */
	enum { GENERATION_DROPPED, GENERATION_DELETES, GENERATION_IN_RECORD, GENERATION_STAGED } goes;
	uint8_t group; /* Txn.group at its first write */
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

/* Gives each part that the transaction has written, and returns false after the last. The cursor begins with zeros. */
bool txn_next_part(const TxnGeneration *g, PartCursor *cursor, TxnPart *out);
/* Looks for a part in the segments alone. */
bool spill_find_part(const TxnGeneration *g, Slice kind_and_name, TxnPart *out);
/* The same for a part that has just entered the table. Its record in a segment is ignored from now on. */
bool spill_supersede_part(TxnGeneration *g, Slice kind_and_name, TxnPart *old);
/* After a write: may move the table to a segment, which ends the life of the keys and values in it. */
void spill_if_large_removal(Txn *t, TxnGeneration *g);
void spill_free(TxnGeneration *g);

/* Has the transaction written this part? The value lives until its next write of a part. */
static inline bool
txn_find_part(const TxnGeneration *g, Slice kind_and_name, TxnPart *out)
{
	const TxnPart *p = key_table_find(&g->parts, kind_and_name);

	if (p != NULL)
		*out = *p;
	return p != NULL || (g->segments.len > 0 && spill_find_part(g, kind_and_name, out));
}

/* ---- txn_parts.c: inside of a body. A failure breaks the transaction. */
/* NOT_FOUND. is_new: the store has no part with this prefix. The value lives until the next call. */
KV_CHECK Status txn_part_get(Txn *t, Slice prefix, bool is_new, Slice kind_and_name, Slice *value);
/* Does the transaction see this part as the snapshot has it? Its own writes and copies, and the tail, come first. */
bool txn_part_is_as_stored(Txn *t, Slice prefix, bool is_new, PartKind kind, Slice name);
/* value NULL: delete it. */
KV_CHECK Status txn_part_write(Txn *t, Slice prefix, bool is_new, Slice kind_and_name, const Slice *value);
/* The same for a generation that the transaction has. */
KV_CHECK Status txn_generation_write(Txn *t, TxnGeneration *g, Slice kind_and_name, const Slice *value);
/* Makes `to` a copy of the collection whose head is `from`: *head becomes the copy's head. */
KV_CHECK Status txn_parts_copy(Txn *t, const Entry *from, Slice to, Buf *head);
/* Gives a head with parts another generation, in place. */
void txn_head_rename(Slice head, uint64_t generation);
/* Not 0. */
uint64_t txn_new_generation(void);
/* This process's random numbers. */
Prng *txn_random(void);
void txn_parts_free(Txn *t);

/* ---- txn_stage.c: after the body, outside of a read */
/*
 * Decides which parts go into the transaction's record, besides `ops` other operations. Txn.staged says whether others
 * are left. *again: run the body again.
 */
KV_CHECK Status txn_plan_parts(Txn *t, uint32_t ops, RangeRuns *runs, int timeout_ms, bool *again);
/* Writes those others in records of their own, and keeps the turn meanwhile. Nothing has taken effect if it fails. */
KV_CHECK Status txn_stage(Txn *t, RangeRuns *runs, int timeout_ms, bool *again);
/* REQUIRES both. The operations on parts that the record has. Txn.staged: some have conditions. */
KV_CHECK Status txn_each_part(const Txn *t, TxnOpVisit visit, void *arg);
/* The same in pieces: from the position *next, which begins at 0, to the end of this group. */
KV_CHECK Status txn_parts_until(const Txn *t, int group, size_t *next, TxnOpVisit visit, void *arg);

#endif
