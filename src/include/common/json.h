/*
 * json.h - JSON, read from front to back without a tree, and written piece by piece.
 *
 * The server and kvctl read JSON whose shape they know, so they need no general tree of it.
 *
 * Pure. A reader takes what it expects off the front of the text; blanks before it are skipped. Memory grows with the
 * text that is there, depth is bounded. Any function that fails says USAGE and what is wrong, `p` stands where it is;
 * OUT_OF_MEMORY.
 *
 *     Json j = json_of(text);
 *     bool begun = false, found;
 *     while ((st = json_member(&j, &begun, &memory, &name, &found)) == ST_OK && found)
 *         ... take the member's value ...
 *     if (st == ST_OK)
 *         st = json_end(&j);
 */
#ifndef COMMON_JSON_H
#define COMMON_JSON_H

#include "common/bytes.h"

typedef struct Json {
	const char *p, *end; /* what is left */
} Json;

static inline Json
json_of(Slice text)
{
	return (Json){ (const char *) text.data, (const char *) text.data + text.len };
}

/* ---- reading */
/* What comes next: its first character, which tells its kind; '\0' at the end. */
char json_peek(Json *j);
/* Is it this character, or this word? It is taken then. */
bool json_take(Json *j, char c);
bool json_take_word(Json *j, const char *word);
KV_CHECK Status json_want(Json *j, char c);
/*
 * The next element of an array (open '[') or the next name of an object ('{'): *found false behind the last one, whose
 * bracket is taken. *begun: false before the first call for it, then kept.
 */
KV_CHECK Status json_more(Json *j, char open, bool *begun, bool *found);
/* The same for an object, with the name of the member: its value is what comes next. Views as of json_string(). */
KV_CHECK Status json_member(Json *j, bool *begun, Buf *memory, Slice *name, bool *found);
/* A string's bytes: in the text itself, or in `memory` if it has escapes. They are UTF-8. */
KV_CHECK Status json_string(Json *j, Buf *memory, Slice *out);
/* A string of base64: its bytes, in `memory`. */
KV_CHECK Status json_base64(Json *j, Buf *memory, Slice *out);
/* A whole number without a sign. */
KV_CHECK Status json_u64(Json *j, uint64_t *out);
/* A whole number however it is written: 3600, 3600.0, 3.6e3 or "3600". *out is its size, *negative its sign. */
KV_CHECK Status json_whole(Json *j, bool *negative, uint64_t *out);
/* Append any value as it is written, without the blanks between its parts. `memory` is used for its strings. */
KV_CHECK Status json_copy(Json *j, Buf *memory, Buf *out);
/* A value as it is stored: a string's bytes, any other value but null as json_copy() writes it. Views as above. */
KV_CHECK Status json_text(Json *j, Buf *memory, Slice *out);
/* Nothing but blanks is left. */
KV_CHECK Status json_end(Json *j);

/* ---- writing */
/*
 * A member of any bytes: "NAME":"text", or, if they are no UTF-8, "NAME64":"base64". A reader takes "key64" by
 * json_base64() where it takes "key" by json_string().
 */
KV_CHECK Status json_put_bytes(Buf *out, const char *name, Slice bytes);

#endif
