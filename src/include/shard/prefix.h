/*
 * prefix.h - the ordered keys with one prefix in one database, as a range. The prefix is the cut where it starts. Pure.
 *
 * Operators name data by prefix, but shards own ranges, so a rebalance has to compare the two. For example, the prefix
 * "ab" is the range ["ab", "ac"). A *cut* is a bound of a range (common/cut.h). An empty cut as an end means that the
 * range has no end.
 */
#ifndef SHARD_PREFIX_H
#define SHARD_PREFIX_H

#include "common/shard_map.h"

static inline int
cut_compare(const Cut *a, const Cut *b)
{
	return slice_cmp(cut_slice(a), cut_slice(b));
}

static inline bool
cut_is_before_end(const Cut *sort_key, const Cut *end)
{
	return end->len == 0 || cut_compare(sort_key, end) < 0;
}

/* Returns the last cut of database 0. As a prefix, it stands for all keys of the databases 1 to 15. */
Cut prefix_of_databases(void);
bool cut_is_in_databases(const Cut *c);
/* Returns a cut with the first n bytes of c's key, in the same database. */
Cut prefix_of(const Cut *c, size_t n);
Cut prefix_end(const Cut *prefix);
bool prefix_contains(const Cut *prefix, const Cut *sort_key);
bool prefix_overlaps(const Cut *prefix, const Cut *start, const Cut *end);
bool prefix_is_in_one_shard(const ShardMap *map, const Cut *prefix);
/* Returns the id of the shard that owns the key at `sort_key`, according to the map. */
uint16_t shard_at(const ShardMap *map, const Cut *sort_key);
/* Appends the prefix as quoted shell arguments of kvctl, such as 'app:' --database 1. */
KV_CHECK Status prefix_put_arguments(const Cut *prefix, Buf *text);

#endif
