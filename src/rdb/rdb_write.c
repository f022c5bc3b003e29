/*
 * rdb_write.c - writes the payload of DUMP, and whole files. Pure.
 *
 * Data has to be able to return to Redis, so the output is RDB, the format of Redis' dumps. A *payload* is one value in
 * that format. A listpack is Redis' encoding of many elements in one string.
 *
 * The writer uses the plain encodings, which every Redis reads and converts. Only a stream needs listpacks. A
 * compressed file also has the encodings of rdb_compact.c.
 */
#include "common/kv_assert.h"
#include "rdb_internal.h"

#define NODE_ENTRIES 100
#define COMPRESSED_LEAST 21 /* Shorter strings are not compressed, as in Redis. */
#define COMPRESSED_GAIN 4
#define VERSION_SET_LISTPACKS 11
#define FIELD_DEADLINE_MAX ((UINT64_C(1) << 46) - 1) /* This is the latest deadline of a field in Redis. */
#define LISTPACK_COUNT_MAX 65535                     /* This count stands for any higher number, too. */

Status
rdb_put_length(Buf *out, uint64_t n)
{
	size_t more = n < 64 ? 0 : n < 16384 ? 1 : n <= UINT32_MAX ? 4 : 8;
	uint8_t bytes[9];

	bytes[0] = (uint8_t) (more == 0   ? n
						  : more == 1 ? RDB_LENGTH_14 | n >> 8
						  : more == 4 ? RDB_LENGTH_32
									  : RDB_LENGTH_64);
	put_big(bytes + 1, n, more);
	return buf_append(out, bytes, 1 + more);
}

static Status
put_fixed(Buf *out, uint64_t n)
{
	uint8_t bytes[8];

	put_u64(bytes, n);
	return buf_append(out, bytes, sizeof bytes);
}

Status
rdb_put_string(Buf *out, Slice s)
{
	uint8_t bytes[5];
	int64_t n;
	int width;

	if (!integer_parse(s, &n) || n < INT32_MIN || n > INT32_MAX) {
		KV_TRY(rdb_put_length(out, s.len));
		return buf_append_slice(out, s);
	}
	width = n >= INT8_MIN && n <= INT8_MAX ? 0 : n >= INT16_MIN && n <= INT16_MAX ? 1 : 2;
	bytes[0] = (uint8_t) (RDB_SPECIAL | width);
	put_u32(bytes + 1, (uint32_t) n);
	return buf_append(out, bytes, 1 + ((size_t) 1 << width));
}

static Status
put_byte(Buf *out, uint8_t byte)
{
	return buf_append(out, &byte, 1);
}

Status
rdb_write_string(RdbWriter *w, Slice s)
{
	if (!w->compresses || s.len < COMPRESSED_LEAST)
		return rdb_put_string(&w->out, s);
	KV_TRY(lzf_compress(s, &w->lzf_table, &w->lzf));
	if (w->lzf.len + COMPRESSED_GAIN > s.len)
		return rdb_put_string(&w->out, s);
	KV_TRY(put_byte(&w->out, RDB_SPECIAL | SPECIAL_COMPRESSED));
	KV_TRY(rdb_put_length(&w->out, w->lzf.len));
	KV_TRY(rdb_put_length(&w->out, s.len));
	return buf_append_slice(&w->out, slice_buf(&w->lzf));
}

Status
rdb_seal(Buf *out, uint16_t number)
{
	uint8_t version[2];

	put_u16(version, number);
	KV_TRY(buf_append(out, version, sizeof version));
	return put_fixed(out, rdb_crc64(0, slice_buf(out)));
}

Status
rdb_seal_payload(Buf *out)
{
	return rdb_seal(out, RDB_WRITTEN_VERSION);
}

static uint16_t
version_of(const RdbWriter *w)
{
	static const uint16_t versions[] = { [RDB_FOR_REDIS_7] = RDB_WRITTEN_VERSION,
										 [RDB_FOR_REDIS_5] = 9,
										 [RDB_FOR_REDIS_7_4] = 12,
										 [RDB_FOR_VALKEY_9] = RDB_VERSION_VALKEY };

	if (w->compresses && w->has_set_listpacks && w->format == RDB_FOR_REDIS_7)
		return VERSION_SET_LISTPACKS;
	return versions[w->format];
}

/* ---- the entries of a stream */

static Status
put_raw_id(Buf *out, StreamId id)
{
	uint8_t bytes[RDB_ID_SIZE];

	put_big(bytes, id.ms, 8);
	put_big(bytes + 8, id.seq, 8);
	return buf_append(out, bytes, sizeof bytes);
}

static Status
put_id(Buf *out, StreamId id)
{
	KV_TRY(rdb_put_length(out, id.ms));
	return rdb_put_length(out, id.seq);
}

static Status
node_string(RdbWriter *w, Slice s)
{
	w->node_elements++;
	if (!w->has_short_sizes && listpack_is_ambiguous(s))
		w->ambiguous_size = s.len;
	return (w->compresses ? listpack_put_shortest : listpack_put_string)(&w->node, s, w->has_short_sizes);
}

static Status
node_integer(RdbWriter *w, uint64_t n)
{
	char digits[INTEGER_TEXT_MAX];

	if (w->compresses)
		return node_string(w, rdb_integer_text((int64_t) n, digits));
	w->node_elements++;
	return listpack_put_integer(&w->node, (int64_t) n);
}

/* Begins a node of a stream. The node gets the fields of its first entry, as Redis expects. */
static Status
begin_node(RdbWriter *w, const Item *entry)
{
	static const uint8_t header[LISTPACK_HEADER];
	Reader strings = reader_of(entry->value.data, entry->value.len);
	uint64_t pairs = read_varint(&strings), left = w->count - w->written;

	w->node_id = entry->id;
	w->node_elements = 0;
	if (w->compresses)
		KV_TRY(buf_set(&w->node_entry, entry->value));
	KV_TRY(buf_set(&w->node, slice_of(header, sizeof header)));
	KV_TRY(node_integer(w, left < NODE_ENTRIES ? left : NODE_ENTRIES));
	KV_TRY(node_integer(w, 0)); /* No entry is deleted. */
	KV_TRY(node_integer(w, pairs));
	for (uint64_t i = 0; i < pairs && reader_ok(&strings); i++) {
		KV_TRY(node_string(w, item_take_string(&strings)));
		(void) item_take_string(&strings);
	}
	return node_integer(w, 0);
}

static Status
end_node(RdbWriter *w)
{
	KV_TRY(put_byte(&w->node, PACKED_END));
	put_u32(w->node.data, (uint32_t) w->node.len);
	put_u16(w->node.data + 4,
			(uint16_t) (w->node_elements < LISTPACK_COUNT_MAX ? w->node_elements : LISTPACK_COUNT_MAX));
	KV_TRY(rdb_put_length(&w->out, RDB_ID_SIZE));
	KV_TRY(put_raw_id(&w->out, w->node_id));
	KV_TRY(rdb_write_string(w, slice_buf(&w->node)));
	buf_clear(&w->node);
	return ST_OK;
}

static bool
has_fields_of_node(const RdbWriter *w, const Item *entry)
{
	Reader own = reader_of(entry->value.data, entry->value.len);
	Reader first = reader_of(w->node_entry.data, w->node_entry.len);
	uint64_t pairs = read_varint(&own);
	bool is_same = pairs == read_varint(&first);

	for (uint64_t i = 0; is_same && i < 2 * pairs && reader_ok(&own); i++)
		is_same = slice_eq(item_take_string(&own), item_take_string(&first)) || i % 2 == 1;
	return is_same;
}

static Status
write_entry(RdbWriter *w, const Item *entry)
{
	Reader strings = reader_of(entry->value.data, entry->value.len);
	uint64_t pairs = read_varint(&strings);
	bool omits_fields;

	if (w->written == 0)
		w->first_id = entry->id;
	if (w->written % NODE_ENTRIES == 0)
		KV_TRY(begin_node(w, entry));
	omits_fields = w->compresses && has_fields_of_node(w, entry);
	KV_TRY(node_integer(w, omits_fields ? RDB_ENTRY_SAME_FIELDS : 0));
	KV_TRY(node_integer(w, entry->id.ms - w->node_id.ms));
	KV_TRY(node_integer(w, entry->id.seq - w->node_id.seq));
	if (!omits_fields)
		KV_TRY(node_integer(w, pairs));
	for (uint64_t i = 0; i < 2 * pairs && reader_ok(&strings); i++) {
		Slice s = item_take_string(&strings);

		if (!omits_fields || i % 2 == 1)
			KV_TRY(node_string(w, s));
	}
	KV_TRY(node_integer(w, omits_fields ? 3 + pairs
										: 4 + 2 * pairs)); /* This counts the entry's elements so far. */
	w->written++;
	return w->written % NODE_ENTRIES == 0 || w->written == w->count ? end_node(w) : ST_OK;
}

/*
 * Writes a stream's counters, and room for its number of groups. That number is known last, so it gets the form that
 * fits any value.
 */
static Status
write_counters(RdbWriter *w, const Item *counters)
{
	static const uint8_t groups[9] = { RDB_LENGTH_64 };

	KV_TRY(rdb_put_length(&w->out, w->count));
	KV_TRY(put_id(&w->out, counters->id));
	if (w->format != RDB_FOR_REDIS_5) {
		KV_TRY(put_id(&w->out, w->first_id));
		KV_TRY(put_id(&w->out, counters->deleted_id));
		KV_TRY(rdb_put_length(&w->out, counters->count));
	}
	w->groups_at = w->out.len + 1;
	return buf_append(&w->out, groups, sizeof groups);
}

/* ---- the groups of a stream. Each list gathers until its length is known. */

static Status
put_list(Buf *out, uint64_t *n, Buf *list)
{
	KV_TRY(rdb_put_length(out, *n));
	KV_TRY(buf_append_slice(out, slice_buf(list)));
	*n = 0;
	buf_clear(list);
	return ST_OK;
}

static Status
end_consumer(RdbWriter *w)
{
	return w->group_consumers > 0 ? put_list(&w->consumers, &w->consumer_pending, &w->owned) : ST_OK;
}

static Status
end_group(RdbWriter *w)
{
	if (w->groups == 0)
		return ST_OK;
	put_big(w->out.data + w->groups_at, w->groups, 8);
	KV_TRY(end_consumer(w));
	KV_TRY(put_list(&w->out, &w->group_pending, &w->pending));
	return put_list(&w->out, &w->group_consumers, &w->consumers);
}

static Status
write_group(RdbWriter *w, const Item *group)
{
	KV_TRY(end_group(w));
	w->groups++;
	KV_TRY(rdb_put_string(&w->out, group->group));
	KV_TRY(put_id(&w->out, group->id));
	return w->format == RDB_FOR_REDIS_5 ? ST_OK : rdb_put_length(&w->out, group->count);
}

static Status
write_consumer(RdbWriter *w, const Item *consumer)
{
	KV_TRY(end_consumer(w));
	w->group_consumers++;
	KV_TRY(rdb_put_string(&w->consumers, consumer->member));
	return put_fixed(&w->consumers, consumer->time_ms);
}

static Status
write_pending(RdbWriter *w, const Item *pending)
{
	w->group_pending++;
	w->consumer_pending++;
	KV_TRY(put_raw_id(&w->owned, pending->id));
	KV_TRY(put_raw_id(&w->pending, pending->id));
	KV_TRY(put_fixed(&w->pending, pending->time_ms));
	return rdb_put_length(&w->pending, pending->count);
}

/* ---- any value */

/* Writes the beginning of a value. `key` is NULL for a DUMP payload. */
static Status
begin_value(RdbWriter *w, const Slice *key, CollectionType type, uint64_t count)
{
	static const uint8_t encodings[] = { [TYPE_NONE] = RDB_STRING, [TYPE_HASH] = RDB_HASH,
										 [TYPE_LIST] = RDB_LIST,   [TYPE_SET] = RDB_SET,
										 [TYPE_ZSET] = RDB_ZSET,   [TYPE_STREAM] = RDB_STREAM_2,
										 [TYPE_JSON] = RDB_MODULE };
	uint8_t encoding = encodings[type];

	w->type = type;
	w->count = count;
	w->written = w->groups = w->ambiguous_size = 0;
	w->first_id = (StreamId){ 0 };
	if (type == TYPE_STREAM && w->format == RDB_FOR_REDIS_5)
		encoding = RDB_STREAM_1;
	KV_DEBUG_ASSERT(!w->has_deadlines || w->format == RDB_FOR_REDIS_7_4 || w->format == RDB_FOR_VALKEY_9);
	if (w->has_deadlines)
		encoding = w->format == RDB_FOR_VALKEY_9 ? RDB_HASH_DEADLINES_VALKEY : RDB_HASH_DEADLINES;
	w->compact.encoding_at = w->out.len;
	KV_TRY(put_byte(&w->out, encoding));
	if (key != NULL)
		KV_TRY(rdb_write_string(w, *key));
	if (encoding == RDB_HASH_DEADLINES) /* The deadlines that follow count from this one, plus 1. */
		KV_TRY(put_fixed(&w->out, 1));
	if (type == TYPE_NONE || type == TYPE_JSON)
		return ST_OK;
	w->compact.value_at = w->out.len;
	KV_TRY(rdb_put_length(&w->out, type == TYPE_STREAM ? (count + NODE_ENTRIES - 1) / NODE_ENTRIES : count));
	return w->compresses ? compact_begin(w, type) : ST_OK;
}

Status
rdb_write_begin(RdbWriter *w, CollectionType type, uint64_t count)
{
	return begin_value(w, NULL, type, count);
}

static Status
write_field(RdbWriter *w, const Item *item)
{
	uint64_t deadline = item->time_ms < FIELD_DEADLINE_MAX ? item->time_ms : FIELD_DEADLINE_MAX;
	bool valkey = w->format == RDB_FOR_VALKEY_9;

	if (w->has_deadlines && !valkey)
		KV_TRY(rdb_put_length(&w->out, deadline));
	KV_TRY(rdb_write_string(w, item->member));
	KV_TRY(rdb_write_string(w, item->value));
	return w->has_deadlines && valkey ? put_fixed(&w->out, deadline != 0 ? deadline : UINT64_MAX) : ST_OK;
}

static Status
write_element(RdbWriter *w, const Item *item)
{
	uint64_t bits;

	if (w->type == TYPE_JSON)
		return rdb_write_document(w, item->member);
	KV_TRY(rdb_write_string(w, item->member));
	memcpy(&bits, &item->score, sizeof bits);
	return item->kind == ITEM_SCORED ? put_fixed(&w->out, bits) : ST_OK;
}

Status
rdb_write_item(void *writer, const Item *item)
{
	static Status (*const writers[ITEM_KINDS])(RdbWriter *w, const Item *item) = {
		[ITEM_MEMBER] = write_element, [ITEM_FIELD] = write_field,       [ITEM_TIMED_FIELD] = write_field,
		[ITEM_SCORED] = write_element, [ITEM_ENTRY] = write_entry,       [ITEM_COUNTERS] = write_counters,
		[ITEM_GROUP] = write_group,    [ITEM_CONSUMER] = write_consumer, [ITEM_PENDING] = write_pending
	};
	RdbWriter *w = writer;
	bool is_taken = false;

	if (w->compact.step != COMPACT_NONE)
		KV_TRY(compact_item(w, item, &is_taken));
	return is_taken ? ST_OK : writers[item->kind](w, item);
}

Status
rdb_write_end(RdbWriter *w)
{
	KV_TRY(end_group(w));
	return rdb_seal(&w->out, version_of(w));
}

/* ---- a file */

Status
rdb_write_header(RdbWriter *w, uint64_t made_s)
{
	char text[INTEGER_TEXT_MAX];

	KV_TRY(buf_printf(&w->out, w->format == RDB_FOR_VALKEY_9 ? "VALKEY%03u%c" : "REDIS%04u%c",
					  (unsigned) version_of(w), OPCODE_PROPERTY));
	KV_TRY(rdb_put_string(&w->out, slice_str("kvd-ver"))); /* kvd-redis-server knows its own dumps by this. */
	KV_TRY(rdb_put_string(&w->out, slice_str(KVD_VERSION)));
	KV_TRY(put_byte(&w->out, OPCODE_PROPERTY));
	KV_TRY(rdb_put_string(&w->out, slice_str("ctime")));
	return rdb_put_string(&w->out, slice_of(text, integer_format((int64_t) made_s, text)));
}

Status
rdb_write_note(RdbWriter *w, Slice text)
{
	KV_TRY(put_byte(&w->out, OPCODE_PROPERTY));
	KV_TRY(rdb_put_string(&w->out, slice_str("kvd-note")));
	return rdb_put_string(&w->out, text);
}

Status
rdb_write_library(RdbWriter *w, Slice text)
{
	KV_TRY(put_byte(&w->out, RDB_FUNCTION));
	return rdb_write_string(w, text);
}

Status
rdb_write_database(RdbWriter *w, int database)
{
	KV_TRY(put_byte(&w->out, OPCODE_DATABASE));
	return rdb_put_length(&w->out, (uint64_t) database);
}

Status
rdb_write_key(RdbWriter *w, Slice key, uint64_t expire_ms, CollectionType type, uint64_t count)
{
	if (expire_ms != 0) {
		KV_TRY(put_byte(&w->out, OPCODE_EXPIRE_MS));
		KV_TRY(put_fixed(&w->out, expire_ms));
	}
	return begin_value(w, &key, type, count);
}

Status
rdb_write_key_end(RdbWriter *w)
{
	KV_TRY(end_group(w));
	w->groups_at = 0;
	w->needs_items_again = false;
	return w->compact.step != COMPACT_NONE ? compact_end(w) : ST_OK;
}

Slice
rdb_take_output(RdbWriter *w)
{
	Slice bytes = slice_of(w->out.data, w->groups_at == 0 && w->compact.step < COMPACT_HELD ? w->out.len : 0);

	w->crc = rdb_crc64(w->crc, bytes);
	w->out.len -= bytes.len;
	return bytes;
}

Status
rdb_write_trailer(RdbWriter *w)
{
	KV_TRY(put_byte(&w->out, OPCODE_END));
	return put_fixed(&w->out, rdb_crc64(w->crc, slice_buf(&w->out)));
}

void
rdb_writer_free(RdbWriter *w)
{
	buf_free(&w->out);
	buf_free(&w->compact.block.bytes);
	buf_free(&w->compact.held.buf);
	buf_free(&w->lzf);
	buf_free(&w->lzf_table);
	buf_free(&w->node);
	buf_free(&w->node_entry);
	buf_free(&w->pending);
	buf_free(&w->consumers);
	buf_free(&w->owned);
}
