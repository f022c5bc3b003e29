/*
 * item.c - the items of a collection as bytes. Pure.
 *
 * Hashes, lists, sets, sorted sets and streams travel between programs as a series of *items*, such as a field with
 * its value (common/item.h). One table lists the *parts* of each kind of item, so that the binary form here and the
 * JSON of item_text.c agree.
 */
#include "common/item.h"

#include <math.h>

const ItemColumn item_columns[ITEM_KINDS][ITEM_PARTS_MAX + 1] = {
	[ITEM_MEMBER] = { { PART_OF_MEMBER, "member" } },
	[ITEM_FIELD] = { { PART_OF_MEMBER, "field" }, { PART_OF_VALUE, "value" } },
	[ITEM_SCORED] = { { PART_OF_MEMBER, "member" }, { PART_OF_SCORE, "score" } },
	[ITEM_ENTRY] = { { PART_OF_ID, "id" }, { PART_OF_PAIRS, "fields" } },
	[ITEM_COUNTERS] = { { PART_OF_ID, "last_id" },
						{ PART_OF_DELETED_ID, "max_deleted_id" },
						{ PART_OF_COUNT, "entries_added" } },
	[ITEM_GROUP] = { { PART_OF_GROUP, "group" },
					 { PART_OF_ID, "last_id" },
					 { PART_OF_COUNT, "entries_read" } },
	[ITEM_CONSUMER] = { { PART_OF_GROUP, "group" },
						{ PART_OF_MEMBER, "consumer" },
						{ PART_OF_TIME, "seen_ms" } },
	[ITEM_PENDING] = { { PART_OF_GROUP, "group" },
					   { PART_OF_MEMBER, "consumer" },
					   { PART_OF_ID, "id" },
					   { PART_OF_TIME, "delivered_ms" },
					   { PART_OF_COUNT, "deliveries" } },
	[ITEM_TIMED_FIELD] = { { PART_OF_MEMBER, "field" },
						   { PART_OF_VALUE, "value" },
						   { PART_OF_TIME, "expires_ms" } },
};

Status
item_put_varint(Buf *out, uint64_t n)
{
	uint8_t bytes[CODING_VARINT64_MAX];

	return buf_append(out, bytes, (size_t) (put_varint(bytes, n) - bytes));
}

Status
item_put_string(Buf *out, Slice s)
{
	KV_TRY(item_put_varint(out, s.len));
	return buf_append_slice(out, s);
}

static Status
put_id(Buf *out, StreamId id)
{
	KV_TRY(item_put_varint(out, id.ms));
	return item_put_varint(out, id.seq);
}

static Status
put_score(Buf *out, double score)
{
	uint8_t bytes[8];
	uint64_t bits;

	memcpy(&bits, &score, sizeof bits);
	put_u64(bytes, bits);
	return buf_append(out, bytes, sizeof bytes);
}

static Status
put_part(Buf *out, const Item *item, ItemPart part)
{
	switch (part) {
	case PART_OF_MEMBER:
		return item_put_string(out, item->member);
	case PART_OF_GROUP:
		return item_put_string(out, item->group);
	case PART_OF_SCORE:
		return put_score(out, item->score);
	case PART_OF_ID:
		return put_id(out, item->id);
	case PART_OF_DELETED_ID:
		return put_id(out, item->deleted_id);
	case PART_OF_TIME:
		return item_put_varint(out, item->time_ms);
	case PART_OF_COUNT:
		return item_put_varint(out, item->count);
	default:
		return item_put_string(out, item->value);
	}
}

Status
item_encode(Buf *out, const Item *item)
{
	KV_TRY(item_put_varint(out, item->kind));
	for (const ItemColumn *c = item_columns[item->kind]; c->name != NULL; c++)
		KV_TRY(put_part(out, item, c->part));
	return ST_OK;
}

static StreamId
take_id(Reader *r)
{
	StreamId id;

	id.ms = read_varint(r);
	id.seq = read_varint(r);
	return id;
}

/*
 * Returns whether `pairs` is a valid encoding of a stream entry's fields and values. Each varint has to have its
 * shortest form, so that equal entries have equal bytes.
 */
static bool
pairs_are_valid(Slice pairs)
{
	size_t size;
	Reader r;
	uint64_t n;

	if (pairs.len == 0)
		return false;
	r = reader_of(pairs.data, pairs.len);
	n = read_varint(&r);
	if (n == 0 || n > pairs.len)
		return false;
	size = varint_len(n);
	for (uint64_t i = 0; i < 2 * n && reader_ok(&r); i++) {
		size_t len = item_take_string(&r).len;

		size += varint_len(len) + len;
	}
	return reader_ok(&r) && size == pairs.len;
}

static void
take_part(Reader *r, Item *item, ItemPart part)
{
	uint64_t bits;

	switch (part) {
	case PART_OF_MEMBER:
		item->member = item_take_string(r);
		break;
	case PART_OF_GROUP:
		item->group = item_take_string(r);
		break;
	case PART_OF_SCORE:
		bits = read_u64(r);
		memcpy(&item->score, &bits, sizeof bits);
		r->failed |= isnan(item->score) != 0;
		break;
	case PART_OF_ID:
		item->id = take_id(r);
		break;
	case PART_OF_DELETED_ID:
		item->deleted_id = take_id(r);
		break;
	case PART_OF_TIME:
		item->time_ms = read_varint(r);
		break;
	case PART_OF_COUNT:
		item->count = read_varint(r);
		break;
	default:
		item->value = item_take_string(r);
		r->failed |= part == PART_OF_PAIRS && !pairs_are_valid(item->value);
	}
}

Status
item_decode(Reader *r, Item *item)
{
	uint8_t kind = read_u8(r);

	if (kind < ITEM_MEMBER || kind >= ITEM_KINDS)
		return status_fail(ST_BAD_REQUEST, "no item of a collection has the kind %u", kind);
	*item = (Item){ .kind = (ItemKind) kind };
	for (const ItemColumn *c = item_columns[kind]; c->name != NULL; c++)
		take_part(r, item, c->part);
	return reader_ok(r) ? ST_OK : status_fail(ST_BAD_REQUEST, "an item of a collection is malformed");
}
