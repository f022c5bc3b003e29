/*
 * limit_sample.c - a uniform sample of the keys of a cache, in the reaper's memory.
 *
 * A *cache* is a key prefix with a size limit. A full one evicts its least used keys, but ranking all keys of a large
 * one would cost too much. So limit_evict.c takes its threshold from this sample. The reaper is the leader's background
 * process for clean-up.
 *
 * The hash of a key decides whether it is in the sample, so its name and its age do not. While eviction_memory allows
 * it, the sample has all keys. That spares reads of the store, whose old versions include many more evicted keys than a
 * small cache has live ones.
 */
#include "limit_internal.h"

/* A sample that lacks some of its cache's keys has about this many keys at most after it was tidied. */
#define THIN_KEYS ((size_t) 4096)
#define HALVINGS_MAX 40
/* A sample is drawn again when the cache has shrunk to 1/SHRUNK_PART of the keys that it was drawn from. */
#define SHRUNK_PART 8

static bool
belongs(const Sample *s, uint64_t hash)
{
	return hash <= UINT64_MAX >> s->halvings;
}

Status
sample_record(Sample *s, Slice key, const Entry *e)
{
	uint64_t hash = use_hash(key);
	SampledKey *k;

	s->keys.entry_size = sizeof *k;
	if (!belongs(s, hash))
		return ST_OK;
	if (e == NULL) {
		k = key_table_find(&s->keys, key);
		if (k != NULL)
			key_table_remove(&s->keys, k);
		return ST_OK;
	}
	k = key_table_entry(&s->keys, key);
	if (k == NULL)
		return ST_OUT_OF_MEMORY;
	*k = sampled_key_of(k->key, hash, e);
	return ST_OK;
}

/* A collection gives BUSY, because its size depends on its head, which the sample does not have. */
Status
sample_recall(const Sample *s, Slice key, uint64_t now_ms, Entry *out)
{
	const SampledKey *k;

	if (s->halvings > 0)
		return ST_BUSY;
	k = key_table_find(&s->keys, key);
	if (k == NULL || sampled_key_has_expired(k, now_ms))
		return ST_NOT_FOUND;
	*out = (Entry){ .key = key, .value.len = k->value_len, .version = k->version, .expire_ms = k->expire_ms };
	out->kind = ENTRY_PUT;
	return k->typed || k->leased ? ST_BUSY : ST_OK;
}

/*
 * Returns the memory that the sample takes. This counts capacities, because buffers double when they grow, and keep
 * their size when keys leave.
 */
size_t
sample_bytes(const Sample *s)
{
	return s->keys.entries.cap + s->keys.buckets.buf.cap + s->keys.key_bytes + s->keys.removed_bytes;
}

static void
drop_expired(Sample *s, uint64_t now_ms)
{
	for (size_t i = s->keys.n; i-- > 0;)
		if (sampled_key_has_expired(key_table_at(&s->keys, i), now_ms))
			key_table_remove(&s->keys, key_table_at(&s->keys, i));
	s->tidied = s->keys.n;
}

/* The kept keys are copied to a new table, so that the old table's memory is freed. */
Status
sample_thin(Sample *s, uint64_t cache_keys)
{
	KeyTable kept = { .entry_size = sizeof(SampledKey) };
	size_t expected = s->keys.n;

	do {
		s->halvings += s->halvings < HALVINGS_MAX;
		expected /= 2;
	} while (expected > THIN_KEYS);
	for (size_t i = 0; i < s->keys.n; i++) {
		SampledKey k = *(const SampledKey *) key_table_at(&s->keys, i), *copy;

		if (!belongs(s, k.hash))
			continue;
		copy = key_table_entry(&kept, k.key);
		if (copy == NULL) {
			key_table_free(&kept);
			return ST_OUT_OF_MEMORY;
		}
		k.key = copy->key;
		*copy = k;
	}
	key_table_free(&s->keys);
	s->keys = kept;
	s->tidied = kept.n;
	s->drawn_from = cache_keys;
	return ST_OK;
}

Status
sample_tidy(Sample *s, uint64_t cache_keys, uint64_t now_ms)
{
	if (s->keys.n < s->tidied + s->tidied / 2 + THIN_KEYS / 4)
		return ST_OK;
	drop_expired(s, now_ms);
	return s->halvings > 0 && s->keys.n > THIN_KEYS ? sample_thin(s, cache_keys) : ST_OK;
}

bool
sample_is_too_thin(const Sample *s, uint64_t cache_keys)
{
	return cache_keys < s->drawn_from / SHRUNK_PART;
}
