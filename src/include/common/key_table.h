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

typedef struct KeyTable {
	size_t entry_size;
	size_t n;                        /* entries */
	Buf entries;                     /* theirs, one behind the other */
	Buf buckets;                     /* the index by hash, whose size is a power of two; or empty */
	Arena memory;                    /* of the keys */
	size_t key_bytes, removed_bytes; /* of `memory`: the keys that are there, and those that were removed */
} KeyTable;

/*
 * The entry of a key; a new one has a copy of the key and zeros. It lives until another is added. NULL: out of memory,
 * with status_detail().
 */
KV_CHECK void *key_table_entry(KeyTable *t, Slice key);
/* NULL: the key has no entry. */
void *key_table_find(const KeyTable *t, Slice key);
/* Starts to load the memory that a search for this key will read, so that the cache misses of several keys overlap. */
void key_table_prefetch(const KeyTable *t, Slice key);
/* The last entry takes this one's place. The bytes of all keys may move. */
void key_table_remove(KeyTable *t, void *entry);
/* The i-th, i < n. */
static inline void *
key_table_at(const KeyTable *t, size_t i)
{
	return t->entries.data + i * t->entry_size;
}
/* About so much memory it takes. */
static inline size_t
key_table_bytes(const KeyTable *t)
{
	return t->entries.len + t->buckets.len + t->key_bytes;
}
/* It is empty then, and may be used again. */
void key_table_free(KeyTable *t);

#endif
