/*
 * databases.h - finds the shard's range for a key in any of Redis' databases 0 to 15.
 *
 * A shard serves a key only if its table of ranges (`Ownership`) says so. The store and that table name keys
 * differently. An *internal key* begins with a byte for its database, the *keyspace*, while the bounds of ranges are
 * *cuts* (common/cut.h). So a key is converted to a cut for the lookup. Both forms sort by database first, so the keys
 * between two cuts are one range of internal keys.
 */
#ifndef STORAGE_DATABASES_H
#define STORAGE_DATABASES_H

#include "shard/ownership.h"
#include "storage/entry.h"

static inline bool
is_database_space(uint8_t space)
{
	return space >= KEYSPACE_USER && space <= KEYSPACE_LAST;
}

/* Converts an internal key of any database to a Cut, the form in which the bounds of shards' ranges are given. */
static inline Cut
cut_of_internal(Slice key)
{
	return cut_in(key.data[0] - KEYSPACE_USER, slice_of(key.data + 1, key.len - 1));
}

static inline const OwnedRange *
range_of_key(const Ownership *o, Slice key)
{
	Cut sort_key = cut_of_internal(key);

	return &o->range[ownership_at(o, &sort_key)];
}

#endif
