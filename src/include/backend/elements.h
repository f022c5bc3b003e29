/*
 * elements.h - collections for the protocols that have no commands for them: a summary, and pages of items.
 *
 * A *collection* is one of Redis' hashes, lists, sets, sorted sets or streams. It has no single value that HTTP or the
 * binary protocol could return, and it may be too large for one answer. So their clients get its type and size, and
 * read its elements (*items*) page by page.
 */
#ifndef BACKEND_ELEMENTS_H
#define BACKEND_ELEMENTS_H

#include "backend/ops.h"
#include "common/item.h"
#include "types/collection.h"

/* What clients are told in place of a collection's value. The type of a string is TYPE_NONE. */
typedef struct Summary {
	CollectionType type;
	uint64_t count;
} Summary;

/* CORRUPT. */
static inline KV_CHECK Status
entry_summary(const Entry *e, Summary *out)
{
	Head head = { 0 };

	*out = (Summary){ TYPE_NONE, 0 };
	if (e->typed)
		KV_TRY(head_decode(e->value, &head));
	*out = (Summary){ head.type, head.count };
	return ST_OK;
}

/* For fields of four bytes: their highest value stands for any higher one. */
static inline uint32_t
summary_count32(const Summary *s)
{
	return s->count < UINT32_MAX ? (uint32_t) s->count : UINT32_MAX;
}

typedef struct ElementsPage {
	/* What is asked. */
	Slice key;        /* the client's */
	uint8_t space;    /* its keyspace; 0: KEYSPACE_USER */
	uint64_t from;    /* the number of the first item */
	uint64_t version; /* that the key must have, 0: any. Afterwards it is the key's */
	uint32_t limit;   /* 0: none */
	size_t bytes;     /* so many may be added to `out`, or one item of any size */
	Buf *out;
	Status (*put)(Buf *out, const Item *item);
	/* What comes of it. */
	Summary summary;
	uint64_t expire_ms;
	bool has_deadlines; /* of fields */
	uint32_t items;
	uint64_t next; /* `from` of the next page; 0: there is none */
} ElementsPage;

/*
 * Append a page of items. It leaves a read open, which needs op_read_again(). Fails as op_begin_read() and op_get() do.
 * WRONG_TYPE: the key is a string. SNAPSHOT_GONE: it has another version, because another shard has it now.
 */
KV_CHECK Status op_elements(Client *c, const ReadOptions *o, ElementsPage *page);

#endif
