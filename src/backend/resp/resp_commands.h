/*
 * resp_commands.h - what a row of the tables of commands says, and what the files of commands share.
 *
 * A Redis command is one function and one *row*, a RespCommand. Batching, routing, permissions and COMMAND all follow
 * from the row, because they have to know what a request does before it runs. A *pooled* client shares its process with
 * many others, so its slow requests go to a worker process, a *borrowed* backend.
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
/* With RESP_ALONE or RESP_READ: only the leader can do it. WRITE and ATOMIC ones always need it. */
#define RESP_LEADER 1024
/* A client that has to log in may send it before it has; all others are refused. */
#define RESP_BEFORE_LOGIN 2048
#define RESP_SUBSCRIBED 4096  /* a client of RESP2 may send it while it has subscriptions */
#define RESP_PATTERN 8192     /* it lists the keys that match a pattern: resp_pattern_prefix() */
#define RESP_ALL_KEYS 16384   /* it is about all keys, so clients of Redis Cluster send it to each shard */
#define RESP_PUBSUB 32768     /* it is about channels */
#define RESP_ALL_SHARDS 65536 /* it may have something for the other shards (resp_shards.h) */
#define RESP_BLOCKS 131072    /* with READ or ATOMIC: it may wait for its keys to change (resp_block.h) */
#define RESP_IN_SCRIPT 262144 /* with RESP_ALONE: scripts may call it, because it only tells of the server */
#define RESP_SELECTS 524288   /* it chooses the database (resp_select.h) */
/* With RESP_ALONE: it needs only resp_submit(), so it shares the sync of earlier writes. RESP_PURE implies this. */
#define RESP_FOLLOWS (1 << 28)

/* It may sleep or take long, so a pooled client has a borrowed backend run it. */
#define RESP_BORROWS (1 << 24)
#define RESP_QUEUES (1 << 25)   /* MULTI */
#define RESP_EXECUTES (1 << 26) /* EXEC */
/* Its answer depends only on its arguments, so it may travel with forwarded requests. */
#define RESP_ECHOES (1 << 27)

#define RESP_SPANS (1 << 22) /* it needs no atomicity, so its keys may be in several shards (resp_span.h) */
#define RESP_PAGES (1 << 23) /* SCAN */
#define RESP_ALL_DATABASES (1 << 29) /* FLUSHALL */
#define RESP_INSPECTS (1 << 30)      /* it asks what a key is, which does not end the key's idle time */

/* A node sends it to one particular shard, so neither its client's database nor a move sends it elsewhere. */
#define RESP_ADDRESSED (INT64_C(1) << 31)
/* It reads or changes its connection, so it means nothing at the other end of a link, and is refused there. */
#define RESP_OF_CONNECTION (INT64_C(1) << 32)
/* It waits for at most the milliseconds of its last argument: resp_wait_ms(). The client's node keeps that time. */
#define RESP_TIMEOUT_LAST (INT64_C(1) << 33)
/* With RESP_LEADER: the client's own node asks the leaders of all shards, if resp_asks_all_shards() says so. */
#define RESP_ASKS_SHARDS (INT64_C(1) << 34)
/* Only other nodes send it. A client's own node refuses it, because the leader could not tell who has sent it. */
#define RESP_OF_NODES (INT64_C(1) << 35)
/* What it does with one key depends on no other key, so independent keys may run per shard: resp_is_simple(). */
#define RESP_SIMPLE (INT64_C(1) << 40)
/* The options of SET follow its value. With a condition or GET among them, it is not simple. */
#define RESP_SET_OPTIONS (INT64_C(1) << 41)
/* It changes the TTL of its key, and not the value. */
#define RESP_SETS_TTL (INT64_C(1) << 42)
/* LMPOP and ZMPOP. With shards they take the way of their blocking forms: resp_block_span_mpop(). */
#define RESP_POPS_FIRST (INT64_C(1) << 43)
/* Its key is a cursor, so an empty one stands for the first place of the database. */
#define RESP_KEY_IS_CURSOR (INT64_C(1) << 50)

/* In a pipeline (resp_join.h): a quick write of collections; a write of one string or of a TTL. */
#define RESP_MERGES (INT64_C(1) << 44)
#define RESP_JOINS (INT64_C(1) << 45)
/* With RESP_BLOCKS: only its option BLOCK makes it wait. */
#define RESP_BLOCK_OPTION (INT64_C(1) << 46)

/* It touches no key, and yet gets LOADING while the launcher imports Redis' files. */
#define RESP_AFTER_LOADING (INT64_C(1) << 51)
/* SYNC. A replica would take its one dump for a stream, so only a client with RespClient.wants_dump may send it. */
#define RESP_SENDS_DUMP (INT64_C(1) << 58)
/* In its usual form, it leaves the same data if it runs twice. This only decides how long a client waits. */
#define RESP_IDEMPOTENT (INT64_C(1) << 59)

/* At a full quota (WhenFull in storage/submit.h). Without one of these flags, a command may not add a byte. */
#define RESP_UPDATES (1 << 20) /* it counts, or keeps track of data that exists */
#define RESP_MOVES (2 << 20)   /* it adds what it removes elsewhere */
#define RESP_REMOVES (3 << 20) /* it only removes data */
#define RESP_WHEN_FULL(flags) ((flags) >> 20 & 3)

/* The keys of a request: every `step`-th one of `span` arguments. span 0: it has none. */
typedef struct RespKeys {
	const Slice *first;
	size_t span, step;
} RespKeys;

/* Where a command has its keys. */
typedef struct RespKeyPositions {
	int first, last, step; /* as COMMAND tells them; last -1: to the end */
	/* For a command whose arguments say where the keys are, else NULL. The arity has been checked. */
	RespKeys (*find)(const RespRequest *r);
} RespKeyPositions;
/* clang-format off */
#define RESP_NO_KEYS { 0, 0, 0, NULL }
#define RESP_KEY(at) { at, at, 1, NULL }
#define RESP_KEYS(first, last, step) { first, last, step, NULL }
/* clang-format on */

/* All that the server knows of a command. The rows end the file that has their functions. */
typedef struct RespCommand {
	const char *name; /* in lower case */
	RespHandler run;
	int arity; /* arguments with the name; -n: at least n */
	int64_t flags;
	Access access; /* the permission that it needs */
	RespKeyPositions keys;
	int counts;         /* as which command of common/proto.h STATS counts it */
	const char *group;  /* as in COMMAND DOCS */
	const char *syntax; /* of its arguments, "" none; redis-cli shows it */
	const char *summary;
} RespCommand;

/* The table of each file resp_cmd_NAME.c is resp_NAME_commands[]. It ends with a row without a name. */
/* clang-format off */
#define RESP_COMMAND_FILES(X) \
	X(activity) \
	X(acl) \
	X(auth) \
	X(batch) \
	X(step) \
	X(bitfield) \
	X(bits) \
	X(changes) \
	X(client) \
	X(cluster) \
	X(command) \
	X(compare) \
	X(config) \
	X(connection) \
	X(database) \
	X(dump) \
	X(expire) \
	X(function) \
	X(geo) \
	X(geosearch) \
	X(hash) \
	X(hash_ttl) \
	X(hll) \
	X(import) \
	X(info) \
	X(key) \
	X(limit) \
	X(list) \
	X(monitor) \
	X(multi) \
	X(number) \
	X(object) \
	X(part) \
	X(pause) \
	X(pop) \
	X(publish) \
	X(pubsub) \
	X(random) \
	X(range) \
	X(revert) \
	X(scan) \
	X(script) \
	X(sentinel) \
	X(server) \
	X(set) \
	X(set_algebra) \
	X(slowlog) \
	X(sort) \
	X(stream) \
	X(string) \
	X(subscribe) \
	X(swapdb) \
	X(tracking) \
	X(try) \
	X(wait) \
	X(watch) \
	X(xgroup) \
	X(xinfo) \
	X(xpending) \
	X(xread) \
	X(zrange) \
	X(zset) \
	X(zunion)
/* clang-format on */
#define RESP_DECLARE_TABLE(name) extern const RespCommand resp_##name##_commands[];
RESP_COMMAND_FILES(RESP_DECLARE_TABLE)
/* Only a server of kvd-redis-server has these. */
RESP_DECLARE_TABLE(launcher)

static inline bool
resp_command_is(const RespCommand *c, const char *name)
{
	return strcmp(c->name, name) == 0;
}

/* n: arguments with the name. */
static inline bool
resp_has_arity(const RespCommand *c, int n)
{
	return c->arity > 0 ? n == c->arity : n >= -c->arity;
}

/* Does it read or write keys? Then it needs the leader of the shard that has them. */
static inline bool
resp_touches_keys(const RespCommand *c)
{
	return (c->flags & (RESP_READ | RESP_WRITE | RESP_ATOMIC)) != 0;
}

/* May scripts call it? It has to be able to run inside of a transaction, and again. */
bool resp_is_for_scripts(const RespCommand *c);
/* REQUIRES that the arity has been checked. */
RespKeys resp_keys(const RespRequest *r);
/* Is the row RESP_SIMPLE, and no option of this request against that? REQUIRES that the arity has been checked. */
bool resp_is_simple(const RespRequest *r);
/* For RespKeyPositions.find(): the keys that follow their number, which is arg[at]. None if that number is wrong. */
RespKeys resp_counted_keys(const RespRequest *r, int at);
/* For how long the request may wait by its own timeout; 0: it has none, or a wrong one. */
int resp_wait_ms(const RespRequest *r);
/* The command after `c` in the tables, or the first one for NULL. NULL: that was the last one. */
const RespCommand *resp_next(const RespCommand *c);
/* By its own name, in any letter case; for a client's word, see resp_renames.h. NULL: there is none. */
const RespCommand *resp_find(Slice name);
/* "get" for "client" and "get": of a parent. */
const RespCommand *resp_find_sub(const RespCommand *parent, Slice name);
/* c is what the first of n words names, or NULL. Returns the subcommand instead, if c has such. */
const RespCommand *resp_descend(const RespCommand *c, const Slice *word, size_t n);
/* The command or subcommand that a request of n words names, n > 0. NULL: there is none. */
const RespCommand *resp_find_in_words(const Slice *word, size_t n);

/* ---- resp_anchor.c */
/* The key that decides where a request runs. REQUIRES that it has keys. */
Slice resp_placing_key(RespKeys keys);
/* ---- resp_cmd_connection.c */
/* Answer that this port is closed to Redis clients, and close the connection. */
KV_CHECK Status resp_refuse_closed(RespClient *k);
/* Does this node call itself master? leads: it is the leader. */
bool resp_says_master(const RespClient *k, bool leads);
/* ---- resp_cmd_cluster.c */
/* Are keys divided among shards by slots, as in Redis Cluster? */
bool resp_has_slots(void);
/* ---- resp_cmd_command.c */
/* The answer to CLIENT HELP and its like, for people. */
KV_CHECK Status resp_help(RespClient *k, const RespCommand *parent);
/* ---- resp_cmd_script.c */
/* For every request, before it is queued or forwarded: note the digest of a script, or translate the one it names. */
void resp_script_prepare(RespRequest *r);
/* The same for a request of the client itself. False: it must not run, because the client expects a debugger. */
bool resp_script_admit(RespClient *k, RespRequest *r);

/* ---- resp_cmd_limit.c */
/* Redis' name for what may happen to the keys that this user has in the selected database. */
const char *resp_eviction_policy(const RespClient *k);
/* ---- resp_cmd_server.c */
/* A command that only answers OK. */
KV_CHECK Status resp_cmd_nothing_to_do(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_range.c */
/* A value would be longer than max_value_size. */
KV_CHECK Status resp_too_long(RespClient *k);
/* ---- resp_cmd_bits.c */
/* Places of bits in arguments are below. */
#define RESP_BITS_MAX (INT64_C(1) << 32)
/* A place in an argument, times `factor`. */
bool resp_bit_offset(Slice arg, int64_t factor, uint64_t *at);

#endif
