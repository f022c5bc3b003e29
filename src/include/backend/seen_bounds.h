/*
 * seen_bounds.h - hides the bounds between shards from a client that may not see the keys there.
 *
 * Clients get the shard map in order to route requests. But with ordered keys a bound is cut from a real key, so it
 * could reveal a part of another user's key. A *gap* is a maximal range of keys that the client may neither read nor
 * write. A bound inside a gap is replaced by an edge of the gap, which the client already knows from its permissions.
 * So each of its own keys still maps to the right shard. Users with `monitor` or `backup` see the true bounds.
 *
 * The functions for bounds REQUIRE permissions_refresh(). An empty end is no bound.
 */
#ifndef BACKEND_SEEN_BOUNDS_H
#define BACKEND_SEEN_BOUNDS_H

#include "common/shard_map.h"
#include "shard/ownership.h"

/*
 * Returns true if the key is in a range that the client may neither read nor write. No key is hidden without shards, if
 * keys are hashed, or from a user with `monitor` or `backup`. A hidden key does not decide where a request runs, and
 * the shard that runs the request refuses the access. A leader that knows of a newer grant answers WRONG_SHARD instead,
 * and the request is routed again. Ask this before you compare the key with any bound, so that the duration of the
 * request does not depend on a bound either.
 */
bool seen_key_is_hidden(Slice key);
/* The first key that is neither hidden nor empty, or else the last one. REQUIRES span > 0. */
Slice seen_first_key(const Slice *keys, size_t span, size_t step);
/* Returns true if the range has a key that is not hidden from the client. */
bool seen_range_has_key(Slice start, Slice end, bool unbounded);
/* Returns true if the client may use a key under this prefix, and so may know of it. Hashing changes nothing here. */
bool seen_prefix_has_key(Slice prefix);

bool seen_bound_is_hidden(Slice bound);
/*
 * Lowers each bound that lies among hidden keys to the start of those keys, so that neighbouring ranges stay
 * neighbours. Returns false if nothing is left of the range.
 */
bool seen_bounds_lower(Cut *start, Cut *end);
/* Like seen_bounds_lower(), but raises the start instead, so that the range gains no key. */
bool seen_bounds_shrink(Cut *start, Cut *end);
/* Encodes the map as shard_map_encode() does, but with its bounds lowered by seen_bounds_lower(). */
KV_CHECK Status seen_map_encode(const ShardMap *m, Buf *out);

#endif
