/*
 * slice_take.h - splits a text at a separator.
 *
 * A Slice is a pointer and a length. It has no terminating zero and must not be written to, so strtok() cannot split
 * it. Call this in a loop to get its lines or words without copying them.
 */
#ifndef COMMON_SLICE_TAKE_H
#define COMMON_SLICE_TAKE_H

#include "common/bytes.h"

/*
 * Returns the bytes of *text before the first `end`, or all of them if there is none. It removes them and `end` from
 * *text.
 */
static inline Slice
slice_take_until(Slice *text, uint8_t end)
{
	const uint8_t *at = text->len > 0 ? memchr(text->data, end, text->len) : NULL;
	Slice piece = slice_of(text->data, at != NULL ? (size_t) (at - text->data) : text->len);

	if (piece.len < text->len)
		*text = slice_of(at + 1, text->len - piece.len - 1);
	else if (piece.len > 0)
		*text = slice_of(piece.data + piece.len, 0);
	return piece;
}

#endif
