/*
 * resp_part.h - the subrequest (*part*) that one shard gets of a command such as MGET, KEYS or SCAN.
 *
 * Such a command needs keys of several shards, so the client's node asks each and merges the answers (resp_span.h):
 *
 *   KVD PART place command arg ...
 *
 * The leader runs the command on what its shard has, and never forwards it. `place` is where a SCAN continues. The
 * answer is RESP_PART_ELSEWHERE if a key has moved, and nothing was done. A command about all keys also tells its
 * *coverage*: the sum of hash(start) - hash(end) over the ranges that the shard had. Where two ranges meet, their terms
 * cancel out. So the sum over all parts shows whether a move has left a gap or an overlap between them.
 */
#ifndef BACKEND_RESP_PART_H
#define BACKEND_RESP_PART_H

#include "resp_commands.h"

#define RESP_PART_WORDS 3
#define RESP_PART_ELSEWHERE "-ELSEWHERE\r\n"

/* The places that a command about all keys concerns. An empty end is that of the database. */
typedef struct PartBounds {
	Buf start, end;
} PartBounds;

/* Free them in any case. */
KV_CHECK Status resp_part_bounds(const RespRequest *r, PartBounds *b);
void resp_part_bounds_free(PartBounds *b);
/* Narrow [*start, *end) to the bounds. False: nothing is left. */
bool resp_part_clip(const PartBounds *b, Slice *start, Slice *end);
/* What the coverages of all parts add up to. */
uint64_t resp_part_whole_coverage(const RespClient *k, const RespRequest *r, const PartBounds *b);

/* ---- at the shard that is asked */

/* r is KVD PART or BATCH. If a node has sent it, RespClient.is_part is set, and PART becomes the command inside. */
void resp_part_unwrap(RespClient *k, RespRequest *r);
/* REQUIRES RespClient.is_part. *taken: the request has to run in another process, or is refused. */
KV_CHECK Status resp_part_route(RespClient *k, const RespRequest *r, bool *taken);
/* REQUIRES the read that has made the answer at `mark`. A part answers with both that and its coverage. */
KV_CHECK Status resp_part_add_coverage(RespClient *k, const RespRequest *r, size_t mark);
/* REQUIRES a read. *has: the shard has this place of the client's database, and all others up to *end. */
KV_CHECK Status resp_part_find_range(RespClient *k, Slice place, bool *has, Buf *end);

#endif
