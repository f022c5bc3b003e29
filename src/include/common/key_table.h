/*
 * key_table.h - a table of keys in memory, in the order in which they came, found by hash.
 *
 * A transaction, for example, looks up what it has noted about a key, and walks over all keys at its commit. So the
 * entries form an array, with a hash index beside it. A removal changes their order.
 *
 * An entry is a struct of the caller's whose first member is `Slice key`. Begin with zeros and the size of an entry;
 * free with key_table_free().
 */
#ifndef COMMON_KEY_TABLE_H
#define COMMON_KEY_TABLE_H

#include "common/arena.h"
#include "common/bytes.h"
#include "common/kv_assert.h"

typedef struct KeyTable {
	size_t entry_size;
	/* The number of entries. */
	size_t n;
	/* The array of the entries. */
	Buf entries;
	/* The hash index, whose size is a power of two. It is empty while the table has few entries. */
	ARRAY_OF(struct KeyBucket) buckets;
	/* The copies of the keys are allocated here. */
	Arena memory;
	/* The bytes of `memory` that the present keys take, and those that removed keys still take. */
	size_t key_bytes, removed_bytes;
} KeyTable;

/*
 * Returns the entry of a key, and adds it if there is none. A new entry has a copy of the key, and zeros otherwise. The
 * pointer is valid until an entry is added or removed. Returns NULL, with status_detail(), if there is no memory.
 */
KV_CHECK void *key_table_entry(KeyTable *t, Slice key);
/* Returns the entry of a key, or NULL if the table has none. */
void *key_table_find(const KeyTable *t, Slice key);
/* Removes an entry, and moves the last entry into its position. The bytes of all keys may move. */
void key_table_remove(KeyTable *t, void *entry);
/* Returns entry number i, or the end of the entries if i is t->n. REQUIRES i <= t->n. */
static inline void *
key_table_at(const KeyTable *t, size_t i)
{
	KV_DEBUG_ASSERT(i <= t->n);
	return t->entries.data + i * t->entry_size;
}
/* Returns roughly how many bytes of memory the table uses. */
static inline size_t
key_table_bytes(const KeyTable *t)
{
	return t->entries.len + t->buckets.buf.len + t->key_bytes;
}
/* Frees the table's memory. The table is then empty, and may be used again. */
void key_table_free(KeyTable *t);

#endif
