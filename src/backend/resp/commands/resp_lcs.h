/*
 * resp_lcs.h - the longest common subsequence of two strings. Pure.
 *
 * The command LCS answers with it. Time and memory grow with the product of the two lengths, and clients choose the
 * strings, so that product is limited.
 */
#ifndef BACKEND_RESP_LCS_H
#define BACKEND_RESP_LCS_H

#include "common/bytes.h"

/* The limit on (a.len + 1) * (b.len + 1), the pairs of bytes that LCS compares. It keeps one bit for each pair. */
#define RESP_LCS_PAIRS_MAX 134217728

/* Equal bytes that follow each other in both: a[a .. a + len) and b[b .. b + len). */
typedef struct LcsPart {
	uint32_t a, b, len;
} LcsPart;

/*
 * Finds the longest common subsequence of a and b, and sets *len to its length. Unless `parts` is NULL, its LcsParts
 * are appended, the last one first. Among several of that length, it is the one that Redis finds. Returns OUT_OF_RANGE
 * for more than RESP_LCS_PAIRS_MAX pairs, or OUT_OF_MEMORY.
 */
KV_CHECK Status resp_lcs(Slice a, Slice b, uint32_t *len, Buf *parts);

#endif
