/*
 * resp_databases.c - finds the shard of a database, and refuses what would be atomic over two shards. A backend.
 */
#include "resp_databases.h"

#include "backend/shards.h"
#include "common/process_local.h"
#include "resp_multi.h"
#include "storage/databases.h"
#include "storage/range.h"

RespKeys
resp_placing_keys(const RespClient *k, const RespRequest *r)
{
	static PROCESS_LOCAL Slice of_databases;
	RespKeys keys = resp_keys(r);

	if (keys.span == 0 || resp_database_after(k, r) == 0 || !shards_grew_from_plain() ||
		!resp_touches_keys(r->command))
		return keys;
	of_databases = databases_key();
	return (RespKeys){ .first = &of_databases, .span = 1, .step = 1 };
}

Status
resp_check_databases(const RespClient *k, Slice key, Slice target, int database)
{
	if (!shards_grew_from_plain() || database == k->database ||
		shards_owner(shards_key_in(key, k->database)) == shards_owner(shards_key_in(target, database)))
		return ST_OK;
	return resp_refuse_whole(k, "this key of database 0 and the other databases are in different shards, so "
								"nothing was done: use DUMP and RESTORE");
}

Status
resp_check_whole_databases(RespClient *k, int one, int other)
{
	uint8_t space = KEYSPACE_LAST;
	Status st;

	if (shard_number() == 0)
		return ST_OK;
	KV_TRY(op_shard_read(&k->client, slice_of(&space, 1), range_space_end(space)));
	if (one != 0 && other != 0)
		return ST_OK;
	space = KEYSPACE_USER;
	st =
		shard_is_hashed() ? ST_WRONG_SHARD : op_shard_read(&k->client, slice_of(&space, 1), range_user_end());
	if (st != ST_WRONG_SHARD)
		return st;
	return resp_refuse_whole(k, "database 0 is divided among slots or shards, so nothing was done");
}
