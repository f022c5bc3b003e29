/*
 * databases.h - finds the shard's range for a key in any of Redis' databases 0 to 15.
 *
 * The first byte of an internal key, its keyspace, tells the database. The keyspaces of the databases 1 to 15 follow
 * that of database 0. So any range between two shard bounds (*cuts*, common/cut.h) is one range of internal keys.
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
