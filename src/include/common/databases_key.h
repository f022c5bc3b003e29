/*
 * databases_key.h - how servers and clients find the shard of Redis' databases 1 to 15 (storage/databases.h).
 */
#ifndef COMMON_DATABASES_KEY_H
#define COMMON_DATABASES_KEY_H

#include "common/bytes.h"

#define HIGHEST_16 "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"

/* A key of database 0 that is always where the other databases are: it follows every cut, and has the last slot. */
static inline Slice
databases_key(void)
{
	return slice_str(HIGHEST_16 HIGHEST_16 HIGHEST_16 HIGHEST_16 "{39296}");
}

#endif
