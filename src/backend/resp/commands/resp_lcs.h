/*
 * resp_lcs.h - the longest common subsequence of two strings. Pure.
 *
 * The command LCS answers with it. Time and memory grow with the product of the two lengths, and clients choose the
 * strings, so that product is limited.
 */
#ifndef BACKEND_RESP_LCS_H
#define BACKEND_RESP_LCS_H

#include "common/bytes.h"

/* Most pairs of bytes that are compared: (a.len + 1) * (b.len + 1). One bit is kept of each. */
#define RESP_LCS_PAIRS_MAX 134217728

/* Equal bytes that follow each other in both: a[a .. a + len) and b[b .. b + len). */
typedef struct LcsPart {
	uint32_t a, b, len;
} LcsPart;

/*
 * *len: how long it is. parts: LcsPart[] is appended, the last part first; NULL: not wanted. Of several subsequences
 * that long it is the one that Redis finds. OUT_OF_MEMORY; OUT_OF_RANGE: more than RESP_LCS_PAIRS_MAX.
 */
KV_CHECK Status resp_lcs(Slice a, Slice b, uint32_t *len, Buf *parts);

#endif
