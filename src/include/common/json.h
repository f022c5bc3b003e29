/*
 * json.h - JSON, read from front to back without a tree, and written piece by piece.
 *
 * The server and kvctl read JSON whose shape they know, so they need no general tree of it.
 *
 * Pure. A reader takes what it expects off the front of the text; blanks before it are skipped. Memory grows with the
 * text that is there, depth is bounded. For invalid JSON, a function returns USAGE with a detail, and `p` is at the
 * error. It may also return OUT_OF_MEMORY.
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
	/* The part of the text that has not been read yet. */
	const char *p, *end;
} Json;

static inline Json
json_of(Slice text)
{
	return (Json) { (const char *) text.data, (const char *) text.data + text.len };
}

/* ---- reading */
/* Skips blanks, and returns the next character without consuming it, or '\0' at the end of the text. */
char json_peek(Json *j);
/* These two consume the given character or word if it comes next, and return whether it did. */
bool json_take(Json *j, char c);
bool json_take_word(Json *j, const char *word);
KV_CHECK Status json_want(Json *j, char c);
/*
 * Advances to the next element of an array (`open` is '[') or the next member of an object ('{'). After the last one,
 * it consumes the closing bracket and clears *found. Set *begun to false before the first call, and then leave it
 * alone.
 */
KV_CHECK Status json_more(Json *j, char open, bool *begun, bool *found);
/*
 * Advances to the next member of an object, as json_more() does, and reads its name and the colon. The caller then
 * reads the value. *name points into the text or into `memory`.
 */
KV_CHECK Status json_member(Json *j, bool *begun, Buf *memory, Slice *name, bool *found);
/* Reads a string, which has to be UTF-8. *out points into the text, or into `memory` if the string has escapes. */
KV_CHECK Status json_string(Json *j, Buf *memory, Slice *out);
/* Reads a string of base64, and decodes it into `memory`, to which *out then points. */
KV_CHECK Status json_base64(Json *j, Buf *memory, Slice *out);
/* Consumes a number if one comes next, without blanks before it, and returns whether it did. *out is its text. */
bool json_take_number(Json *j, Slice *out);
/* Reads true, false or null, and appends it. */
KV_CHECK Status json_copy_word(Json *j, Buf *out);
/* Reads a number that consists only of digits. Returns USAGE if there is none, or it does not fit. */
KV_CHECK Status json_u64(Json *j, uint64_t *out);
/*
 * Reads a whole number in any notation: 3600, 3600.0, 3.6e3 or "3600". *out is its absolute value, and *negative its
 * sign.
 */
KV_CHECK Status json_whole(Json *j, bool *negative, uint64_t *out);
/*
 * Reads any value, and appends it to `out` as it is written, without the blanks between tokens. `memory` is scratch
 * space.
 */
KV_CHECK Status json_copy(Json *j, Buf *memory, Buf *out);
/*
 * Reads a value as the bytes to store: the contents of a string, or else the text that json_copy() gives. *out points
 * into the text or into `memory`. Returns USAGE for null.
 */
KV_CHECK Status json_text(Json *j, Buf *memory, Slice *out);
/* Returns USAGE unless only blanks are left. */
KV_CHECK Status json_end(Json *j);

/* ---- writing */
/*
 * Appends an object member with arbitrary bytes: "NAME":"text" if they are UTF-8, and otherwise "NAME64":"base64". A
 * reader calls json_string() for the first form, and json_base64() for the second.
 */
KV_CHECK Status json_put_bytes(Buf *out, const char *name, Slice bytes);

#endif
