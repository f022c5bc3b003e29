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

/* The database in which the request's keys decide its shard. */
int resp_placing_database(const RespClient *k, const RespRequest *r);
/* Is the client's database in one shard, so that this request need not span the shards? */
bool resp_is_for_one_shard(const RespClient *k, const RespRequest *r);
/* Is it from a node that would have divided it? That node may not know yet that a database is divided. */
bool resp_sender_would_span(const RespClient *k, const RespRequest *r);
/* The database whose shard runs this SWAPDB. */
int resp_swapped_database(const RespRequest *r);
/* A command reads `key` in the client's database, and writes `target` in another one. BAD_REQUEST: they are apart. */
KV_CHECK Status resp_check_databases(const RespClient *k, Slice key, Slice target, int database);
/* REQUIRES a read. Has this shard all keys of both databases? BAD_REQUEST: no shard has. WRONG_SHARD. */
KV_CHECK Status resp_check_whole_databases(RespClient *k, int one, int other);
/* The same for all databases. */
KV_CHECK Status resp_check_all_databases(RespClient *k);

#endif
