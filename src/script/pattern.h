/*
 * pattern.h - matches the patterns of Lua 5.1's string library, and lets its caller interrupt a long search. Pure.
 *
 * A pattern such as "(.*)needle" takes time by the square of its subject, and others take far more. Lua's own matcher
 * calls nothing meanwhile, so neither script_timeout nor SCRIPT KILL could end it, and its snapshot would keep other
 * clients from writing. This one has the same results and errors, but counts its steps.
 */
#ifndef SCRIPT_PATTERN_H
#define SCRIPT_PATTERN_H

#include "common/bytes.h"

#define PATTERN_CAPTURES_MAX 32
#define PATTERN_NO_MATCH SIZE_MAX

typedef enum CaptureKind {
	CAPTURE_OPEN, /* its closing parenthesis has not been reached */
	CAPTURE_TEXT,
	CAPTURE_POSITION
} CaptureKind;

typedef struct Capture {
	CaptureKind kind;
	size_t at, len; /* in the subject */
} Capture;

/* The caller sets the members up to `steps`. */
typedef struct Matcher {
	Slice subject;
	void (*pause)(void *arg); /* called after each fraction of a millisecond of work. It need not return */
	void *arg;
	size_t steps; /* since the last pause */

	const char *error; /* Lua's message if the pattern is malformed, or NULL */
	int captures;
	Capture capture[PATTERN_CAPTURES_MAX];
} Matcher;

/*
 * Where a match ends that begins at `at`, or PATTERN_NO_MATCH, which is also the result with an error. As in Lua 5.1,
 * the pattern ends at its first zero byte, and a mistake in it shows only when the search gets there.
 *
 * REQUIRES a pattern with a bounded number of the characters in PATTERN_NESTS, because each may take a call in C.
 */
size_t pattern_match(Matcher *m, size_t at, const char *pattern);
#define PATTERN_NESTS "()?*+-"

/* Where this plain text begins, from `at` on, or PATTERN_NO_MATCH. */
size_t pattern_find_text(Matcher *m, size_t at, Slice text);
/* The caller has done work of its own for the search, about so many bytes of it. */
void pattern_add_steps(Matcher *m, size_t steps);

#endif
