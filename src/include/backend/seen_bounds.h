/*
 * seen_bounds.h - the bounds of the shards' ranges, as the client that runs may see them.
 *
 * With ordered keys a bound can be a part of any user's key. A *gap* is a longest range of keys that the client may
 * neither read nor write. A bound inside a gap is replaced by an edge of the gap, which the client knows from its
 * grants. So each of its own keys keeps its shard. Users with `monitor` or `backup` see the true bounds.
 *
 * All functions REQUIRE rights_look(). An empty end is no bound.
 */
#ifndef BACKEND_SEEN_BOUNDS_H
#define BACKEND_SEEN_BOUNDS_H

#include "common/shard_map.h"
#include "shard/ownership.h"

bool seen_bound_is_hidden(Slice bound);
/* Lower both bounds, so that neighbouring ranges stay neighbours. False: nothing is left of the range. */
bool seen_bounds_lower(Cut *start, Cut *end);
/* The same, but the range gains no key. */
bool seen_bounds_shrink(Cut *start, Cut *end);
/* As shard_map_encode(), with lowered bounds. */
KV_CHECK Status seen_map_encode(const ShardMap *m, Buf *out);

#endif
