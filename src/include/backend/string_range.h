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

/* It is valid until another key is read or written. Callers use only `length`. */
typedef struct OpenString {
	size_t length;
	Client *client;
	Slice key;
	Entry stored;     /* its value may be left out */
	ChunkHead chunks; /* generation 0: the string is stored whole */
} OpenString;

typedef struct StringPatch {
	size_t at;
	Slice bytes;
} StringPatch;

/* An internal key. NOT_FOUND: *s is an empty string. WRONG_TYPE: it is a collection, and a transaction may go on. */
KV_CHECK Status op_string_open(Client *c, Slice key, OpenString *s);
/* Up to `len` bytes: fewer if the string ends before. They live until the next call. */
KV_CHECK Status op_string_read(OpenString *s, size_t from, size_t len, Slice *out);
/*
 * One write that makes the string `length` bytes long, by adding zeros, and then applies the patches. Deadline and
 * lease stay. Afterwards *s is not valid. REQUIRES a transaction, length >= s->length, and patches within it.
 */
KV_CHECK Status op_string_patch(OpenString *s, Cause cause, size_t length, const StringPatch *patch,
								size_t n);

#endif
