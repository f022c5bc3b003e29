/*
 * watch_page.c - reads the pages that answer WATCH (doc/dev/protocol-watch.md). Pure functions.
 *
 * A server sends the changes of watched keys in *pages*. A *change* is one write, with *items* for its keys, and a
 * *piece* tells how far a part of the watched range has come. All lengths are checked when a page arrives, so that a
 * short page is refused before any of it is delivered.
 */
#include "common/kv_assert.h"
#include "kv_raw.h"
#include "watch.h"

typedef struct Item {
	uint8_t kind, reason, flags, type;
	uint32_t count;
	uint64_t version, deadline_ms, lease;
	kv_bytes key, value;
} Item;

static kv_bytes
take_bytes(Reader *r, size_t len)
{
	Slice s = read_bytes(r, len);

	return (kv_bytes){ s.data, s.len };
}

static Item
take_item(Reader *r)
{
	Item item;
	uint32_t key_len, value_len;

	item.kind = read_u8(r);
	item.reason = read_u8(r);
	item.flags = read_u8(r);
	item.type = read_u8(r);
	key_len = read_u32(r);
	value_len = read_u32(r);
	item.count = read_u32(r);
	item.version = read_u64(r);
	item.deadline_ms = read_u64(r);
	item.lease = 0;
	if ((item.flags & PROTO_ITEM_HAS_ATTRIBUTES) != 0) {
		(void) read_bytes(r, PROTO_WATCH_ATTRIBUTES - sizeof item.lease);
		item.lease = read_u64(r);
	}
	item.key = take_bytes(r, key_len);
	item.value = take_bytes(r, value_len);
	return item;
}

PageChange
page_take_change(Page *p)
{
	Reader *r = &p->changes;
	PageChange change;
	uint32_t items;

	KV_DEBUG_ASSERT(p->changes_left > 0);
	p->changes_left--;
	change.revision = read_u64(r);
	change.time_ms = read_u64(r);
	items = read_u32(r);
	(void) read_u32(r);
	change.items = slice_of(r->p, reader_left(r));
	for (uint32_t i = 0; i < items && reader_ok(r); i++)
		(void) take_item(r);
	change.items.len -= reader_left(r);
	return change;
}

PagePiece
page_take_piece(Reader *r)
{
	PagePiece piece;
	uint8_t start_len, end_len;

	piece.version = read_u64(r);
	piece.move = read_u64(r);
	piece.shard = read_u16(r);
	piece.state = read_u8(r);
	start_len = read_u8(r);
	end_len = read_u8(r);
	(void) read_bytes(r, 3);
	piece.start = read_bytes(r, start_len);
	piece.end = read_bytes(r, end_len);
	return piece;
}

static Status
malformed(void)
{
	return status_fail(ST_PROTOCOL, "the server sent a malformed page of a watch");
}

Status
page_parse(Slice payload, Page *out)
{
	Reader r = reader_of(payload.data, payload.len);
	Page rest;

	out->cursor = read_u64(&r);
	out->time_ms = read_u64(&r);
	(void) read_u32(&r);
	out->flags = read_u8(&r);
	(void) read_bytes(&r, 3);
	out->changes_left = read_u32(&r);
	out->piece_count = read_u32(&r);
	out->changes = r;
	rest = *out;
	while (rest.changes_left > 0 && reader_ok(&rest.changes))
		(void) page_take_change(&rest);
	r = rest.changes;
	out->pieces = slice_of(r.p, reader_left(&r));
	for (uint32_t i = 0; i < out->piece_count && reader_ok(&r); i++) {
		PagePiece piece = page_take_piece(&r);

		if (piece.start.len > WATCH_SORT_KEY_MAX || piece.end.len > WATCH_SORT_KEY_MAX ||
			(piece.end.len > 0 && slice_cmp(piece.start, piece.end) >= 0))
			return malformed();
	}
	return reader_ok(&r) ? ST_OK : malformed();
}

static kv_event
event_of(const Item *item)
{
	kv_event e = { .kind = item->kind, .key = item->key, .version = item->version };

	if (item->kind == PROTO_ITEM_RANGE)
		e.end = item->value;
	else
		e.value = item->value;
	e.lease_ended = item->kind == PROTO_ITEM_DELETE && item->reason == 1;
	e.type = item->type;
	e.count = item->count;
	e.expires_ms = item->deadline_ms;
	return e;
}

/* `memory` gets the events, and after them the pointers to them. */
Status
page_decode_events(Slice items, Buf *memory, kv_change *out)
{
	Reader r = reader_of(items.data, items.len);
	const kv_event **pointers;
	size_t count = 0;

	buf_clear(memory);
	for (; reader_left(&r) > 0 && reader_ok(&r); count++) {
		Item item = take_item(&r);
		kv_event e = event_of(&item);

		if ((item.flags & PROTO_ITEM_HAS_PREVIOUS) != 0) {
			Item previous = take_item(&r);

			if (previous.kind != PROTO_ITEM_PREVIOUS)
				return malformed();
			e.previous_version = previous.version;
			e.previous_value = previous.value;
			e.previous_type = previous.type;
			e.previous_count = previous.count;
		}
		KV_TRY(buf_append(memory, &(kv_raw_event){ e, item.flags >> PROTO_ITEM_DATABASE_SHIFT, item.lease },
						  sizeof(kv_raw_event)));
	}
	if (!reader_ok(&r))
		return malformed();
	KV_TRY(buf_reserve(memory, (count + 1) * sizeof(const kv_event *)));
	pointers = (const kv_event **) (void *) (memory->data + memory->len);
	for (size_t i = 0; i < count; i++)
		pointers[i] = &((const kv_raw_event *) (const void *) memory->data)[i].event;
	out->count = count;
	out->events = pointers;
	return ST_OK;
}
