/*
 * body_index.c - finds and replaces the elements of an inline hash, set or sorted set (types/body_index.h). Pure.
 */
#include "types/body_index.h"

#include "common/hash.h"
#include "common/integer.h"

/* Below this many elements, a linear search is as quick. */
#define ELEMENTS_MIN 32
/* Making the index costs about as much as this many linear searches. */
#define SEARCHES_MIN 4

static uint32_t *
offsets_of(const Collection *c)
{
	return (uint32_t *) (void *) c->index.offsets.data;
}

static uint8_t
tag_of(Slice member)
{
	return (uint8_t) hash64(member.data, member.len, 0);
}

/* Reads one element, and returns its member. */
static Slice
read_member(CollectionType type, Reader *r)
{
	Slice member;

	if (type == TYPE_ZSET)
		(void) read_u64(r);
	member = read_bytes(r, read_varint(r));
	if (type == TYPE_HASH)
		(void) read_bytes(r, read_varint(r));
	return member;
}

static bool
grow_to(Buf *b, size_t bytes)
{
	if (bytes > b->len && buf_reserve(b, bytes - b->len) != ST_OK)
		return false;
	b->len = max_u64(b->len, bytes);
	return true;
}

static bool
has_room(Collection *c, uint64_t elements)
{
	return grow_to(&c->index.offsets, (elements + 1) * sizeof(uint32_t)) &&
		   grow_to(&c->index.tags, elements + 1);
}

static bool
make_index(Collection *c)
{
	Reader r = reader_of(c->body.data, c->body.len);

	if (c->count > c->body.len || c->body.len > UINT32_MAX / 2 || !has_room(c, c->count))
		return false;
	for (uint64_t i = 0; i < c->count && reader_ok(&r); i++) {
		offsets_of(c)[i] = (uint32_t) (c->body.len - reader_left(&r));
		c->index.tags.data[i] = tag_of(read_member(c->type, &r));
	}
	offsets_of(c)[c->count] = (uint32_t) c->body.len;
	return reader_ok(&r) && reader_left(&r) == 0;
}

bool
body_is_indexed(Collection *c)
{
	KV_DEBUG_ASSERT(collection_is_inline(c));
	if (!c->index.is_made && c->count >= ELEMENTS_MIN && c->index.searches++ == SEARCHES_MIN)
		c->index.is_made = make_index(c);
	return c->index.is_made;
}

size_t
body_offset(const Collection *c, uint64_t position)
{
	KV_DEBUG_ASSERT(c->index.is_made && position <= c->count);
	return offsets_of(c)[position];
}

uint64_t
body_position_of(const Collection *c, Slice member)
{
	const uint8_t *tags = c->index.tags.data, *end = tags + c->count;
	uint8_t tag = tag_of(member);

	for (const uint8_t *t = tags; (t = memchr(t, tag, (size_t) (end - t))) != nullptr; t++) {
		size_t at = body_offset(c, (uint64_t) (t - tags));
		Reader r = reader_of(c->body.data + at, c->body.len - at);

		if (slice_eq(read_member(c->type, &r), member))
			return (uint64_t) (t - tags);
	}
	return c->count;
}

/* Gives a span `elements` elements in `bytes` bytes, and moves all that follows. REQUIRES the room for that. */
static void
resize_span(Collection *c, BodySpan span, uint64_t elements, size_t bytes)
{
	uint64_t next = span.first + span.n, rest = c->count - next;

	KV_DEBUG_ASSERT(next <= c->count && span.from <= span.to && span.to <= c->body.len);
	if (span.to < c->body.len)
		memmove(c->body.data + span.from + bytes, c->body.data + span.to, c->body.len - span.to);
	c->body.len = c->body.len - (span.to - span.from) + bytes;
	c->count = c->count - span.n + elements;
	if (c->index.is_made) {
		uint32_t *moved = offsets_of(c) + span.first + elements;
		uint32_t shift = (uint32_t) bytes - (uint32_t) (span.to - span.from);

		memmove(c->index.tags.data + span.first + elements, c->index.tags.data + next, rest);
		memmove(moved, offsets_of(c) + next, (rest + 1) * sizeof *moved);
		for (uint64_t i = 0; i <= rest; i++)
			moved[i] += shift;
	}
}

void
body_remove(Collection *c, BodySpan span)
{
	resize_span(c, span, 0, 0);
}

Status
body_make_room(Collection *c, BodySpan span, Slice member, size_t bytes)
{
	KV_TRY(buf_reserve(&c->body, bytes));
	if (c->index.is_made && !has_room(c, c->count + 1))
		return ST_OUT_OF_MEMORY;
	resize_span(c, span, 1, bytes);
	if (c->index.is_made) {
		offsets_of(c)[span.first] = (uint32_t) span.from;
		c->index.tags.data[span.first] = tag_of(member);
	}
	return ST_OK;
}
