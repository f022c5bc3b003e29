/*
 * string_range.h - reading and changing some bytes of a string, without copying all of a large one.
 *
 * Commands such as APPEND and SETBIT touch a few bytes of what may be megabytes. So a large string may be stored in
 * *chunks*, separate entries that are read and written singly. These functions hide which form a string has. Only the
 * chunked form has that saving: for a string that is stored whole, the cost still grows with its length.
 *
 * All of it works in the client's transaction if there is one, and otherwise in its open read.
 */
#ifndef BACKEND_STRING_RANGE_H
#define BACKEND_STRING_RANGE_H

#include "backend/txn.h"
#include "types/chunk_head.h"

/*
 * A string that op_string_open() has opened. It is valid until another key is read or written. Callers use only
 * `length`.
 */
typedef struct OpenString {
	size_t length;
	Client *client;
	Slice key;
	/* The key's entry, whose value may be left out. */
	Entry stored;
	/* The head of a chunked string, with generation 0 if it is stored whole. */
	ChunkHead chunks;
} OpenString;

typedef struct StringPatch {
	size_t at;
	Slice bytes;
} StringPatch;

/*
 * Opens the string under an internal key. After NOT_FOUND, *s is an empty string. Returns WRONG_TYPE if the key is a
 * collection, after which a transaction may continue.
 */
KV_CHECK Status op_string_open(Client *c, Slice key, OpenString *s);
/* Reads `len` bytes at the offset `from`, or fewer if the string ends before. They are valid until the next call. */
KV_CHECK Status op_string_read(OpenString *s, size_t from, size_t len, Slice *out);
/*
 * One write that makes the string `length` bytes long, by adding zeros, and then applies the patches. Deadline and
 * lease stay. Afterwards *s is not valid. If the deadline has passed, the key is deleted instead. Returns BAD_REQUEST
 * for the empty key. REQUIRES a transaction, length >= s->length, and patches within it.
 */
KV_CHECK Status op_string_patch(OpenString *s, Cause cause, size_t length, const StringPatch *patch,
								size_t n);

#endif
