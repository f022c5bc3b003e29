/*
 * resp_commands.h - the table of commands.
 */
#ifndef BACKEND_RESP_COMMANDS_H
#define BACKEND_RESP_COMMANDS_H

#include "common/proto.h"
#include "resp_client.h"

/* What a command is. Dispatch goes by the first four. */
#define RESP_READ 1     /* reads keys: shares its snapshot with the reads around it, may run twice */
#define RESP_WRITE 2    /* its writes join those around it */
#define RESP_ALONE 4    /* neither: writes before it are committed, reads ended. In MULTI: run last */
#define RESP_ATOMIC 128 /* writes what depends on what it reads: runs in a transaction, if need be again */
#define RESP_FAST 8     /* takes the same time whatever the data */
#define RESP_ADMIN 16
#define RESP_NO_MULTI 32 /* refused in MULTI */
#define RESP_PARENT 64   /* its first argument names the command: "client" has "client|id" and others */
/*
 * With RESP_ALONE: the command touches no key, and changes nothing of the connection but its database. In MULTI it runs
 * in its turn, on the node that runs the transaction, and perhaps several times.
 */
#define RESP_PURE 256
#define RESP_AT_ONCE 512 /* MULTI does not put it off */
#define RESP_LEADER                                                                                          \
	1024 /* with RESP_ALONE: only the leader can do it. READ, WRITE and ATOMIC ones always need it */

typedef struct RespCommand {
	const char *name; /* in lower case */
	RespHandler run;
	int arity; /* arguments with the name; -n: at least n */
	int flags;
	int first, last, step; /* places of keys; last -1: to the end. 0 0 0: none */
	int counts;            /* as which command of common/proto.h STATS counts it */
	const char *group;     /* as in COMMAND DOCS */
	const char *syntax;    /* of its arguments, "" none; redis-cli shows it */
	const char *summary;
} RespCommand;

/* Ends with a row without name. */
extern const RespCommand resp_commands[];
/* NULL: there is none. The name is of any case. */
const RespCommand *resp_find(Slice name);
/* "get" for "client" and "get": of a parent. */
const RespCommand *resp_find_sub(const RespCommand *parent, Slice name);

/* ---- resp_cmd_connection.c */
KV_CHECK Status resp_cmd_ping(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_echo(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_select(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_quit(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_auth(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_setname(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_hello(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_reset(RespClient *k, const RespRequest *r);
/* Answer that this port is closed to Redis clients, and close the connection. */
KV_CHECK Status resp_refuse_closed(RespClient *k);
/* ---- resp_cmd_client.c */
KV_CHECK Status resp_cmd_client_getname(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_id(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_info(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_kill(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_list(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_no_evict(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_reply(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_client_setinfo(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_cluster.c */
/* Are keys divided among shards by slots, as in Redis Cluster? */
bool resp_has_slots(void);
KV_CHECK Status resp_cmd_cluster_countkeysinslot(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_info(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_keyslot(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_mode(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_myid(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_nodes(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_shards(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_cluster_slots(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_command.c */
KV_CHECK Status resp_cmd_command(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_command_count(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_command_docs(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_command_getkeys(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_command_info(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_command_list(RespClient *k, const RespRequest *r);
/* The answer to CLIENT HELP and its like, for people. */
KV_CHECK Status resp_help(RespClient *k, const RespCommand *parent);
/* ---- resp_cmd_config.c */
KV_CHECK Status resp_cmd_config_get(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_config_set(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_info.c */
KV_CHECK Status resp_cmd_info(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_script.c */
/* For every request, before it is queued or forwarded: note the digest of a script, or translate the one it names. */
void resp_script_prepare(RespRequest *r);
KV_CHECK Status resp_cmd_eval(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_script_exists(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_script_load(RespClient *k, const RespRequest *r);

/* ---- resp_cmd_sentinel.c */
KV_CHECK Status resp_cmd_sentinel_address(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_sentinel_ckquorum(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_sentinel_myid(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_sentinel_master(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_sentinel_masters(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_sentinel_replicas(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_sentinel_sentinels(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_subscribe.c: for channels and for patterns */
KV_CHECK Status resp_cmd_subscribe(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_unsubscribe(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_server.c */
KV_CHECK Status resp_cmd_acl_whoami(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_bgsave(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_lastsave(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_memory_usage(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_none(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_nothing_to_do(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_role(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_save(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_time(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_wait(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_zero(RespClient *k, const RespRequest *r);
/* ---- what nodes tell each other */
KV_CHECK Status resp_cmd_kvd_passed(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_kvd_shard(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_kvd_auth(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_kvd_versions(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_kvd_watched(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_multi.c */
KV_CHECK Status resp_cmd_multi(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_exec(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_discard(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_watch(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_unwatch(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_string.c */
KV_CHECK Status resp_cmd_get(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_strlen(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_mget(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_set(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_setnx(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_setex(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_psetex(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_getset(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_mset(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_msetnx(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_getdel(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_getex(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_number.c */
KV_CHECK Status resp_cmd_incr(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_decr(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_incrby(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_decrby(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_incrbyfloat(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_range.c */
KV_CHECK Status resp_cmd_append(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_setrange(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_getrange(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_lcs(RespClient *k, const RespRequest *r);
/* A value would be longer than max_value_size. */
KV_CHECK Status resp_too_long(RespClient *k);
/* ---- resp_cmd_bits.c */
KV_CHECK Status resp_cmd_setbit(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_getbit(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_bitcount(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_bitpos(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_bitop(RespClient *k, const RespRequest *r);
/* Places of bits in arguments are below. */
#define RESP_BITS_MAX (INT64_C(1) << 32)
/* A place in an argument, times `factor`. */
bool resp_bit_offset(Slice arg, int64_t factor, uint64_t *at);
KV_CHECK Status resp_bad_offset(RespClient *k);
/*
 * RESP_ATOMIC: replace *value by that of the key, with zeros behind it so that the bit `last` is in it (-1: as it is).
 * Not OK: give it back.
 */
KV_CHECK Status resp_take_bits(RespClient *k, Slice key, int64_t last, Buf *value, uint64_t *expire_ms);
/* ---- resp_cmd_bitfield.c */
KV_CHECK Status resp_cmd_bitfield(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_bitfield_ro(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_key.c */
KV_CHECK Status resp_cmd_del(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_exists(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_type(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_object_encoding(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_rename(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_renamenx(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_copy(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_move(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_expire.c */
KV_CHECK Status resp_cmd_expire(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_persist(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_ttl(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_pttl(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_expiretime(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_pexpiretime(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_scan.c, resp_cmd_random.c */
KV_CHECK Status resp_cmd_keys(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_scan(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_dbsize(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_randomkey(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_database.c, resp_cmd_swapdb.c */
KV_CHECK Status resp_cmd_flush(RespClient *k, const RespRequest *r);
KV_CHECK Status resp_cmd_swapdb(RespClient *k, const RespRequest *r);

#endif
