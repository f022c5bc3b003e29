/*
 * key_stream.h - tells the editing keys that a person types from control characters in pasted text.
 *
 * A terminal sends the same bytes for both, and only their neighbors differ: a paste comes at once. A slow link also
 * delivers several keys at once, so a doubt ends in a refusal, and never in a value that nobody has typed.
 */
#ifndef KVCTL_KEY_STREAM_H
#define KVCTL_KEY_STREAM_H

#include <stddef.h>
#include <wchar.h>

typedef enum KeyVerdict {
	/* Text, or a key for the editor. */
	KEY_TAKEN,
	/* The LF of a CR LF, whose CR has already ended the line. */
	KEY_SKIPPED,
	/* A control character that must not reach the editor. */
	KEY_PASTED
} KeyVerdict;

typedef struct KeyStream {
	/* The line under way has had a KEY_PASTED, so it has to be refused. */
	bool has_pasted_control;
	/* Text has come at once with the next character, and no cursor key or Backspace since. */
	bool follows_text;
	/* A CR has come at once with the next character. */
	bool follows_cr;
	/* The line before this one has ended with CR LF. */
	bool follows_crlf;
	/* How many of the next characters are the rest of a key's escape sequence. */
	size_t key_rest;
	/* What the terminal's Backspace key sends. */
	int erase;
} KeyStream;

/* Returns the byte that is `i` places after the present character, or -1 if it has not come yet. */
typedef int (*PeekByte)(size_t i);

void key_stream_begin_line(KeyStream *s, bool continues_quote, int erase);
/* Judges the next character. has_more says that input is waiting behind it. It never peeks beyond a line's end. */
KeyVerdict key_stream_take(KeyStream *s, wchar_t c, bool has_more, PeekByte peek);

#endif
