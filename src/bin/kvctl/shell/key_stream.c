/*
 * key_stream.c - tells typed editing keys from pasted control characters (key_stream.h). kvctl.
 */
#include "key_stream.h"

#include <string.h>

#define ESC 0x1b
#define DEL 0x7f

typedef enum KeyKind {
	/* Arrows, Home, Backspace and the like, which people repeat quickly. */
	CURSOR_KEY,
	/* A letter with Ctrl, or a key with Alt. */
	EDITING_KEY,
	/* Nothing that edits a line, such as a color or a field separator. */
	NO_KEY
} KeyKind;

void
key_stream_begin_line(KeyStream *s, bool continues_quote, int erase)
{
	*s = (KeyStream){ .follows_text = continues_quote && s->follows_text,
					  .follows_cr = s->follows_cr,
					  .erase = erase };
}

static bool
is_text(int c)
{
	return (c >= ' ' && c != DEL) || c == '\t' || c == '\r' || c == '\n';
}

static bool
is_among(int c, const char *bytes)
{
	return c > 0 && strchr(bytes, c) != NULL;
}

/* Sets *rest to the number of bytes after ESC that belong to its sequence (ECMA-48, section 5.4). */
static KeyKind
kind_of_escape(PeekByte peek, size_t *rest)
{
	int first = peek(0), last;
	size_t end = 1;

	if (first != '[' && first != 'O') {
		*rest = first >= ' ' && first <= DEL;
		return is_among(first, "()]") ? NO_KEY : EDITING_KEY;
	}
	while (is_among(last = peek(end), "0123456789;:?"))
		end++;
	*rest = end + (last >= ' ' && last < DEL);
	/* A slow link may cut a key's sequence in two. */
	if (last < 0 || last == '~')
		return CURSOR_KEY;
	/* Keys have no parameter, or "1;" and one digit for Shift, Alt and Ctrl. */
	if (end == 1 || (end == 4 && peek(1) == '1' && peek(2) == ';'))
		return is_among(last, "ABCDFH") ? CURSOR_KEY : NO_KEY;
	return NO_KEY;
}

static KeyKind
kind_of_control(const KeyStream *s, int c, PeekByte peek, size_t *rest)
{
	if (c == ESC)
		return kind_of_escape(peek, rest);
	if (c == DEL || (c == s->erase && c != 0))
		return CURSOR_KEY;
	return c == 0 || c == '\a' || c > ESC ? NO_KEY : EDITING_KEY;
}

static KeyVerdict
take_control(KeyStream *s, int c, PeekByte peek)
{
	size_t rest = 0;
	KeyKind kind = kind_of_control(s, c, peek, &rest);

	if (kind == CURSOR_KEY)
		s->follows_text = false;
	else if (kind == EDITING_KEY)
		s->has_pasted_control |= s->follows_text && is_text(peek(rest));
	else
		s->has_pasted_control |= s->follows_text || peek(rest) >= 0;
	if (s->has_pasted_control && (s->follows_text || kind == NO_KEY))
		return KEY_PASTED;
	s->key_rest = rest;
	return KEY_TAKEN;
}

KeyVerdict
key_stream_take(KeyStream *s, wchar_t c, bool has_more, PeekByte peek)
{
	KeyVerdict verdict = c == L'\n' && s->follows_cr ? KEY_SKIPPED : KEY_TAKEN;

	if (s->key_rest > 0)
		s->key_rest--;
	else if (is_text((int) c))
		s->follows_text = true;
	else
		verdict = take_control(s, (int) c, peek);
	s->follows_crlf |= verdict == KEY_SKIPPED;
	s->follows_text &= has_more;
	s->follows_cr = c == L'\r' && has_more;
	return verdict;
}
