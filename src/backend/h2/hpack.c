/*
 * hpack.c - decodes and encodes header blocks (backend/hpack.h).
 *
 * HPACK (RFC 7541) is the header compression of HTTP/2, which etcd's gRPC clients use. A field is a literal, or an
 * index into a fixed table or a table of recent fields. A client may use every form, so the decoder is complete. The
 * encoder writes only literals, and so needs no state.
 */
#include "backend/hpack.h"

#include "common/coding.h"
#include "common/kv_assert.h"
#include "huffman.h"

typedef struct Field {
	Slice name, value;
} Field;

/* HPACK's static table, from RFC 7541, appendix A. Indexes begin at 1. */
/* clang-format off */
#define TEXT(s) { (const uint8_t *) (s), sizeof(s) - 1 }
#define F(name, value) { TEXT(name), TEXT(value) }
static const Field static_table[] = {
	F(":authority", ""), F(":method", "GET"), F(":method", "POST"), F(":path", "/"),
	F(":path", "/index.html"), F(":scheme", "http"), F(":scheme", "https"), F(":status", "200"),
	F(":status", "204"), F(":status", "206"), F(":status", "304"), F(":status", "400"), F(":status", "404"),
	F(":status", "500"), F("accept-charset", ""), F("accept-encoding", "gzip, deflate"),
	F("accept-language", ""), F("accept-ranges", ""), F("accept", ""), F("access-control-allow-origin", ""),
	F("age", ""), F("allow", ""), F("authorization", ""), F("cache-control", ""),
	F("content-disposition", ""), F("content-encoding", ""), F("content-language", ""),
	F("content-length", ""), F("content-location", ""), F("content-range", ""), F("content-type", ""),
	F("cookie", ""), F("date", ""), F("etag", ""), F("expect", ""), F("expires", ""), F("from", ""),
	F("host", ""), F("if-match", ""), F("if-modified-since", ""), F("if-none-match", ""), F("if-range", ""),
	F("if-unmodified-since", ""), F("last-modified", ""), F("link", ""), F("location", ""),
	F("max-forwards", ""), F("proxy-authenticate", ""), F("proxy-authorization", ""), F("range", ""),
	F("referer", ""), F("refresh", ""), F("retry-after", ""), F("server", ""), F("set-cookie", ""),
	F("strict-transport-security", ""), F("transfer-encoding", ""), F("user-agent", ""), F("vary", ""),
	F("via", ""), F("www-authenticate", ""),
};
/* clang-format on */
#define STATIC_ENTRIES (sizeof static_table / sizeof *static_table)

/* The bits in the first byte of a field that tell its form. HUFFMAN is in the first byte of a string. */
enum { INDEXED = 0x80, ADDS_ENTRY = 0x40, NEW_LIMIT = 0x20, HUFFMAN = 0x80 };

void
hpack_init(Hpack *h)
{
	h->oldest = h->count = h->size = h->end = 0;
	h->limit = HPACK_TABLE_SIZE;
	h->scratch = (Buf){ 0 };
}

void
hpack_free(Hpack *h)
{
	buf_free(&h->scratch);
}

/* ---- the dynamic table */

static HpackEntry *
entry_at(Hpack *h, uint32_t age_order)
{
	return &h->entry[(h->oldest + age_order) % HPACK_ENTRIES_MAX];
}

static void
evict_down_to(Hpack *h, size_t size)
{
	while (h->size > size) {
		const HpackEntry *e = entry_at(h, 0);

		h->size -= (uint32_t) e->name_len + e->value_len + HPACK_ENTRY_OVERHEAD;
		h->oldest++;
		h->count--;
	}
}

static void
move_to_front(Hpack *h)
{
	uint16_t first = (uint16_t) (h->count > 0 ? entry_at(h, 0)->at : h->end);

	memmove(h->bytes, h->bytes + first, h->end - first);
	h->end -= first;
	for (uint32_t i = 0; i < h->count; i++)
		entry_at(h, i)->at -= first;
}

/* Only an assertion uses this function. */
__attribute__((unused)) static bool
is_in_table(const Hpack *h, Slice s)
{
	return s.len > 0 && (uintptr_t) s.data - (uintptr_t) h->bytes < sizeof h->bytes;
}

/*
 * Add a field to the dynamic table. One that is too large only empties it. REQUIRES that `f` does not point into the
 * table.
 */
static void
add_entry(Hpack *h, Field f)
{
	size_t len = f.name.len + f.value.len, size = len + HPACK_ENTRY_OVERHEAD;

	KV_DEBUG_ASSERT(!is_in_table(h, f.name) && !is_in_table(h, f.value));
	evict_down_to(h, size <= h->limit ? h->limit - size : 0);
	if (size > h->limit)
		return;
	if (h->end + len > sizeof h->bytes)
		move_to_front(h);
	*entry_at(h, h->count++) =
		(HpackEntry){ (uint16_t) h->end, (uint16_t) f.name.len, (uint16_t) f.value.len };
	memcpy(h->bytes + h->end, f.name.data, f.name.len);
	memcpy(h->bytes + h->end + f.name.len, f.value.data, f.value.len);
	h->end += (uint32_t) len;
	h->size += (uint32_t) size;
}

static bool
look_up(Hpack *h, uint64_t index, Field *out)
{
	const HpackEntry *e;

	if (index == 0 || index > STATIC_ENTRIES + h->count)
		return false;
	if (index <= STATIC_ENTRIES) {
		*out = static_table[index - 1];
		return true;
	}
	e = entry_at(h, h->count - (uint32_t) (index - STATIC_ENTRIES));
	out->name = slice_of(h->bytes + e->at, e->name_len);
	out->value = slice_of(h->bytes + e->at + e->name_len, e->value_len);
	return true;
}

/* ---- decoding */

/* Read an HPACK integer, which begins in the lowest `bits` of the byte `first`, and may continue in further bytes. */
static uint64_t
read_number(Reader *r, uint8_t first, int bits)
{
	uint64_t most = (1U << bits) - 1;

	return (first & most) < most ? first & most : most + (read_varint(r) & (UINT64_MAX >> 1));
}

/*
 * Read a string, or return false if it is malformed. A Huffman string is decoded into h->scratch, in which
 * hpack_decode() has reserved room.
 */
static bool
read_string(Hpack *h, Reader *r, Slice *out)
{
	uint8_t first = read_u8(r), *room = h->scratch.data + h->scratch.len;
	uint64_t len = read_number(r, first, 7);

	if (!reader_ok(r) || len > reader_left(r))
		return false;
	*out = slice_of(reader_take(r, (size_t) len), (size_t) len);
	if ((first & HUFFMAN) == 0)
		return out->data != NULL;
	if (!huffman_decode(*out, room, &out->len))
		return false;
	out->data = room;
	h->scratch.len += out->len;
	return true;
}

static bool
read_literal(Hpack *h, Reader *r, uint8_t first, Field *f)
{
	bool adds = (first & ADDS_ENTRY) != 0;
	uint64_t index = read_number(r, first, adds ? 6 : 4);

	h->scratch.len = 0;
	if (index == 0 ? !read_string(h, r, &f->name) : !look_up(h, index, f))
		return false;
	/* Copy the name, because the new entry may evict the one that contains it. */
	if (adds && index > STATIC_ENTRIES) {
		f->name.data = memcpy(h->scratch.data, f->name.data, f->name.len);
		h->scratch.len = f->name.len;
	}
	if (!read_string(h, r, &f->value))
		return false;
	if (adds)
		add_entry(h, *f);
	return true;
}

static bool
read_limit(Hpack *h, Reader *r, uint8_t first)
{
	uint64_t limit = read_number(r, first, 5);

	if (!reader_ok(r) || limit > HPACK_TABLE_SIZE)
		return false;
	h->limit = (uint32_t) limit;
	evict_down_to(h, h->limit);
	return true;
}

Status
hpack_decode(Hpack *h, Slice block, HpackVisit visit, void *arg)
{
	Reader r = reader_of(block.data, block.len);
	bool ok = true, begun = false;

	h->scratch.len = 0;
	KV_TRY(buf_reserve(&h->scratch, HPACK_TABLE_SIZE + HUFFMAN_GROWTH * block.len));
	while (ok && reader_left(&r) > 0) {
		uint8_t first = read_u8(&r);
		Field f;

		if ((first & (INDEXED | ADDS_ENTRY | NEW_LIMIT)) == NEW_LIMIT) {
			ok = !begun && read_limit(h, &r, first);
			continue;
		}
		begun = true;
		ok = (first & INDEXED) != 0 ? look_up(h, read_number(&r, first, 7), &f)
									: read_literal(h, &r, first, &f);
		ok = ok && reader_ok(&r);
		if (ok)
			visit(arg, f.name, f.value);
	}
	return ok ? ST_OK : status_fail(ST_PROTOCOL, "a header block cannot be decoded");
}

/* ---- encoding */

static Status
put_string(Buf *block, Slice s)
{
	enum { SHORT_MAX = 127 };
	uint8_t head[1 + CODING_VARINT64_MAX] = { (uint8_t) (s.len < SHORT_MAX ? s.len : SHORT_MAX) };
	const uint8_t *end = s.len < SHORT_MAX ? head + 1 : put_varint(head + 1, s.len - SHORT_MAX);

	KV_TRY(buf_append(block, head, (size_t) (end - head)));
	return buf_append_slice(block, s);
}

Status
hpack_put(Buf *block, const char *name, Slice value)
{
	/* A zero byte begins a literal field with a name of its own, which is not added to the table. */
	KV_TRY(buf_append(block, "", 1));
	KV_TRY(put_string(block, slice_str(name)));
	return put_string(block, value);
}
