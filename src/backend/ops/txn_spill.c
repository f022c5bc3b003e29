/*
 * txn_spill.c - moves the pending changes of a collection to temporary files, so that a removal of any size needs only
 * a bounded amount of memory. Runs in a backend.
 *
 * A transaction keeps the parts that it has written in a hash table for each collection (txn_parts.h). When a removal
 * has made that table large, its entries move to a *segment*, and the table starts empty again. A segment is one mapped
 * file, with a Bloom filter, a hash index and the records. So later commands of the transaction still find each part.
 *
 * A part has at most one live entry among the table and the segments. When it is written again, its old record is
 * marked as superseded.
 */
#include "backend/node_memory.h"
#include "common/config.h"
#include "common/hash.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "port/fs_temporary.h"
#include "storage/chain.h"
#include "txn_parts.h"

/* Tables of parts are spilled when they together take command_memory / COMMAND_PART, or TABLES_BYTES_MAX if less. */
#define COMMAND_PART 8
#define TABLES_BYTES_MAX ((size_t) 32 << 20)
/* A table is spilled only if it alone takes 1 / TABLE_PART of the size at which spilling begins. */
#define TABLE_PART 8
/* A table is spilled only if 1 / DELETED_PART of its parts are deletions. Pure additions stay within command_memory. */
#define DELETED_PART 4
/* With 16 bits for each part, of which 6 are set in one word, about one absent part in 250 passes a filter. */
#define PARTS_PER_FILTER_WORD 4
#define FILTER_BITS 6

/* A record has the length of the value (u32), the length of the key (u8), the flags (u8), the key and the value. */
enum { AT_KEY_LENGTH = 4, AT_FLAGS, RECORD_HEADER };
enum { FLAG_DELETED = 1, FLAG_WAS_PUT = 2, FLAG_SUPERSEDED = 4 };
_Static_assert(1 + PART_NAME_MAX <= UINT8_MAX, "the length of a key takes one byte");

struct PartSegment {
	/* The mapping begins with the filter. */
	uint64_t *filter;
	size_t filter_words;
	/* Each bucket has the offset of a record plus 1, or 0 if it is free. Collisions take the next bucket. */
	uint32_t *buckets;
	size_t nbuckets;
	uint8_t *records;
	size_t record_bytes;
};

static PartSegment *
segments_of(const TxnGeneration *g, size_t *n)
{
	*n = ARRAY_COUNT(g->segments);
	return g->segments.items;
}

static size_t
mapped_bytes(const PartSegment *s)
{
	return (size_t) (s->records + s->record_bytes - (uint8_t *) s->filter);
}

static size_t
scale_hash(uint64_t hash, size_t n)
{
	return (size_t) ((hash >> 32) * n >> 32);
}

static uint64_t
filter_bits(uint64_t hash)
{
	uint64_t bits = 0, source = hash_mix(hash);

	for (int i = 0; i < FILTER_BITS; i++, source >>= 6)
		bits |= UINT64_C(1) << (source & 63);
	return bits;
}

/* Decodes a record of a segment into *out, and returns the record's size. */
static size_t
decode_record(uint8_t *record, TxnPart *out)
{
	size_t key_len = record[AT_KEY_LENGTH];

	*out = (TxnPart){ .key = slice_of(record + RECORD_HEADER, key_len),
					  .value = record + RECORD_HEADER + key_len,
					  .len = get_u32(record),
					  .deleted = (record[AT_FLAGS] & FLAG_DELETED) != 0,
					  .was_put = (record[AT_FLAGS] & FLAG_WAS_PUT) != 0 };
	return RECORD_HEADER + key_len + out->len;
}

static uint8_t *
search_segment(const PartSegment *s, Slice key, uint64_t hash, TxnPart *out)
{
	for (size_t i = scale_hash(hash, s->nbuckets); s->buckets[i] != 0; i = (i + 1) % s->nbuckets) {
		uint8_t *record = s->records + s->buckets[i] - 1;

		(void) decode_record(record, out);
		if (slice_eq(out->key, key))
			return (record[AT_FLAGS] & FLAG_SUPERSEDED) == 0 ? record : NULL;
	}
	return NULL;
}

static uint8_t *
find_live_record(const TxnGeneration *g, Slice key, TxnPart *out)
{
	uint64_t hash = hash64(key.data, key.len, 0), bits = filter_bits(hash);
	size_t n;
	const PartSegment *segments = segments_of(g, &n);

	while (n > 0) {
		const PartSegment *s = &segments[--n];
		uint8_t *record;

		if ((s->filter[scale_hash(hash, s->filter_words)] & bits) == bits &&
			(record = search_segment(s, key, hash, out)) != NULL)
			return record;
	}
	return NULL;
}

bool
spill_find_part(const TxnGeneration *g, Slice kind_and_name, TxnPart *out)
{
	return find_live_record(g, kind_and_name, out) != NULL;
}

bool
spill_supersede_part(TxnGeneration *g, Slice kind_and_name, TxnPart *old)
{
	uint8_t *record = find_live_record(g, kind_and_name, old);

	if (record != NULL)
		record[AT_FLAGS] |= FLAG_SUPERSEDED;
	return record != NULL;
}

bool
txn_next_part(const TxnGeneration *g, PartCursor *cursor, TxnPart *out)
{
	size_t n;
	const PartSegment *segments = segments_of(g, &n);

	for (; cursor->segment < n; cursor->segment++, cursor->at = 0) {
		if (cursor->at == 0)
			fs_expect_whole_read(segments[cursor->segment].filter, mapped_bytes(&segments[cursor->segment]));
		while (cursor->at < segments[cursor->segment].record_bytes) {
			uint8_t *record = segments[cursor->segment].records + cursor->at;

			cursor->at += decode_record(record, out);
			if ((record[AT_FLAGS] & FLAG_SUPERSEDED) == 0)
				return true;
		}
	}
	if (cursor->at == g->parts.n)
		return false;
	*out = *(const TxnPart *) key_table_at(&g->parts, cursor->at++);
	return true;
}

static void
add_record(PartSegment *s, const TxnPart *p)
{
	uint64_t hash = hash64(p->key.data, p->key.len, 0);
	uint8_t *record = s->records + s->record_bytes;
	size_t bucket = scale_hash(hash, s->nbuckets);

	while (s->buckets[bucket] != 0)
		bucket = (bucket + 1) % s->nbuckets;
	s->buckets[bucket] = (uint32_t) s->record_bytes + 1;
	s->filter[scale_hash(hash, s->filter_words)] |= filter_bits(hash);
	put_u32(record, p->len);
	record[AT_KEY_LENGTH] = (uint8_t) p->key.len;
	record[AT_FLAGS] = (uint8_t) ((p->deleted ? FLAG_DELETED : 0) | (p->was_put ? FLAG_WAS_PUT : 0));
	memcpy(record + RECORD_HEADER, p->key.data, p->key.len);
	if (p->len > 0)
		memcpy(record + RECORD_HEADER + p->key.len, p->value, p->len);
	s->record_bytes += RECORD_HEADER + p->key.len + p->len;
}

/* Writes the generation's table of parts to a new segment. Returns false if the table has to stay in memory. */
static bool
write_segment(Txn *t, TxnGeneration *g)
{
	PartSegment s = { .filter_words = g->parts.n / PARTS_PER_FILTER_WORD + 1, .nbuckets = 2 * g->parts.n };
	size_t bytes = 0, log_bytes;

	KV_ASSERT(s.nbuckets > 0);
	for (size_t i = 0; i < g->parts.n; i++) {
		const TxnPart *p = key_table_at(&g->parts, i);

		bytes += RECORD_HEADER + p->key.len + p->len;
	}
	log_bytes = bytes + g->parts.n * (OP_HEADER_SIZE + g->prefix.len);
	if (t->spilled_log_bytes + log_bytes > CHAIN_BYTES_MAX ||
		buf_reserve(&g->segments.buf, sizeof s) != ST_OK)
		return false;
	s.filter =
		node_memory_map_file(s.filter_words * sizeof *s.filter + s.nbuckets * sizeof *s.buckets + bytes);
	if (s.filter == NULL)
		return false;
	s.buckets = (uint32_t *) (s.filter + s.filter_words);
	s.records = (uint8_t *) (s.buckets + s.nbuckets);
	for (size_t i = 0; i < g->parts.n; i++)
		add_record(&s, key_table_at(&g->parts, i));
	fs_expect_random_access(s.filter, mapped_bytes(&s));
	memcpy(g->segments.buf.data + g->segments.buf.len, &s, sizeof s);
	g->segments.buf.len += sizeof s;
	t->spilled_log_bytes += log_bytes;
	return true;
}

void
spill_if_large_removal(Txn *t, TxnGeneration *g)
{
	size_t most = min_u64((uint64_t) config.command_memory / COMMAND_PART, TABLES_BYTES_MAX);

	if (t->parts_taken < most || g->table_bytes < most / TABLE_PART || t->cannot_spill ||
		g->deleted_parts < g->parts.n / DELETED_PART)
		return;
	t->cannot_spill = !write_segment(t, g);
	if (t->cannot_spill)
		return;
	key_table_free(&g->parts);
	t->parts_taken -= g->table_bytes;
	g->table_bytes = g->deleted_parts = 0;
}

void
spill_free(TxnGeneration *g)
{
	size_t n;
	const PartSegment *segments = segments_of(g, &n);

	while (n > 0)
		node_memory_unmap_file(segments[--n].filter);
	buf_free(&g->segments.buf);
}
