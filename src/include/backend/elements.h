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

/* Gets the type and the number of elements of an entry. Returns CORRUPT if a collection's head cannot be decoded. */
static inline KV_CHECK Status
entry_summary(const Entry *e, Summary *out)
{
	Head head = { 0 };

	*out = (Summary) { TYPE_NONE, 0 };
	if (e->typed)
		KV_TRY(head_decode(e->value, &head));
	*out = (Summary) { head.type, head.count };
	return ST_OK;
}

/* Returns the count for a field of four bytes, in which UINT32_MAX also stands for any higher count. */
static inline uint32_t
summary_count32(const Summary *s)
{
	return s->count < UINT32_MAX ? (uint32_t) s->count : UINT32_MAX;
}

typedef struct ElementsPage {
	/* The caller sets the fields from `key` to `put`. */
	/* The key as the client gave it. */
	Slice key;
	/* The key's keyspace, or 0 for KEYSPACE_USER. */
	uint8_t space;
	/* Where the page begins: 0, or `next` of the page before it. */
	uint64_t from;
	/* The version that the key must have, or 0 for any. The call stores the key's version. */
	uint64_t version;
	/* The most items that the page may contain, or 0 for no limit. */
	uint32_t limit;
	/* The most bytes to add to `out`; a single item may be larger. */
	size_t bytes;
	Buf *out;
	Status (*put)(Buf *out, const Item *item);
	/* op_elements() sets the remaining fields. */
	Summary summary;
	uint64_t expire_ms;
	/* True if fields of the collection have deadlines. */
	bool has_deadlines;
	uint32_t items;
	/* The value of `from` for the next page, or 0 after the last page. */
	uint64_t next;
} ElementsPage;

/*
 * Appends a page of a collection's items. It leaves a read open, so call op_read_again() afterwards. Fails as
 * op_begin_read() and op_get() do. Returns WRONG_TYPE if the key is a string, and SNAPSHOT_GONE if the key has another
 * version because another shard has it now.
 */
KV_CHECK Status op_elements(Client *c, const ReadOptions *o, ElementsPage *page);

#endif
