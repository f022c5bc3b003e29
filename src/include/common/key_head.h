/*
 * key_head.h - fast comparison of keys.
 *
 * Most comparisons are decided by the first 8 bytes. Read as a big-endian integer, those compare in the same order as
 * with memcmp(), without the cost of a call.
 */
#ifndef COMMON_KEY_HEAD_H
#define COMMON_KEY_HEAD_H

#include "common/bytes.h"

/* Returns 8 bytes as a big-endian number. Such numbers compare in the same order as the bytes. */
static inline uint64_t
key_head_at(const uint8_t *b)
{
	return (uint64_t) b[0] << 56 | (uint64_t) b[1] << 48 | (uint64_t) b[2] << 40 | (uint64_t) b[3] << 32 |
		   (uint64_t) b[4] << 24 | (uint64_t) b[5] << 16 | (uint64_t) b[6] << 8 | (uint64_t) b[7];
}

/*
 * Returns the first 8 bytes of a key as a big-endian number, padded with zeros. Keys with equal numbers may still
 * differ.
 */
static inline uint64_t
key_head(Slice key)
{
	uint8_t b[8] = { 0 };

	if (key.len >= 8)
		return key_head_at(key.data);
	if (key.len > 0)
		memcpy(b, key.data, key.len);
	return key_head_at(b);
}

/*
 * Keys up to this length are compared inline, 8 bytes at a time, which costs less than calling memcmp(). Most keys are
 * that short.
 */
#define KEY_SHORT 32

/*
 * Compares len >= 8 bytes like memcmp(), given that those before `from` are equal. The last 8-byte word may overlap the
 * previous one, which is harmless because the repeated bytes are equal.
 */
static inline int
key_bytes_order(const uint8_t *a, const uint8_t *b, size_t from, size_t len)
{
	uint64_t x, y;

	if (len > KEY_SHORT)
		return memcmp(a + from, b + from, len - from);
	for (; from + 8 < len; from += 8) {
		x = key_head_at(a + from);
		y = key_head_at(b + from);
		if (x != y)
			return (x > y) - (x < y);
	}
	x = key_head_at(a + len - 8);
	y = key_head_at(b + len - 8);
	return (x > y) - (x < y);
}

/* Returns the length of the common prefix of `a` and `b`, which the caller knows to be at least `from`. */
static inline size_t
key_common(Slice a, Slice b, size_t from)
{
	size_t n = a.len < b.len ? a.len : b.len, i = from;

	for (; i + 8 <= n; i += 8) {
		uint64_t differ = key_head_at(a.data + i) ^ key_head_at(b.data + i);

		if (differ != 0)
			return i + (size_t) __builtin_clzll(differ) / 8;
	}
	while (i < n && a.data[i] == b.data[i])
		i++;
	return i;
}

/* Compares like slice_cmp(), but faster for short keys. It is for loops that do little else. */
static inline int
key_cmp(Slice a, Slice b)
{
	size_t len = a.len < b.len ? a.len : b.len;
	int c;

	if (len < 8 || len > KEY_SHORT)
		return slice_cmp(a, b);
	c = key_bytes_order(a.data, b.data, 0, len);
	return c != 0 ? c : (a.len > b.len) - (a.len < b.len);
}

/* Returns 8 bytes as a number in the machine's byte order. Such numbers are only good for tests of equality. */
static inline uint64_t
key_word_at(const uint8_t *b)
{
	uint64_t word;

	memcpy(&word, b, sizeof word);
	return word;
}

/*
 * Works like slice_eq(), but compares the last bytes first, because keys that are neighbours in order mostly differ
 * there.
 */
static inline bool
key_eq_neighbour(Slice a, Slice b)
{
	uint64_t differ;

	if (a.len != b.len || a.len < 8)
		return slice_eq(a, b);
	differ = key_word_at(a.data + a.len - 8) ^ key_word_at(b.data + a.len - 8);
	if (a.len > KEY_SHORT)
		return differ == 0 && slice_eq(a, b);
	for (size_t at = 0; at + 8 < a.len; at += 8)
		differ |= key_word_at(a.data + at) ^ key_word_at(b.data + at);
	return differ == 0;
}

/* Works like buf_set(), but faster for short keys. The key must not lie in `to`. */
KV_CHECK static inline Status
key_keep(Buf *to, Slice key)
{
	if (key.len < 8 || key.len > KEY_SHORT || key.len > to->cap)
		return buf_set(to, key);
	for (size_t at = 0; at + 8 < key.len; at += 8)
		memcpy(to->data + at, key.data + at, 8);
	memcpy(to->data + key.len - 8, key.data + key.len - 8, 8);
	to->len = key.len;
	return ST_OK;
}

/*
 * A set of keys with similar beginnings, which key_span_has() tests quickly. `begins` selects one of three forms:
 *   0          The keys have at least 8 bytes, and key_head_at() of them is one of the `size` numbers from `first` on.
 *   8 to 16    The keys share a prefix of that length. `head` and `tail` are key_word_at() of its first and last
 *              8 bytes.
 *   SIZE_MAX   The keys begin with the byte `space`, followed by `text`, which has to live as long as the span.
 */
typedef struct KeySpan {
	uint64_t first, size;
	size_t begins;
	uint64_t head, tail;
	Slice text;
	uint8_t space;
} KeySpan;

static inline bool
key_span_has_long(const KeySpan *s, Slice key)
{
	return s->text.len != 0 && key.len > s->text.len && key.data[0] == s->space &&
		   memcmp(key.data + 1, s->text.data, s->text.len) == 0;
}

static inline bool
key_span_has(const KeySpan *s, Slice key)
{
	if (s->begins == 0)
		return key.len >= 8 && key_head_at(key.data) - s->first < s->size;
	if (key.len >= s->begins && key_word_at(key.data) == s->head &&
		key_word_at(key.data + s->begins - 8) == s->tail)
		return true;
	return key_span_has_long(s, key);
}

#endif
