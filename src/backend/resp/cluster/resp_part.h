/*
 * resp_part.h - the subrequest (*part*) that one shard gets of a command such as MGET, KEYS or SCAN.
 *
 * Such a command needs keys of several shards, so the client's node asks each and merges the answers (resp_span.h):
 *
 *   KVD PART sort-key command arg ...
 *
 * The leader runs the command on what its shard has, and never forwards it. `sort_key` is the sort key at which a SCAN
 * continues. The answer is RESP_PART_ELSEWHERE if a key has moved, and nothing was done. A command about all keys also
 * tells its *coverage*: the sum of hash(start) - hash(end) over the ranges that the shard had. Where two ranges meet,
 * their terms cancel out. So the sum over all parts shows whether a move has left a gap or an overlap between them.
 */
#ifndef BACKEND_RESP_PART_H
#define BACKEND_RESP_PART_H

#include "resp_commands.h"

#define RESP_PART_WORDS 3
#define RESP_PART_ELSEWHERE "-ELSEWHERE\r\n"

/* The range of sort keys that a command about all keys concerns. An empty `end` means the end of the database. */
typedef struct PartBounds {
	Buf start, end;
} PartBounds;

/* Finds the range of sort keys that the request's pattern can match. The caller frees *b, even after a failure. */
KV_CHECK Status resp_part_bounds(const RespRequest *r, PartBounds *b);
void resp_part_bounds_free(PartBounds *b);
/* Narrows [*start, *end) to the bounds. Returns false if nothing is left. */
bool resp_part_clip(const PartBounds *b, Slice *start, Slice *end);
/*
 * Returns the checksum that the shards' coverages add up to if their subrequests have covered each key in the bounds
 * exactly once.
 */
uint64_t resp_part_whole_coverage(const RespClient *k, const RespRequest *r, const PartBounds *b);

/* ---- at the shard that is asked */

/*
 * Handles a request that is KVD PART or KVD BATCH. If a node has sent it, RespClient.is_part is set, and for KVD PART
 * *r becomes the command inside.
 */
void resp_part_unwrap(RespClient *k, RespRequest *r);
/* Routes a subrequest. Sets *taken if it was passed to another process, or refused. REQUIRES RespClient.is_part. */
KV_CHECK Status resp_part_route(RespClient *k, const RespRequest *r, bool *taken);
/*
 * For a subrequest, turns the answer at the offset `out_start` into an array of that answer and a checksum of the
 * ranges that this shard owns. REQUIRES that the read which made the answer is still open.
 */
KV_CHECK Status resp_part_add_coverage(RespClient *k, const RespRequest *r, size_t out_start);
/*
 * Sets *has if this shard owns the sort key `sort_key` in the client's database. *end is then the end of that range.
 * REQUIRES an open read.
 */
KV_CHECK Status resp_part_find_range(RespClient *k, Slice sort_key, bool *has, Buf *end);

#endif
