/*
 * key_table.c - open addressing over a list of entries. Pure; a table belongs to one thread.
 *
 * Callers such as a transaction need to find what they have noted about a key, and also to walk over all their keys
 * (common/key_table.h). So the entries lie in one array, and a separate hash index of buckets has their numbers. A
 * table of a few entries is searched directly, and needs no index.
 */
#include "common/key_table.h"

#include "common/hash.h"

/* A table with up to this many entries is searched linearly, and has no hash index yet. */
#define WITHOUT_INDEX_MAX 8
#define BUCKETS_FIRST 32
/* The first allocation for entries is large enough that most tables never have to move them. */
#define ENTRY_BYTES_FIRST 1000
/* The memory of removed keys is given back once it is this much, and more than the other keys take. */
#define REMOVED_BYTES_MIN 65536

/* One bucket of the hash index. It stores the hash, so that a search rarely reads the entry of another key. */
typedef struct KeyBucket {
	uint32_t number; /* The index of the entry plus 1, or 0 if the bucket is free. */
	uint32_t hash;
} KeyBucket;

/* Returns the key of the entry with this index. Every entry begins with its key. */
static Slice
key_of(const KeyTable *t, uint32_t number)
{
	const Slice *key = key_table_at(t, number);

	return *key;
}

static uint32_t
hash_of(Slice key)
{
	return (uint32_t) hash64(key.data, key.len, 0);
}

static KeyBucket *
buckets_of(const KeyTable *t, size_t *mask)
{
	*mask = ARRAY_COUNT(t->buckets) - 1;
	return t->buckets.items;
}

/* Returns the bucket that has this key, or else the free bucket in which it belongs. */
static KeyBucket *
bucket_of(const KeyTable *t, Slice key, uint32_t hash)
{
	size_t mask;
	KeyBucket *buckets = buckets_of(t, &mask);
	size_t i = hash & mask;

	while (buckets[i].number != 0 &&
		   (buckets[i].hash != hash || !slice_eq(key_of(t, buckets[i].number - 1), key)))
		i = (i + 1) & mask;
	return &buckets[i];
}

/* Puts `p` into the first free bucket for its hash. Its key must not be in the index yet. */
static void
put_bucket(KeyTable *t, KeyBucket p)
{
	size_t mask;
	KeyBucket *buckets = buckets_of(t, &mask);
	size_t i = p.hash & mask;

	while (buckets[i].number != 0)
		i = (i + 1) & mask;
	buckets[i] = p;
}

static void *
find_without_index(const KeyTable *t, Slice key)
{
	for (uint32_t i = 0; i < t->n; i++)
		if (slice_eq(key_of(t, i), key))
			return key_table_at(t, i);
	return NULL;
}

/* Doubles the hash index if one more entry would fill more than half of its buckets. */
static Status
grow_buckets(KeyTable *t)
{
	size_t size = t->buckets.buf.len > 0 ? t->buckets.buf.len * 2 : BUCKETS_FIRST * sizeof(KeyBucket);

	if ((t->n + 1) * 2 * sizeof(KeyBucket) <= t->buckets.buf.len)
		return ST_OK;
	KV_TRY(buf_reserve(&t->buckets.buf, size - t->buckets.buf.len));
	t->buckets.buf.len = size;
	memset(t->buckets.buf.data, 0, size);
	for (uint32_t i = 0; i < t->n; i++)
		put_bucket(t, (KeyBucket){ i + 1, hash_of(key_of(t, i)) });
	return ST_OK;
}

static void *
add(KeyTable *t, Slice key, uint32_t *bucket)
{
	uint8_t *copy = arena_alloc(&t->memory, key.len);
	Slice *entry;

	if (copy == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "no memory for a key of %zu bytes", key.len);
		return NULL;
	}
	if ((t->n == 0 && buf_reserve(&t->entries, ENTRY_BYTES_FIRST) != ST_OK) ||
		buf_reserve(&t->entries, t->entry_size) != ST_OK)
		return NULL;
	if (key.len > 0)
		memcpy(copy, key.data, key.len);
	entry = key_table_at(t, t->n);
	memset(entry, 0, t->entry_size);
	*entry = slice_of(copy, key.len);
	t->entries.len += t->entry_size;
	t->key_bytes += key.len + 1;
	*bucket = (uint32_t) ++t->n;
	return entry;
}

void *
key_table_entry(KeyTable *t, Slice key)
{
	uint32_t hash;
	KeyBucket *bucket;

	if (t->buckets.buf.len == 0 && t->n < WITHOUT_INDEX_MAX) {
		void *entry = find_without_index(t, key);
		uint32_t no_bucket;

		return entry != NULL ? entry : add(t, key, &no_bucket);
	}
	if (grow_buckets(t) != ST_OK)
		return NULL;
	hash = hash_of(key);
	bucket = bucket_of(t, key, hash);
	bucket->hash = hash;
	return bucket->number != 0 ? key_table_at(t, bucket->number - 1) : add(t, key, &bucket->number);
}

void *
key_table_find(const KeyTable *t, Slice key)
{
	uint32_t number;

	if (t->buckets.buf.len == 0)
		return find_without_index(t, key);
	number = bucket_of(t, key, hash_of(key))->number;
	return number != 0 ? key_table_at(t, number - 1) : NULL;
}

/* Frees a bucket. The keys that follow it without a gap may have stepped over it, so they are inserted again. */
static void
free_bucket(KeyTable *t, KeyBucket *bucket)
{
	size_t mask;
	KeyBucket *buckets = buckets_of(t, &mask);

	bucket->number = 0;
	for (size_t i = (size_t) (bucket - buckets + 1) & mask; buckets[i].number != 0; i = (i + 1) & mask) {
		KeyBucket moved = buckets[i];

		buckets[i].number = 0;
		put_bucket(t, moved);
	}
}

/* Copies the keys into a new arena, to free the space of removed keys. If the allocation fails, the old arena stays. */
static void
pack_keys(KeyTable *t)
{
	Arena memory = { .block_size = t->memory.block_size };
	uint8_t *to = arena_alloc(&memory, t->key_bytes + 1);

	if (to == NULL)
		return;
	for (size_t i = 0; i < t->n; i++) {
		Slice *key = key_table_at(t, i);

		key->data = memcpy(to, key->data, key->len);
		to += key->len;
	}
	arena_free(&t->memory);
	t->memory = memory;
	t->removed_bytes = 0;
}

void
key_table_remove(KeyTable *t, void *entry)
{
	Slice key = *(Slice *) entry;
	void *last = key_table_at(t, t->n - 1);

	if (t->buckets.buf.len > 0) {
		KeyBucket *bucket = bucket_of(t, key, hash_of(key));
		uint32_t number = bucket->number;

		free_bucket(t, bucket);
		if (entry != last)
			bucket_of(t, *(Slice *) last, hash_of(*(Slice *) last))->number = number;
	}
	if (entry != last)
		memcpy(entry, last, t->entry_size);
	t->n--;
	t->entries.len -= t->entry_size;
	t->key_bytes -= key.len + 1;
	t->removed_bytes += key.len + 1;
	if (t->removed_bytes > REMOVED_BYTES_MIN && t->removed_bytes > t->key_bytes)
		pack_keys(t);
}

void
key_table_free(KeyTable *t)
{
	buf_free(&t->entries);
	buf_free(&t->buckets.buf);
	arena_free(&t->memory);
	t->n = t->key_bytes = t->removed_bytes = 0;
}
