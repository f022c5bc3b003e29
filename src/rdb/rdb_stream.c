/*
 * rdb_stream.c - reads a stream with its groups. Pure.
 *
 * RESTORE and kvctl import get streams in RDB, the format of Redis' dumps. kvd stores them differently, so this file
 * passes each entry, group and consumer to a visitor (common/item.h). Redis keeps the entries in blocks, the *nodes*. A
 * listpack is its encoding of many elements in one string.
 *
 * A node is a listpack. It begins with the numbers of live and deleted entries and with the fields of its first entry.
 * Each entry has flags, its id as a difference from the node's, its fields unless they are the same, and its values.
 */
#include <stdlib.h>

#include "rdb_internal.h"

typedef struct StreamInput {
	RdbReader *reader;
	uint8_t encoding;
	ItemVisit visit;
	void *arg;
	uint64_t entries;
	StreamId last_entry;
} StreamInput;

typedef struct Pending {
	StreamId id; /* This must come first, for compare_pending(). */
	uint64_t delivered_ms, deliveries;
	bool owned;
} Pending;

static StreamId
id_of(const uint8_t bytes[RDB_ID_SIZE])
{
	return (StreamId){ get_big(bytes, 8), get_big(bytes + 8, 8) };
}

static Status
read_raw_id(RdbReader *r, StreamId *id)
{
	uint8_t bytes[RDB_ID_SIZE] = { 0 };

	KV_TRY(rdb_read_raw(r, bytes, sizeof bytes));
	*id = id_of(bytes);
	return ST_OK;
}

static Status
read_id(RdbReader *r, StreamId *id)
{
	KV_TRY(rdb_read_length(r, &id->ms));
	return rdb_read_length(r, &id->seq);
}

/* ---- entries */

typedef struct Node {
	Packed rest, fields;
	int64_t field_count;
	StreamId id;
} Node;

/* Appends the next element to `to`, or skips it if `to` is NULL. */
static Status
copy_string(Packed *from, Buf *to)
{
	PackedElement e;

	KV_TRY(packed_next(from, &e));
	return to != NULL ? item_put_string(to, e.text) : ST_OK;
}

/*
 * Reads the fields and values of a stream's entry. A deleted entry is not copied, because no limit would count its
 * bytes, and many entries may share one long field.
 */
static Status
read_pairs(RdbReader *r, Node *node, int64_t flags)
{
	bool same_fields = (flags & RDB_ENTRY_SAME_FIELDS) != 0;
	Buf *to = (flags & RDB_ENTRY_DELETED) == 0 ? &r->pairs : NULL;
	Packed fields = node->fields;
	int64_t n = node->field_count;

	if (!same_fields)
		KV_TRY(packed_next_integer(&node->rest, &n));
	if (n <= 0)
		return rdb_damaged("an entry of a stream");
	buf_clear(&r->pairs);
	KV_TRY(item_put_varint(&r->pairs, (uint64_t) n));
	for (; n > 0; n--) {
		KV_TRY(copy_string(same_fields ? &fields : &node->rest, to));
		KV_TRY(copy_string(&node->rest, to));
	}
	return ST_OK;
}

static Status
read_entry(StreamInput *s, Node *node)
{
	Item item = { .kind = ITEM_ENTRY };
	int64_t flags, ms, seq, elements;

	KV_TRY(packed_next_integer(&node->rest, &flags));
	KV_TRY(packed_next_integer(&node->rest, &ms));
	KV_TRY(packed_next_integer(&node->rest, &seq));
	KV_TRY(read_pairs(s->reader, node, flags));
	KV_TRY(packed_next_integer(&node->rest, &elements));
	if ((flags & RDB_ENTRY_DELETED) != 0)
		return ST_OK;
	item.id = (StreamId){ node->id.ms + (uint64_t) ms, node->id.seq + (uint64_t) seq };
	item.value = slice_buf(&s->reader->pairs);
	if (stream_id_cmp(item.id, s->last_entry) <= 0)
		return rdb_damaged("the order of a stream");
	s->last_entry = item.id;
	s->entries++;
	return s->visit(s->arg, &item);
}

static Status
read_node(StreamInput *s)
{
	RdbReader *r = s->reader;
	PackedElement skipped;
	Node node;

	KV_TRY(rdb_read_string(r, &r->block));
	if (r->block.len != RDB_ID_SIZE)
		return rdb_damaged("a node of a stream");
	node.id = id_of(r->block.data);
	KV_TRY(rdb_read_string(r, &r->block));
	KV_TRY(packed_open(&node.rest, PACKED_LISTPACK, slice_buf(&r->block)));
	KV_TRY(packed_next(&node.rest, &skipped));
	KV_TRY(packed_next(&node.rest, &skipped));
	KV_TRY(packed_next_integer(&node.rest, &node.field_count));
	node.fields = node.rest;
	for (int64_t left = node.field_count; left >= 0; left--) /* A zero follows the fields. */
		KV_TRY(packed_next(&node.rest, &skipped));
	while (packed_has_more(&node.rest))
		KV_TRY(read_entry(s, &node));
	return ST_OK;
}

static Status
read_counters(StreamInput *s)
{
	Item item = { .kind = ITEM_COUNTERS };

	KV_TRY(rdb_read_length(s->reader, &item.count));
	KV_TRY(read_id(s->reader, &item.id));
	if (item.count != s->entries || stream_id_cmp(item.id, s->last_entry) < 0)
		return rdb_damaged("the length or the last id of a stream");
	if (s->encoding >= RDB_STREAM_2) {
		KV_TRY(rdb_skip_lengths(s->reader, 2)); /* This is the stream's first id. */
		KV_TRY(read_id(s->reader, &item.deleted_id));
		KV_TRY(rdb_read_length(s->reader, &item.count));
	}
	return s->visit(s->arg, &item);
}

/* ---- groups. A group lists its pending entries, and then each consumer names those that it has. */

static int
compare_pending(const void *a, const void *b)
{
	return stream_id_cmp(*(const StreamId *) a, *(const StreamId *) b);
}

static Status
read_pending(RdbReader *r, size_t *count)
{
	uint64_t n;

	buf_clear(&r->pending.buf);
	KV_TRY(rdb_read_length(r, &n));
	for (*count = 0; *count < n; ++*count) {
		Pending p = { 0 };

		KV_TRY(read_raw_id(r, &p.id));
		KV_TRY(rdb_read_u64(r, &p.delivered_ms));
		KV_TRY(rdb_read_length(r, &p.deliveries));
		KV_TRY(buf_append(&r->pending.buf, &p, sizeof p));
	}
	if (*count > 0)
		qsort(r->pending.items, *count, sizeof(Pending), compare_pending);
	return ST_OK;
}

/*
 * Reads a consumer and its pending entries. *unowned is the number of the group's pending entries that have no consumer
 * yet.
 */
static Status
read_consumer(StreamInput *s, size_t *unowned)
{
	RdbReader *r = s->reader;
	Item item = { .kind = ITEM_CONSUMER, .group = slice_buf(&r->first) };
	uint64_t n;

	KV_TRY(rdb_read_string(r, &r->second));
	item.member = slice_buf(&r->second);
	KV_TRY(rdb_read_u64(r, &item.time_ms));
	if (s->encoding >= RDB_STREAM_3)
		KV_TRY(rdb_read_u64(r, &n)); /* This is when the consumer was last active. */
	KV_TRY(s->visit(s->arg, &item));
	KV_TRY(rdb_read_length(r, &n));
	for (item.kind = ITEM_PENDING; n > 0; n--) {
		Pending *p = NULL;

		KV_TRY(read_raw_id(r, &item.id));
		if (*unowned > 0)
			p = bsearch(&item.id, r->pending.items, ARRAY_COUNT(r->pending), sizeof *p, compare_pending);
		if (p == NULL || p->owned)
			return rdb_damaged("a consumer of a stream");
		p->owned = true;
		--*unowned;
		item.time_ms = p->delivered_ms;
		item.count = p->deliveries;
		KV_TRY(s->visit(s->arg, &item));
	}
	return ST_OK;
}

static Status
read_group(StreamInput *s)
{
	RdbReader *r = s->reader;
	Item item = { .kind = ITEM_GROUP, .count = ITEM_UNKNOWN };
	size_t unowned;
	uint64_t n;

	KV_TRY(rdb_read_string(r, &r->first));
	item.group = slice_buf(&r->first);
	KV_TRY(read_id(r, &item.id));
	if (s->encoding >= RDB_STREAM_2)
		KV_TRY(rdb_read_length(r, &item.count));
	KV_TRY(s->visit(s->arg, &item));
	KV_TRY(read_pending(r, &unowned));
	KV_TRY(rdb_read_length(r, &n));
	for (; n > 0; n--)
		KV_TRY(read_consumer(s, &unowned));
	if (s->encoding >= RDB_STREAM_5)
		KV_TRY(rdb_read_length(r, &n));
	for (; n > 0 && unowned > 0; n--, unowned--) {
		r->lacks =
			"it is a stream with entries that XNACK has released, which kvd lacks (XCLAIM or XACK ends "
			"that state)";
		KV_TRY(read_raw_id(r, &item.id));
	}
	return unowned == 0 && n == 0 ? ST_OK : rdb_damaged("a group of a stream");
}

/* Skips what Redis 8.6 remembers so that a producer may repeat an XADD. kvd has no use for it. */
static Status
skip_producers(RdbReader *r)
{
	uint64_t producers, ids;

	KV_TRY(rdb_skip_lengths(r, 2)); /* These say for how long ids are kept, and how many. */
	KV_TRY(rdb_read_length(r, &producers));
	for (; producers > 0; producers--) {
		KV_TRY(rdb_read_string(r, &r->first));
		KV_TRY(rdb_read_length(r, &ids));
		for (; ids > 0; ids--) {
			KV_TRY(rdb_read_string(r, &r->first));
			KV_TRY(rdb_skip_lengths(r, 2));
		}
	}
	return rdb_skip_lengths(r, 2); /* These are statistics. */
}

Status
rdb_read_stream(RdbReader *r, uint8_t encoding, ItemVisit visit, void *arg)
{
	StreamInput s = { .reader = r, .encoding = encoding, .visit = visit, .arg = arg };
	uint64_t n;

	KV_TRY(rdb_read_length(r, &n));
	for (; n > 0; n--)
		KV_TRY(read_node(&s));
	KV_TRY(read_counters(&s));
	KV_TRY(rdb_read_length(r, &n));
	for (; n > 0; n--)
		KV_TRY(read_group(&s));
	return encoding >= RDB_STREAM_4 ? skip_producers(r) : ST_OK;
}
