/*
 * grants.h - which grant decides for a key: the one with the longest prefix that the key begins with. Pure.
 *
 * A *grant* gives a user permissions for the keys with a prefix. Each access is checked, so the lookup has to be
 * cheap.
 *
 * So after all grants are added, they are *settled*: the nested prefixes are flattened into sorted, disjoint ranges of
 * keys, each with the grant that decides there, if any. A lookup then only has to find the key's range.
 */
#ifndef BACKEND_GRANTS_H
#define BACKEND_GRANTS_H

#include <stdint.h>

#include "common/key_head.h"
#include "backend/client_login.h"

/* Keys from `start` on, up to the next one's. The first begins with the empty key. */
typedef struct GrantRange {
	uint64_t head; /* key_head() of its start */
	size_t at, len;
	unsigned rights; /* Right bits */
	int32_t prefix;  /* that decides; -1: no grant does */
} GrantRange;

void grants_clear(Grants *g);
void grants_free(Grants *g);
/* own: the user's own one counts instead of those of its groups for the same prefix; these add up. OUT_OF_MEMORY */
KV_CHECK Status grants_add(Grants *g, Slice prefix, unsigned rights, bool own);
/* After the last one. OUT_OF_MEMORY: nothing is granted. */
KV_CHECK Status grants_settle(Grants *g);

/* All below REQUIRE grants_settle(). Of no grants there are no ranges. */
static inline size_t
grants_ranges(const Grants *g, const GrantRange **out)
{
	*out = g->ranges.items;
	return g->ranges.buf.len / sizeof **out;
}
/* Where a range begins. */
static inline Slice
grants_start(const Grants *g, const GrantRange *r)
{
	return slice_of(g->texts.data + r->at, r->len);
}
/* The prefix of the grant that decides for a range which one does. */
Slice grants_prefix(const Grants *g, const GrantRange *r);
/* The range that has this key; NULL: there are no grants. */
const GrantRange *grants_find(const Grants *g, Slice key);
/* Does the range have all keys that begin with its start, *prefix? Not if other grants have longer prefixes there. */
bool grants_whole(const Grants *g, const GrantRange *r, Slice *prefix);
/*
 * Internal keys of this keyspace and range, as far as their first 8 bytes or all of its grant's prefix tell them from
 * others. Good until the grants change. REQUIRES that keys are not hashed.
 */
KeySpan grants_span(const Grants *g, const GrantRange *r, uint8_t keyspace);

#endif
