/*
 * resp_databases.h - the databases 1 to 15 among shards. Each is whole in one shard, or divided as database 0 is.
 *
 * The shard of a Redis request depends on its database as well as on its keys. A request *spans* the shards if it is
 * split among them. Commands such as MOVE, COPY and SWAPDB use two databases atomically, and cannot be split. These
 * checks refuse them unless one shard has all that they touch.
 */
#ifndef BACKEND_RESP_DATABASES_H
#define BACKEND_RESP_DATABASES_H

#include "resp_commands.h"

/* Returns the database that, together with the request's keys, decides the request's shard. */
int resp_routing_database(const RespClient *k, const RespRequest *r);
/* Is the client's database in one shard, so that this request need not span the shards? */
bool resp_is_for_one_shard(const RespClient *k, const RespRequest *r);
/*
 * Returns true if the request comes from a node that would itself have divided it among the shards. For the databases 1
 * to 15, that node may not know yet that they are divided.
 */
bool resp_sender_would_span(const RespClient *k, const RespRequest *r);
/* Returns the database whose shard runs this SWAPDB, which is the higher one of the two. */
int resp_swapped_database(const RespRequest *r);
/*
 * For a command that reads `key` in the client's database and writes `target` in `database`: returns BAD_REQUEST if the
 * two are in different shards.
 */
KV_CHECK Status resp_check_databases(const RespClient *k, Slice key, Slice target, int database);
/*
 * Checks that this shard has all keys of both databases. Returns BAD_REQUEST if no single shard has them, and
 * WRONG_SHARD if the request has to follow a database to another shard. REQUIRES an open read.
 */
KV_CHECK Status resp_check_whole_databases(RespClient *k, int one, int other);
/* Like resp_check_whole_databases(), but checks that this shard has all keys of all databases. */
KV_CHECK Status resp_check_all_databases(RespClient *k);

#endif
