/*
 * bytes.h - a view of bytes (Slice) and a growing buffer of bytes (Buf).
 *
 * A Slice owns nothing. A Buf owns `data`; zero-initialise it, free with buf_free().
 */
#ifndef COMMON_BYTES_H
#define COMMON_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/status.h"

typedef struct Slice {
	const uint8_t *data; /* may be NULL when len is 0 */
	size_t len;
} Slice;

typedef struct Buf {
	uint8_t *data;
	size_t len;
	size_t cap;
} Buf;

static inline Slice
slice_of(const void *data, size_t len)
{
	return (Slice){ (const uint8_t *) data, len };
}

static inline Slice
slice_str(const char *s)
{
	return slice_of(s, strlen(s));
}

static inline Slice
slice_buf(const Buf *b)
{
	return slice_of(b->data, b->len);
}

/* Without its first n bytes. REQUIRES that it has so many. */
static inline Slice
slice_after(Slice s, size_t n)
{
	return slice_of(s.data + n, s.len - n);
}

/* Order of unsigned bytes; a proper prefix comes first. */
static inline int
slice_cmp(Slice a, Slice b)
{
	size_t n = a.len < b.len ? a.len : b.len;
	int c = n == 0 ? 0 : memcmp(a.data, b.data, n);

	if (c != 0)
		return c;
	return (a.len > b.len) - (a.len < b.len);
}

/* The same for qsort() and bsearch(). */
static inline int
slice_order(const void *a, const void *b)
{
	return slice_cmp(*(const Slice *) a, *(const Slice *) b);
}

static inline bool
slice_eq(Slice a, Slice b)
{
	return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

static inline bool
slice_has_prefix(Slice s, Slice prefix)
{
	return s.len >= prefix.len && (prefix.len == 0 || memcmp(s.data, prefix.data, prefix.len) == 0);
}

static inline bool
slice_has_suffix(Slice s, Slice suffix)
{
	return s.len >= suffix.len &&
		   (suffix.len == 0 || memcmp(s.data + s.len - suffix.len, suffix.data, suffix.len) == 0);
}

/* Make room for `more` further bytes (capacity at least doubles). OUT_OF_MEMORY leaves it unchanged. */
KV_CHECK Status buf_reserve(Buf *b, size_t more);
KV_CHECK Status buf_append(Buf *b, const void *data, size_t len);
KV_CHECK Status buf_append_slice(Buf *b, Slice s);
/* Replace the content by `s` (which may lie inside `b`). */
KV_CHECK Status buf_set(Buf *b, Slice s);
/* Replace the content by `s` and a zero byte: the smallest key after `s`. */
KV_CHECK Status buf_set_next(Buf *b, Slice s);
KV_CHECK Status buf_printf(Buf *b, const char *fmt, ...) KV_PRINTF(2, 3);
static inline void
buf_clear(Buf *b)
{
	b->len = 0;
}
void buf_free(Buf *b);

/*
 * A growing array. Elements are added and freed by the functions above, through `buf`, whose length counts bytes.
 * They are read through `items`, which is the same pointer as buf.data.
 */
#define ARRAY_OF(Element) \
	union { \
		Buf buf; \
		Element *items; \
	}
/* NOLINTNEXTLINE(bugprone-sizeof-expression): the elements may be pointers */
#define ARRAY_COUNT(array) ((array).buf.len / sizeof *(array).items)
/* Points just after the last element, where the next one is built after buf_reserve(). */
#define ARRAY_END(array) ((array).items + ARRAY_COUNT(array))
_Static_assert(offsetof(Buf, data) == 0, "ARRAY_OF() lays `items` over Buf.data");
typedef ARRAY_OF(uint16_t) Uint16Array;
typedef ARRAY_OF(int) IntArray;
typedef ARRAY_OF(uint64_t) Uint64Array;
typedef ARRAY_OF(Slice) SliceArray;

/*
 * The smallest key greater than every key that begins with `prefix`: last byte that is not
 * 0xff incremented, the rest cut. Written to `out`; *unbounded = true (and out empty) when
 * there is none (prefix empty or all 0xff).
 */
KV_CHECK Status slice_prefix_end(Slice prefix, Buf *out, bool *unbounded);

#endif
