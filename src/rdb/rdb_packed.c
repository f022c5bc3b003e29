/*
 * rdb_packed.c - listpacks, ziplists, zipmaps and intsets: many elements in one string. Pure.
 *
 * Redis keeps small collections in these compact encodings, and its dumps contain them. One iterator, Packed, reads all
 * four and gives each element as text. This file also writes listpacks and ziplists.
 *
 * All are read from front to back only. So the sizes that lead backwards are skipped, and never trusted.
 */
#include "rdb_internal.h"

#define ZIPLIST_HEADER 10
#define INTSET_HEADER 8
#define ZIP_LONG 254 /* This byte says that a length of four bytes follows. */

/* The first byte of a listpack's element. */
#define LP_SHORT_STRING 0x80
#define LP_INT13 0xc0
#define LP_STRING12 0xe0
#define LP_STRING32 0xf0
#define LP_INT64 0xf4

static Status
damaged(const Packed *p)
{
	static const char *const names[] = { [PACKED_LISTPACK] = "a listpack",
										 [PACKED_ZIPLIST] = "a ziplist",
										 [PACKED_ZIPMAP] = "a zipmap",
										 [PACKED_INTSET] = "an intset" };

	return rdb_damaged(names[p->kind]);
}

Slice
rdb_integer_text(int64_t n, char digits[INTEGER_TEXT_MAX])
{
	return slice_of(digits, integer_format(n, digits));
}

static Status
open_intset(Packed *p, Slice bytes)
{
	if (bytes.len < INTSET_HEADER)
		return damaged(p);
	p->width = get_u32(bytes.data);
	p->rest = reader_of(bytes.data + INTSET_HEADER, bytes.len - INTSET_HEADER);
	if (p->width != 2 && p->width != 4 && p->width != 8)
		return damaged(p);
	return (uint64_t) p->width * get_u32(bytes.data + 4) == reader_left(&p->rest) ? ST_OK : damaged(p);
}

Status
packed_open(Packed *p, PackedKind kind, Slice bytes)
{
	size_t header = kind == PACKED_LISTPACK ? LISTPACK_HEADER : kind == PACKED_ZIPLIST ? ZIPLIST_HEADER : 1;

	*p = (Packed){ .kind = kind };
	if (kind == PACKED_INTSET)
		return open_intset(p, bytes);
	if (bytes.len <= header || bytes.data[bytes.len - 1] != PACKED_END ||
		(kind != PACKED_ZIPMAP && get_u32(bytes.data) != bytes.len))
		return damaged(p);
	p->rest = reader_of(bytes.data + header, bytes.len - header - 1);
	return ST_OK;
}

static Slice
take_integer(Reader *r, size_t bytes, PackedElement *e)
{
	return rdb_integer_text(rdb_signed(read_bytes(r, bytes)), e->digits);
}

/* Returns the number of bytes in which an element of a listpack stores its own size, at its end. */
static size_t
back_bytes(size_t size)
{
	return size <= 127 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5;
}

/*
 * Skips the size at the end of a listpack's element. For 16,383 and similar sizes, Redis 7 begins with a needless zero,
 * and newer servers do not.
 */
static void
skip_size(Reader *r, size_t size)
{
	size_t padding = reader_left(r) > 0 && r->p[0] == 0;

	(void) reader_take(r, padding + varint_len(size));
}

static Slice
next_of_listpack(Reader *r, PackedElement *e)
{
	static const size_t widths[] = { 0, 2, 3, 4, 8 };
	size_t before = reader_left(r);
	uint8_t first = read_u8(r);
	Slice text = { 0 };

	if (first < LP_SHORT_STRING) {
		text = rdb_integer_text(first, e->digits);
	} else if (first < LP_INT13) {
		text = read_bytes(r, first & 0x3f);
	} else if (first < LP_STRING12) {
		int n = (first & 0x1f) << 8 | read_u8(r);

		text = rdb_integer_text(n < 4096 ? n : n - 8192, e->digits);
	} else if (first < LP_STRING32) {
		text = read_bytes(r, (size_t) (first & 0x0f) << 8 | read_u8(r));
	} else if (first == LP_STRING32) {
		text = read_bytes(r, read_u32(r));
	} else if (first <= LP_INT64) {
		text = take_integer(r, widths[first - LP_STRING32], e);
	} else {
		r->failed = true;
	}
	skip_size(r, before - reader_left(r));
	return text;
}

static size_t
take_zip_length(Reader *r)
{
	uint8_t first = read_u8(r);

	r->failed |= first == PACKED_END;
	return first == ZIP_LONG ? read_u32(r) : first;
}

static Slice
next_of_ziplist(Reader *r, PackedElement *e)
{
	static const struct {
		uint8_t first, bytes;
	} integers[] = { { 0xc0, 2 }, { 0xd0, 4 }, { 0xe0, 8 }, { 0xf0, 3 }, { 0xfe, 1 } };
	uint8_t first;

	(void) take_zip_length(r); /* This is the length of the previous element. */
	first = read_u8(r);
	if (first < RDB_LENGTH_14)
		return read_bytes(r, first);
	if (first < RDB_LENGTH_32)
		return read_bytes(r, (size_t) (first & 0x3f) << 8 | read_u8(r));
	if (first < RDB_SPECIAL) {
		Slice len = read_bytes(r, 4);

		return read_bytes(r, (size_t) get_big(len.data, len.len));
	}
	for (size_t i = 0; i < sizeof integers / sizeof *integers; i++)
		if (first == integers[i].first)
			return take_integer(r, integers[i].bytes, e);
	r->failed |= first < 0xf1 || first == PACKED_END;
	return rdb_integer_text((first & 0x0f) - 1, e->digits);
}

/* Reads the next field or value of a zipmap. A value has unused bytes after it, and their number before it. */
static Slice
next_of_zipmap(Packed *p)
{
	size_t len = take_zip_length(&p->rest), unused = p->at_value ? read_u8(&p->rest) : 0;
	Slice text = read_bytes(&p->rest, len);

	(void) reader_take(&p->rest, unused);
	p->at_value = !p->at_value;
	return text;
}

Status
packed_next(Packed *p, PackedElement *e)
{
	if (p->kind == PACKED_LISTPACK)
		e->text = next_of_listpack(&p->rest, e);
	else if (p->kind == PACKED_ZIPLIST)
		e->text = next_of_ziplist(&p->rest, e);
	else
		e->text = p->kind == PACKED_ZIPMAP ? next_of_zipmap(p) : take_integer(&p->rest, p->width, e);
	return reader_ok(&p->rest) ? ST_OK : damaged(p);
}

Status
packed_next_integer(Packed *p, int64_t *n)
{
	PackedElement e;

	*n = 0;
	KV_TRY(packed_next(p, &e));
	return integer_parse(e.text, n) ? ST_OK : damaged(p);
}

/* ---- writing listpacks */

static Status
put_element(Buf *out, const uint8_t *head, size_t head_len, Slice s, bool has_short_size)
{
	size_t size = head_len + s.len, n = has_short_size ? varint_len(size) : back_bytes(size);
	uint8_t back[5];

	for (size_t i = 0; i < n; i++)
		back[i] = (uint8_t) ((size >> (7 * (n - 1 - i)) & 0x7f) | (i > 0 ? 0x80 : 0));
	KV_TRY(buf_append(out, head, head_len));
	KV_TRY(buf_append_slice(out, s));
	return buf_append(out, back, n);
}

Status
listpack_put_string(Buf *out, Slice s, bool has_short_size)
{
	uint8_t head[5] = { LP_STRING32 };

	if (s.len < 64) {
		head[0] = (uint8_t) (LP_SHORT_STRING | s.len);
		return put_element(out, head, 1, s, false);
	}
	put_u32(head + 1, (uint32_t) s.len);
	return put_element(out, head, sizeof head, s, has_short_size);
}

Status
listpack_put_integer(Buf *out, int64_t n)
{
	uint8_t head[9] = { LP_INT64 };

	if (n >= 0 && n < LP_SHORT_STRING) {
		head[0] = (uint8_t) n;
		return put_element(out, head, 1, slice_of(NULL, 0), false);
	}
	put_u64(head + 1, (uint64_t) n);
	return put_element(out, head, sizeof head, slice_of(NULL, 0), false);
}

static bool
fits_bits(int64_t n, size_t bits)
{
	return bits == 64 || (n >= -(INT64_C(1) << (bits - 1)) && n < INT64_C(1) << (bits - 1));
}

static size_t
bytes_for(int64_t n, size_t least)
{
	while (!fits_bits(n, 8 * least))
		least = least == 4 ? 8 : least + 1;
	return least;
}

Status
listpack_put_shortest(Buf *out, Slice s, bool has_short_size)
{
	uint8_t head[9];
	size_t width;
	int64_t n;

	if (!integer_parse(s, &n)) {
		if (s.len < 64 || s.len >= 4096)
			return listpack_put_string(out, s, has_short_size);
		put_big(head, LP_STRING12 << 8 | s.len, 2);
		return put_element(out, head, 2, s, false);
	}
	width = bytes_for(n, 2);
	if ((n >= 0 && n < LP_SHORT_STRING) || width == 8)
		return listpack_put_integer(out, n);
	if (fits_bits(n, 13)) {
		put_big(head, LP_INT13 << 8 | ((uint64_t) n & 0x1fff), 2);
		return put_element(out, head, 2, slice_of(NULL, 0), false);
	}
	head[0] = (uint8_t) (LP_STRING32 + width - 1);
	put_u64(head + 1, (uint64_t) n);
	return put_element(out, head, 1 + width, slice_of(NULL, 0), false);
}

/* ---- writing a whole listpack or ziplist */

static Status
ziplist_put(Buf *out, size_t size_before, Slice s)
{
	enum { ZERO = 0xf1, IMMEDIATE_MOST = 12 };
	static const uint8_t of_width[] = { [1] = 0xfe, [2] = 0xc0, [3] = 0xf0, [4] = 0xd0, [8] = 0xe0 };
	uint8_t head[9] = { (uint8_t) min_u64(size_before, ZIP_LONG) };
	size_t width;
	int64_t n;

	put_u32(head + 1, (uint32_t) size_before);
	KV_TRY(buf_append(out, head, size_before < ZIP_LONG ? 1 : 5));
	if (!integer_parse(s, &n)) {
		KV_TRY(rdb_put_length(out, s.len));
		return buf_append_slice(out, s);
	}
	width = n >= 0 && n <= IMMEDIATE_MOST ? 0 : bytes_for(n, 1);
	head[0] = width == 0 ? (uint8_t) (ZERO + n) : of_width[width];
	put_u64(head + 1, (uint64_t) n);
	return buf_append(out, head, 1 + width);
}

static size_t
header_of(const RdbBlock *b)
{
	return b->is_ziplist ? ZIPLIST_HEADER : LISTPACK_HEADER;
}

Status
packed_begin(RdbBlock *b, PackedKind kind)
{
	static const uint8_t header[ZIPLIST_HEADER];

	b->is_ziplist = kind == PACKED_ZIPLIST;
	b->count = 0;
	b->last_at = header_of(b);
	return buf_set(&b->bytes, slice_of(header, header_of(b)));
}

Status
packed_add(RdbBlock *b, Slice s)
{
	size_t size_before = b->bytes.len - b->last_at;

	b->last_at = b->bytes.len;
	b->count++;
	return b->is_ziplist ? ziplist_put(&b->bytes, size_before, s)
						 : listpack_put_shortest(&b->bytes, s, false);
}

Status
packed_end(RdbBlock *b)
{
	KV_TRY(buf_append(&b->bytes, (const uint8_t[]){ PACKED_END }, 1));
	put_u32(b->bytes.data, (uint32_t) b->bytes.len);
	if (b->is_ziplist)
		put_u32(b->bytes.data + 4, (uint32_t) b->last_at);
	put_u16(b->bytes.data + header_of(b) - 2, b->count);
	return ST_OK;
}
