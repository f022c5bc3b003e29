/*
 * redis_size.c - what Redis needs at least for the elements of a collection (types/redis_size.h). Any process.
 *
 * A key prefix that evicts at a size limit can count this instead of the stored bytes. It is a lower bound, so a limit
 * that was chosen for Redis still holds as much data.
 *
 * Redis' smallest encodings are the listpack and the intset. Both store integers as numbers, and neither has an index.
 * A stream stores the names of its fields once for many entries, and its ids as differences. The limits up to which
 * Redis uses these encodings can be set, so the bound assumes them for collections of any size.
 *
 * A large collection is stored as many entries, its *parts*, and each is measured alone. A part does not say which type
 * it belongs to. Where its bytes fit two types, the smaller bound counts. Damaged bytes count as far as they can be
 * read.
 */
#include "types/redis_size.h"

#include "common/coding.h"
#include "common/integer.h"
#include "types/collection.h"
#include "types/json_value.h"
#include "types/stream.h"

#define SCORE_SIZE 8
#define SMALLEST_ELEMENT ((size_t) 2)
/* Besides its values, an entry of a stream has four elements: flags, two for the id, and a count. */
#define ENTRY_OVERHEAD (4 * SMALLEST_ELEMENT)
/*
 * A page counts 1 / PAGE_PART of its bytes. Pages are only an index, except that they hold a stream's pending entries.
 * That share is less than a byte or two for each score or deadline, which count nowhere else.
 */
#define PAGE_PART 48

static size_t
size_of_string(Slice s)
{
	int64_t n;

	if (!integer_parse(s, &n))
		return s.len + 1;
	if (n >= INT16_MIN && n <= INT16_MAX)
		return sizeof(int16_t);
	return n >= INT32_MIN && n <= INT32_MAX ? sizeof(int32_t) : sizeof(int64_t);
}

static Slice
read_string(Reader *r)
{
	uint64_t len = read_varint(r);

	return read_bytes(r, (size_t) min_u64(len, SIZE_MAX));
}

/* Returns the least size in Redis of a list's element or, if the bytes decode as one, of a stream's entry. */
static size_t
size_of_element(Slice element)
{
	Reader r = reader_of(element.data, element.len);
	size_t size = ENTRY_OVERHEAD;
	uint64_t pairs;

	(void) read_bytes(&r, STREAM_ID_SIZE);
	pairs = read_varint(&r);
	for (uint64_t i = 0; i < pairs && reader_ok(&r); i++) {
		(void) read_string(&r);
		size += size_of_string(read_string(&r));
	}
	return pairs > 0 && reader_ok(&r) && reader_left(&r) == 0 ? size : size_of_string(element);
}

/*
 * Returns the least size of a value in a part. One of 8 bytes may be a score, and an empty one a set's, so both are 0.
 */
static size_t
size_of_value(Slice value)
{
	return value.len == 0 || value.len == SCORE_SIZE ? 0 : size_of_string(value);
}

/*
 * Measures a large inline hash or sorted set as if it had parts. Older releases store it in parts, and it has to fit
 * the same quota.
 */
static size_t
size_of_large_body(const Head *h, Reader r)
{
	size_t size = 0;

	while (reader_ok(&r) && reader_left(&r) > 0) {
		(void) read_bytes(&r, h->type == TYPE_ZSET ? SCORE_SIZE : 0);
		size += size_of_string(read_string(&r));
		size += h->type == TYPE_HASH ? size_of_value(read_string(&r)) : 0;
	}
	return (size_t) min_u64(size, h->body.len);
}

/*
 * Redis stores the names of members once for all documents, and may pack a number into one byte. So only the strings
 * that are values count, and one byte for each comma.
 */
static size_t
size_of_document(Slice text)
{
	size_t size = 0;

	while (text.len > 0) {
		size_t n = text.data[0] == '"' ? json_first_value(text).len : 1;

		if (text.data[0] == ',' || (n > 2 && (n == text.len || text.data[n] != ':')))
			size += n > 2 ? n - 2 : 1;
		text = slice_after(text, n);
	}
	return size;
}

size_t
redis_size_of_head(Slice head)
{
	size_t size = 0;
	Reader r;
	Head h;

	if (head_decode(head, &h) != ST_OK || h.generation != 0)
		return 0;
	if (h.type == TYPE_JSON)
		return size_of_document(h.body);
	r = reader_of(h.body.data, h.body.len);
	if (h.body.len > type_limits.inline_bytes && (h.type == TYPE_HASH || h.type == TYPE_ZSET))
		return size_of_large_body(&h, r);
	/* Skip the counters of a stream. */
	if (h.type == TYPE_STREAM) {
		(void) read_bytes(&r, (size_t) 2 * STREAM_ID_SIZE);
		(void) read_varint(&r);
	}
	while (reader_ok(&r) && reader_left(&r) > 0) {
		if (h.type == TYPE_ZSET) {
			(void) read_bytes(&r, SCORE_SIZE);
			size += SMALLEST_ELEMENT;
		}
		size += h.type == TYPE_STREAM ? size_of_element(read_string(&r)) : size_of_string(read_string(&r));
	}
	return (size_t) min_u64(size, head.len);
}

/*
 * Returns the least size of a hash's field with its value, or of a member. A set's values are empty, and a sorted set's
 * are scores.
 */
static size_t
size_of_field(Slice name, Slice row)
{
	Reader r = reader_of(row.data, row.len);
	Slice field, value;

	if (name.len == 0)
		return 0;
	/* Skip the slot. */
	(void) read_varint(&r);
	field = name.data[0] == 0 ? slice_of(name.data + 1, name.len - 1) : read_string(&r);
	/* Skip the flag that says whether the value has a part of its own. */
	(void) read_u8(&r);
	value = read_bytes(&r, reader_left(&r));
	return size_of_string(field) + size_of_value(value);
}

bool
redis_size_needs_value(PartKind kind)
{
	return kind == PART_ELEMENT || kind == PART_FIELD;
}

size_t
redis_size_of_part(PartKind kind, Slice name, Slice value)
{
	switch (kind) {
	case PART_ELEMENT:
		return size_of_element(value);
	case PART_FIELD:
		return size_of_field(name, value);
	case PART_CHUNK:
	case PART_VALUE:
		return value.len;
	case PART_PAGE:
		return value.len / PAGE_PART;
	default:
		return 0;
	}
}
