/*
 * resp_databases.c - finds the shard of a database, and refuses what would be atomic over two shards. A backend.
 *
 * Each of Redis' databases 1 to 15 (the *further* ones) is *whole* in one shard, or divided among several. Commands
 * such as MOVE, COPY and SWAPDB use two databases in one transaction, and no transaction spans shards. So they run
 * only if one shard has all that they touch (resp_databases.h).
 */
#include "resp_databases.h"

#include <stdio.h>

#include "backend/joining.h"
#include "backend/shards.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "resp_multi.h"
#include "storage/kvstore.h"
#include "storage/range.h"

int
resp_routing_database(const RespClient *k, const RespRequest *r)
{
	return resp_touches_keys(r->command) ? resp_database_after(k, r) : 0;
}

static bool
is_in_further_database(const RespClient *k, const RespRequest *r)
{
	return k->database != 0 && (r->command->flags & RESP_ALL_DATABASES) == 0;
}

/* A database that is in one shard now may be divided among shards by the time the request arrives. */
bool
resp_is_for_one_shard(const RespClient *k, const RespRequest *r)
{
	return is_in_further_database(k, r) && !shards_cut_databases();
}

bool
resp_sender_would_span(const RespClient *k, const RespRequest *r)
{
	return k->router.from_node && !is_in_further_database(k, r);
}

int
resp_swapped_database(const RespRequest *r)
{
	int64_t highest = 1, n;

	for (int i = 1; i < r->n; i++)
		if (integer_parse(r->arg[i], &n) && n > highest && n < RESP_DATABASES)
			highest = n;
	return (int) highest;
}

Status
resp_check_databases(const RespClient *k, Slice key, Slice target, int database)
{
	if (!shards_grew_from_plain() || database == k->database || key.len == 0 ||
		shards_owner(key, k->database) == shards_owner(target, database))
		return ST_OK;
	return op_record_apart(
		resp_refuse_whole(k, "the key and its place in the other database are in different shards, so "
							 "nothing was done: use DUMP and RESTORE"),
		cut_in(k->database, key), cut_in(database, target));
}

static Status
check_database(RespClient *k, int database)
{
	uint8_t space = resp_space(database);

	if (database == 0 && shard_is_hashed())
		return ST_WRONG_SHARD;
	return op_shard_read(&k->client, slice_of(&space, 1), range_space_end(space));
}

/*
 * Checks that this shard has all of `database`. The request was routed by the database `routed_by`, so it gets
 * WRONG_SHARD, and follows, only if that database is whole in another shard.
 */
static Status
check_with(RespClient *k, int routed_by, int database)
{
	Status st = check_database(k, database);
	char why[96];

	if (st != ST_WRONG_SHARD || (database == routed_by && shards_database_is_whole(database)))
		return st;
	(void) snprintf(why, sizeof why, "database %d is %s, so nothing was done", database,
					shards_database_is_whole(database) ? "in another shard"
													   : "divided among slots or shards");
	return resp_refuse_whole(k, why);
}

Status
resp_check_whole_databases(RespClient *k, int one, int other)
{
	int routed_by = one > other ? one : other;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (shard_number() == 0)
		return ST_OK;
	KV_TRY(check_with(k, routed_by, routed_by));
	return check_with(k, routed_by, one + other - routed_by);
}

Status
resp_check_all_databases(RespClient *k)
{
	for (int i = 0; i < RESP_DATABASES; i++)
		KV_TRY(check_with(k, k->database, (k->database + i) % RESP_DATABASES));
	return ST_OK;
}
