/*
 * escape.h - bytes to text and back: C escapes, JSON strings, base64, UTF-8. What kvctl and the offline tools print.
 *
 * Pure. What is written is appended to the Buf.
 */
#ifndef COMMON_ESCAPE_H
#define COMMON_ESCAPE_H

#include "common/bytes.h"

/*
 * Length of the valid UTF-8 sequence at p (at most `left` bytes; shortest form, no surrogates), 0 if there is none.
 */
size_t utf8_length(const uint8_t *p, size_t left);
bool utf8_valid(Slice b);
/*
 * The code of the valid sequence of n bytes at p, if it is a control beyond ASCII; else 0. These are the C1 controls,
 * which move cursors, and the characters that break a line or turn the direction of the text after them.
 */
uint32_t utf8_control(const uint8_t *p, size_t n);
/* Bytes of one character; how many. */
size_t utf8_encode(uint32_t c, char out[4]);
/* 0 to 15, or -1. */
int hex_digit(char c);
/* Any byte as \xHH. */
KV_CHECK Status escape_hex(Buf *out, uint8_t byte);
/* For people: printable UTF-8 as it is, \n \t \r \\ and \xHH. */
KV_CHECK Status escape_text(Buf *out, Slice b);
/* For text that may have escapes already: as escape_text(), but \ and the ASCII characters of `kept` stay. */
KV_CHECK Status escape_controls(Buf *out, Slice b, const char *kept);
/* For files: bytes below 0x20, 0x7f and \ are escaped, all others are as they are. */
KV_CHECK Status escape_tsv(Buf *out, Slice b);
/*
 * Undo C escapes: \\ \' \" \? \a \b \e \f \n \r \t \v \xHH (two digits) \ooo (up to three). USAGE says what is wrong.
 */
KV_CHECK Status unescape(Buf *out, const char *text, size_t len);
/* A JSON value: a string when b is UTF-8, otherwise {"base64":"..."}. */
KV_CHECK Status escape_json(Buf *out, Slice b);
KV_CHECK Status base64_encode(Buf *out, Slice b);
/* Standard alphabet, padding wanted. */
KV_CHECK Status base64_decode(Buf *out, const char *text, size_t len);

#endif
