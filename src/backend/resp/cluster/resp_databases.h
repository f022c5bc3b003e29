/*
 * resp_databases.h - the databases 1 to 15 among shards: all of them are in one shard (storage/databases.h).
 */
#ifndef BACKEND_RESP_DATABASES_H
#define BACKEND_RESP_DATABASES_H

#include "resp_commands.h"

/* The keys of database 0 that decide which shard runs the request. */
RespKeys resp_placing_keys(const RespClient *k, const RespRequest *r);
/* A command reads `key` in the client's database, and writes `target` in another one. BAD_REQUEST: they are apart. */
KV_CHECK Status resp_check_databases(const RespClient *k, Slice key, Slice target, int database);
/* REQUIRES a read. Has this shard all keys of both databases? BAD_REQUEST: no shard has. WRONG_SHARD. */
KV_CHECK Status resp_check_whole_databases(RespClient *k, int one, int other);

#endif
