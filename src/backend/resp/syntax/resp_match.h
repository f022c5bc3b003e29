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

/* Takes at most as many steps as pattern.len times text.len. */
bool resp_match(Slice pattern, Slice text);
/* The same, but each byte of the pattern that is tried takes from *steps. If that falls below 0, the result is void. */
bool resp_match_within(Slice pattern, Slice text, int64_t *steps);
/*
 * A pattern can cost its length times that of a text. So a command that matches many texts begins with RESP_MATCH_STEPS
 * steps, and gets some more for each byte. BAD_REQUEST: it has used them up.
 */
#define RESP_MATCH_STEPS (INT64_C(1) << 28)
typedef struct RespMatchBudget {
	int64_t steps;
	/* If not NULL, it is told of the steps, also in the middle of a long match. A failure ends the match. */
	Status (*spent)(void *arg, size_t steps);
	void *arg;
} RespMatchBudget;
KV_CHECK Status resp_match_next(Slice pattern, Slice text, RespMatchBudget *budget, bool *matches);
/*
 * Replace *prefix by the bytes with which everything that matches begins. *whole: only these bytes match, and nothing
 * longer. OUT_OF_MEMORY.
 */
KV_CHECK Status resp_match_prefix(Slice pattern, Buf *prefix, bool *whole);

#endif
