/*
 * libraries.h - the system's keys that have the libraries of Lua functions (doc/dev/formats-ops.md).
 *
 * The code of FUNCTION LOAD is stored under keys that clients do not see, so replicas and backups have it like data.
 * Their tag is defined here because several layers must recognize them: the engine counts their changes, the audit log
 * records them, and shards copy them.
 */
#ifndef STORAGE_LIBRARIES_H
#define STORAGE_LIBRARIES_H

#include "storage/entry.h"

#define LIBRARY_TAG 'y'

static inline bool
key_is_library(Slice internal)
{
	return internal.len >= 2 && internal.data[0] == KEYSPACE_SYSTEM && internal.data[1] == LIBRARY_TAG;
}

#endif
