/*
 * cut_bytes.h - a cut as bytes: u8 length, the bytes.
 *
 * A *cut* is the short byte string at which one shard's range of keys ends and the next begins (common/cut.h). Tables
 * of ranges, steps of moves and requests for data all contain cuts, and share this encoding.
 */
#ifndef SHARD_CUT_BYTES_H
#define SHARD_CUT_BYTES_H

#include "common/coding.h"
#include "shard/ownership.h"

/* Appends a cut as its u8 length and its bytes. Fails only with OUT_OF_MEMORY. */
KV_CHECK Status cut_encode(const Cut *c, Buf *out);
/* Reads a cut. If the cut is too long, the reader is marked as failed. */
void cut_decode(Reader *r, Cut *c);

#endif
