/*
 * databases.h - where Redis' databases 1 to 15 are among shards.
 *
 * Their keyspaces follow that of database 0. So they are a part of the last range of places, and move with it.
 */
#ifndef STORAGE_DATABASES_H
#define STORAGE_DATABASES_H

#include "common/databases_key.h"
#include "shard/ownership.h"
#include "storage/entry.h"

static inline bool
is_database_space(uint8_t space)
{
	return space >= KEYSPACE_USER && space <= KEYSPACE_LAST;
}

/* The range of the table that has this internal key of any database. */
static inline const OwnedRange *
range_of_key(const Ownership *o, Slice key)
{
	if (key.data[0] != KEYSPACE_USER)
		return &o->range[o->n - 1];
	return &o->range[ownership_find(o, slice_of(NULL, 0), slice_of(key.data + 1, key.len - 1))];
}

#endif
