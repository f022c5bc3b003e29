/*
 * resp_match.h - patterns of KEYS and SCAN, on bytes: * ? [a-c] [^a] \x. Pure.
 *
 * Clients choose the patterns, and a bad one could keep a process busy for long. So matching can be given a budget of
 * steps. Keys are stored in order, so a pattern's fixed prefix tells which range has to be read at all.
 */
#ifndef BACKEND_RESP_MATCH_H
#define BACKEND_RESP_MATCH_H

#include <stdbool.h>

#include "common/bytes.h"

/* Returns true if the text matches the glob pattern. This takes at most pattern.len times text.len steps. */
bool resp_match(Slice pattern, Slice text);
/*
 * Like resp_match(), but subtracts the steps that it takes from *steps. If that falls below 0, the result is
 * meaningless.
 */
bool resp_match_within(Slice pattern, Slice text, int64_t *steps);

/* The position that a match has reached. All zero is its beginning. */
typedef struct RespMatchPosition {
	/* The offsets in the pattern of the next element, and of the one after the last star, or 0 before any star. */
	size_t element, after_star;
	/* The offsets in the text of the next byte, and of the one from which the rest after that star is being tried. */
	size_t at, from;
} RespMatchPosition;

/*
 * Continues a match, and sets *matches. Returns false if *steps has fallen below 0 first; the match can then continue
 * from *so_far.
 */
bool resp_match_continue(Slice pattern, Slice text, RespMatchPosition *so_far, int64_t *steps, bool *matches);
/*
 * A match can cost the product of both lengths. So a command that matches many texts begins with a budget of
 * RESP_MATCH_STEPS steps, and gets more for each byte of text. resp_match_next() returns BAD_REQUEST once they are used
 * up.
 */
#define RESP_MATCH_STEPS (INT64_C(1) << 28)
typedef struct RespMatchBudget {
	int64_t steps;
	/*
	 * If not NULL, this is called with the steps taken, also in the middle of a long match. A failure ends the match.
	 */
	Status (*spent)(void *arg, size_t steps);
	void *arg;
} RespMatchBudget;
KV_CHECK Status resp_match_next(Slice pattern, Slice text, RespMatchBudget *budget, bool *matches);
/*
 * Replaces *prefix by the bytes with which every matching text begins. Sets *whole if only exactly these bytes match.
 * Fails only with OUT_OF_MEMORY.
 */
KV_CHECK Status resp_match_prefix(Slice pattern, Buf *prefix, bool *whole);

#endif
