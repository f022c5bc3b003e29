/*
 * resp_match.h - patterns of KEYS and SCAN, on bytes: * ? [a-c] [^a] \x. Pure.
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
 * Replace *prefix by the bytes with which everything that matches begins. *whole: only these bytes match, and nothing
 * longer. OUT_OF_MEMORY.
 */
KV_CHECK Status resp_match_prefix(Slice pattern, Buf *prefix, bool *whole);

#endif
