/*
 * cmd_collection.c - ELEMENTS (doc/dev/protocol-collections.md).
 *
 * This command of the binary protocol reads a hash, list, set, sorted set or stream, which may be too large for one
 * answer. So it returns a page. The next request names the snapshot, the version and the position, so that all pages
 * show the same state. backend/elements.h reads the page, and this file has its wire format.
 */
#include "backend/elements.h"
#include "kv_client.h"

static Status
decode_elements(const Request *r, ReadOptions *o, ElementsPage *page)
{
	Reader reader = reader_of(r->payload, r->header.length);
	uint32_t bytes;

	KV_TRY(decode_read_prefix(r, o, &page->space));
	(void) reader_take(&reader, PROTO_READ_PREFIX);
	o->snapshot = read_u64(&reader);
	page->version = read_u64(&reader);
	page->from = read_u64(&reader);
	page->limit = read_u32(&reader);
	bytes = read_u32(&reader);
	if (!reader_ok(&reader) || o->freshness == READ_LOCAL_TOLD)
		return status_fail(ST_BAD_REQUEST,
						   "ELEMENTS has a read prefix with freshness 0 or 1, a "
						   "snapshot, a version, a position, a limit, a page size, and a key");
	page->key = slice_of(reader.p, reader_left(&reader));
	page->bytes = bytes == 0 ? PROTO_PAGE_DEFAULT : bytes < PROTO_PAGE_MAX ? bytes : PROTO_PAGE_MAX;
	return ST_OK;
}

/* Encodes an item without its deadline, for a client that has not asked for attributes. */
static Status
encode_without_deadline(Buf *out, const Item *item)
{
	Item plain = *item;

	if (item_is_field(item))
		plain.kind = ITEM_FIELD;
	return item_encode(out, &plain);
}

static Status
put_page(Client *c, const Request *r)
{
	uint8_t head[PROTO_ELEMENTS_HEAD] = { 0 };
	ElementsPage page = { .out = &c->out };
	ReadOptions o = { 0 };
	size_t at = c->out.len;

	KV_TRY(decode_elements(r, &o, &page));
	page.put = attributes_size(r) != 0 ? item_encode : encode_without_deadline;
	KV_TRY(buf_append(&c->out, head, sizeof head));
	KV_TRY(op_elements(c, &o, &page));
	if (c->out.len - at > KV_FRAME_MAX)
		return status_fail(ST_VALUE_TOO_LARGE, "element %llu does not fit into a frame",
						   (unsigned long long) page.from);
	put_u64(head, op_snapshot(c));
	put_u64(head + 8, page.version);
	put_u64(head + 16, op_ttl_left(c, page.expire_ms));
	put_u64(head + 24, page.summary.count);
	put_u64(head + 32, page.next);
	put_u32(head + 40, page.items);
	head[44] = (uint8_t) page.summary.type;
	head[45] = page.has_deadlines && attributes_size(r) != 0;
	memcpy(c->out.data + at, head, sizeof head);
	return ST_OK;
}

Status
cmd_elements(Client *c, const Request *r)
{
	size_t at;

	KV_TRY(answer_begin(c, &at));
	return answer_done(c, r, at, put_page(c, r));
}
