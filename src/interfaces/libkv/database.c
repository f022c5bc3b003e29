/*
 * database.c - the Redis database of a handle. Runs in the client's threads.
 *
 * Like Redis, kvd has 16 numbered sets of keys. The handle only remembers the number, and each request names it. An
 * iterator or a transaction would mix two databases if the number changed under it, so it fails instead.
 */
#include "common/cut.h"
#include "kv_raw.h"
#include "libkv_internal.h"

void
kv_raw_set_database(kv_client *c, int database)
{
	c->database = (uint8_t) database;
}

int
kv_set_database(kv_client *c, int database)
{
	if (database < 0 || database >= CUT_DATABASES)
		return status_fail(ST_USAGE, "there is no database %d: kvd has 0 to %d", database, CUT_DATABASES - 1);
	KV_TRY(call_begin(c));
	kv_raw_set_database(c, database);
	return call_end(c, ST_OK);
}

Status
database_check_same(const kv_client *c, int began_in)
{
	if (c->database == began_in)
		return ST_OK;
	return status_fail(ST_USAGE,
					   "this iterator or transaction began in database %d, but its handle is now in "
					   "database %d: use a handle for each database",
					   began_in, (int) c->database);
}
