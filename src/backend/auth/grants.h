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

/*
 * A range of keys for which the same grant, or none, decides. It ends where the next range of the sorted array begins.
 * The first range begins with the empty key.
 */
typedef struct GrantRange {
	/* key_head() of the range's first key, which makes most comparisons a single one of integers. */
	uint64_t head;
	size_t at, len;
	/* The permissions for the range's keys, as bits of Right. */
	unsigned permissions;
	/* The index in Grants.prefixes of the grant that decides, or -1 if no grant covers the range. */
	int32_t prefix;
} GrantRange;

void grants_clear(Grants *g);
void grants_free(Grants *g);
/*
 * Adds a grant for the keys with this prefix. `own` means that the user has it directly, and not through a group. For
 * the same prefix, an own grant replaces those of groups, and those of groups add up. May return OUT_OF_MEMORY.
 */
KV_CHECK Status grants_add(Grants *g, Slice prefix, unsigned permissions, bool own);
/* Builds the sorted ranges, after the last grants_add(). If it returns OUT_OF_MEMORY, nothing is granted. */
KV_CHECK Status grants_settle(Grants *g);

/*
 * Sets *out to the sorted ranges, and returns their number, which is 0 without grants.
 *
 * This function and all below REQUIRE grants_settle().
 */
static inline size_t
grants_ranges(const Grants *g, const GrantRange **out)
{
	*out = g->ranges.items;
	return g->ranges.buf.len / sizeof **out;
}
/* Returns the first key of the range. */
static inline Slice
grants_start(const Grants *g, const GrantRange *r)
{
	return slice_of(g->texts.data + r->at, r->len);
}
/* Returns the prefix of the grant that decides for the range. REQUIRES that a grant covers the range. */
Slice grants_prefix(const Grants *g, const GrantRange *r);
/* Visits the prefixes of the grants, in order. The first failure of `visit` ends the walk, and is returned. */
KV_CHECK Status grants_each(const Grants *g, Status (*visit)(void *arg, Slice prefix, unsigned granted),
							void *arg);
/* Returns the range that contains this key, or NULL if there are no grants. */
const GrantRange *grants_find(const Grants *g, Slice key);
/*
 * Sets *prefix to the range's first key, and returns whether the range contains all keys with that prefix. That is not
 * so if another grant has a longer prefix there.
 */
bool grants_whole(const Grants *g, const GrantRange *r, Slice *prefix);
/*
 * Returns a quick test for internal keys of this keyspace that lie in the range. It compares their first 8 bytes or the
 * whole prefix of the range's grant, and so may miss keys of the range. It is valid until the grants change.
 *
 * REQUIRES that keys are not hashed.
 */
KeySpan grants_span(const Grants *g, const GrantRange *r, uint8_t keyspace);

#endif
