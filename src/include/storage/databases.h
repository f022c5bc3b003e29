/*
 * databases.h - where Redis' databases 1 to 15 are among shards.
 *
 * Their keyspaces follow that of database 0. So any range between two cuts (common/cut.h) is one of internal keys.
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

/* These take an internal key of any database. */
static inline Cut
cut_of_internal(Slice key)
{
	return cut_in(key.data[0] - KEYSPACE_USER, slice_of(key.data + 1, key.len - 1));
}

static inline const OwnedRange *
range_of_key(const Ownership *o, Slice key)
{
	Cut place = cut_of_internal(key);

	return &o->range[ownership_at(o, &place)];
}

#endif
