/*
 * libraries.h - the system's keys that have the libraries of Lua functions (doc/dev/formats-ops.md).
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
