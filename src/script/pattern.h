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
	/* The capture's closing parenthesis has not been reached yet. */
	CAPTURE_OPEN,
	CAPTURE_TEXT,
	CAPTURE_POSITION
} CaptureKind;

typedef struct Capture {
	CaptureKind kind;
	/* The offset and the length of the capture in the subject. */
	size_t at, len;
} Capture;

/* The state of a search in a string. The caller sets the members up to `steps`. */
typedef struct Matcher {
	Slice subject;
	/* Is called after each fraction of a millisecond of work. It need not return. */
	void (*pause)(void *arg);
	void *arg;
	/* The steps of work since the last call of `pause`. */
	size_t steps;

	/* Lua's error message if the pattern is malformed, and otherwise NULL. */
	const char *error;
	int captures;
	Capture capture[PATTERN_CAPTURES_MAX];
} Matcher;

/*
 * Returns where a match that begins at `at` ends. Returns PATTERN_NO_MATCH if there is none, or on an error. As in Lua
 * 5.1, the pattern ends at its first zero byte, and a mistake in it shows only when the search gets there.
 *
 * REQUIRES that pattern_is_too_complex() is false.
 */
size_t pattern_match(Matcher *m, size_t at, const char *pattern);
/* Returns true if matching the pattern could take so many nested calls in C that the stack overflows. */
bool pattern_is_too_complex(Slice pattern);

/* Returns where this plain text first occurs in the subject from `at` on, or PATTERN_NO_MATCH. */
size_t pattern_find_text(Matcher *m, size_t at, Slice text);
/* Counts work that the caller has done for the search, in about one step for each byte. It may call Matcher.pause. */
void pattern_add_steps(Matcher *m, size_t steps);

#endif
