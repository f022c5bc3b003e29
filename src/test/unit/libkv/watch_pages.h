/*
 * watch_pages.h - builds pages of WATCH as doc/dev/protocol-watch.md describes them, for tests and the fuzzer.
 */
#ifndef WATCH_PAGES_H
#define WATCH_PAGES_H

#include <stdlib.h>

#include "common/proto.h"

/* Returns where the `len` new zeros begin. */
static inline uint8_t *
made_grow(Buf *b, size_t len)
{
	if (buf_reserve(b, len + 1) != ST_OK)
		abort();
	b->len += len;
	return memset(b->data + b->len - len, 0, len);
}

static inline void
made_text(Buf *b, const char *text)
{
	Slice s = slice_str(text);

	memcpy(made_grow(b, s.len), s.data, s.len);
}

/* Begins a new page in `b`. */
static inline void
made_page(Buf *b, uint64_t cursor, uint8_t flags)
{
	buf_clear(b);
	put_u64(made_grow(b, PROTO_WATCH_PAGE), cursor);
	b->data[20] = flags;
}

static inline void
made_change(Buf *b, uint64_t revision, uint32_t items)
{
	uint8_t *p = made_grow(b, PROTO_WATCH_CHANGE);

	put_u64(p, revision);
	put_u32(p + 16, items);
	put_u32(b->data + 24, get_u32(b->data + 24) + 1);
}

static inline void
made_item(Buf *b, uint8_t kind, uint8_t flags, uint64_t version, const char *key, const char *value)
{
	uint8_t *p = made_grow(b, PROTO_WATCH_ITEM);

	p[0] = kind;
	p[2] = flags;
	put_u32(p + 4, (uint32_t) strlen(key));
	put_u32(p + 8, (uint32_t) strlen(value));
	put_u64(p + 16, version);
	if ((flags & PROTO_ITEM_HAS_ATTRIBUTES) != 0)
		(void) made_grow(b, PROTO_WATCH_ATTRIBUTES);
	made_text(b, key);
	made_text(b, value);
}

/* A change that is one put. */
static inline void
made_put(Buf *b, uint64_t revision, const char *key)
{
	made_change(b, revision, 1);
	made_item(b, PROTO_ITEM_PUT, 0, revision, key, "v");
}

typedef struct MadePiece {
	const char *start, *end;
	uint64_t version;
	uint8_t state;
	uint16_t shard;
	uint64_t move;
} MadePiece;

static inline void
made_piece(Buf *b, MadePiece piece)
{
	uint8_t *p = made_grow(b, PROTO_WATCH_PIECE);

	put_u64(p, piece.version);
	put_u64(p + 8, piece.move);
	put_u16(p + 16, piece.shard);
	p[18] = piece.state;
	p[19] = (uint8_t) strlen(piece.start);
	p[20] = (uint8_t) strlen(piece.end);
	made_text(b, piece.start);
	made_text(b, piece.end);
	put_u32(b->data + 28, get_u32(b->data + 28) + 1);
	b->data[20] |= PROTO_PAGE_PIECES;
}

#endif
