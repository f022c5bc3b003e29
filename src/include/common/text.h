/*
 * text.h - turns the bytes of a file that a person has saved into UTF-8 text.
 *
 * Data files, settings, scripts, passwords and secrets all come through here, so they follow one rule. The bytes are
 * in the encoding that the user has named, or else in that of their byte-order mark, or else in UTF-8. Nothing is
 * guessed, and bytes that do not fit are an error. The mark is no part of the text.
 */
#ifndef COMMON_TEXT_H
#define COMMON_TEXT_H

#include <iconv.h>

#include "common/bytes.h"

/* U+FEFF in UTF-8. */
#define TEXT_MARK "\xef\xbb\xbf"
/* The encoding that converts and checks nothing, so that even a byte-order mark is data. */
#define TEXT_BYTES "bytes"
/* The room that the text of n bytes may need, with a NUL after it. */
#define TEXT_ROOM(n) (4 * (n) + 16)

/* The state of a file that is decoded in pieces. Begin with { .encoding = ... }, and end with text_end(). */
typedef struct TextDecoder {
	/* A name that iconv_open() knows, or TEXT_BYTES. If it is NULL, the first bytes set it. */
	const char *encoding;
	iconv_t converter;
	bool is_open, has_text;
	/* True if the text began with a byte-order mark. */
	bool marked;
	/* The line ends so far. CRs count only until the first LF, for files whose lines end with CR alone. */
	unsigned long lfs, crs;
} TextDecoder;

/*
 * Decodes *bytes into `out`, which has TEXT_ROOM(bytes->len) bytes, and sets *len. A character that is cut off stays in
 * *bytes for the next call, unless `last` says that the file ends there. Returns USAGE at bytes that do not fit, and at
 * a zero byte. `out` then has the text before them, and text_line() is their line.
 */
KV_CHECK Status text_decode(TextDecoder *d, Slice *bytes, bool last, char *out, size_t *len);
/* Returns the number, counted from 1, of the line that the decoder has reached. */
unsigned long text_line(const TextDecoder *d);
/* Puts the file's name and the line before a failure of text_decode(), for a file that has no option --encoding. */
KV_CHECK Status text_fail(const TextDecoder *d, const char *name);
void text_end(TextDecoder *d);

/* Decodes all of the file `name` into `out`, which has TEXT_ROOM(bytes.len) bytes. A NUL follows the text. */
KV_CHECK Status text_decode_file(Slice bytes, const char *name, char *out, size_t *len);

#endif
