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

/*
 * The flags of a command. RESP_READ, RESP_WRITE, RESP_ALONE and RESP_ATOMIC decide how it is dispatched.
 *
 * A RESP_READ command reads keys. It shares its snapshot with the reads around it, and may run twice.
 */
#define RESP_READ 1
/* The command's writes are logged together with those of the requests around it. */
#define RESP_WRITE 2
/* The command runs after earlier writes are committed and reads are ended. In MULTI it runs after the transaction. */
#define RESP_ALONE 4
/* The command writes what depends on what it reads. It runs in a transaction, and again after a conflict. */
#define RESP_ATOMIC 128
/* The command takes about the same time whatever the data is. */
#define RESP_FAST 8
#define RESP_ADMIN 16
/* The command is refused inside MULTI. */
#define RESP_NO_MULTI 32
/* The first argument names a subcommand, which has its own row. For example, "client" has "client|id". */
#define RESP_PARENT 64
/*
 * With RESP_ALONE: the command touches no key, and changes nothing of the connection but its database. In MULTI it runs
 * in order with the other commands, on the node that runs the transaction, and perhaps several times.
 */
#define RESP_PURE 256
/* Inside MULTI, the command runs at once instead of being queued. */
#define RESP_AT_ONCE 512
/* With RESP_ALONE or RESP_READ: only the leader can run the command. Commands that write always need the leader. */
#define RESP_LEADER 1024
/* An unauthenticated client may send the command, even where a login is required. */
#define RESP_BEFORE_LOGIN 2048
/* A client of RESP2 may send the command while it has subscriptions. */
#define RESP_SUBSCRIBED 4096
/* The command lists the keys that match a pattern (resp_pattern_prefix()). */
#define RESP_PATTERN 8192
/* The command is about all keys, so clients of Redis Cluster send it to each shard. */
#define RESP_ALL_KEYS 16384
/* The command is about channels. */
#define RESP_PUBSUB 32768
/* The command may produce requests for the other shards (resp_shards.h). */
#define RESP_ALL_SHARDS 65536
/* With RESP_READ or RESP_ATOMIC: the command may wait for its keys to change (resp_block.h). */
#define RESP_BLOCKS 131072
/* With RESP_ALONE: scripts may call the command, because it only reports on the server. */
#define RESP_IN_SCRIPT 262144
/* The command selects the client's database (resp_select.h). */
#define RESP_SELECTS 524288
/*
 * With RESP_ALONE: earlier writes only have to be in the log (resp_submit()), so the command does not wait for their
 * sync. RESP_PURE implies this.
 */
#define RESP_FOLLOWS (1 << 28)

/* The command may sleep or take long, so a pooled client has a borrowed backend run it. */
#define RESP_BORROWS (1 << 24)
/* The command is MULTI. */
#define RESP_QUEUES (1 << 25)
/* The command is EXEC. */
#define RESP_EXECUTES (1 << 26)
/* The command's answer depends only on its arguments, so it may travel with forwarded requests. */
#define RESP_ECHOES (1 << 27)

/* The command needs no atomicity, so its keys may be in several shards (resp_span.h). */
#define RESP_SPANS (1 << 22)
/* The command is SCAN, which returns the keys page by page. */
#define RESP_PAGES (1 << 23)
/* The command's cursor may name a position that only the node which has made it knows (resp_cursor.h). */
#define RESP_KEEPS_POSITION (INT64_C(1) << 61)
/* The command is FLUSHALL, which affects every database. */
#define RESP_ALL_DATABASES (1 << 29)
/* The command only asks what a key is, which does not reset the key's idle time. */
#define RESP_INSPECTS (1 << 30)

/* A node sends the command to one particular shard, so neither the client's database nor a move redirects it. */
#define RESP_ADDRESSED (INT64_C(1) << 31)
/*
 * The command reads or changes the state of its connection, so it is refused if it arrives on a link that clients
 * share.
 */
#define RESP_OF_CONNECTION (INT64_C(1) << 32)
/* The command's last argument is its timeout in ms (resp_wait_ms()). The client's own node enforces it. */
#define RESP_TIMEOUT_LAST (INT64_C(1) << 33)
/* With RESP_LEADER: the client's own node asks the leaders of all shards, if resp_asks_all_shards() says so. */
#define RESP_ASKS_SHARDS (INT64_C(1) << 34)
/*
 * Only other nodes may send the command. A client's own node refuses it, because the leader could not tell who has sent
 * it.
 */
#define RESP_OF_NODES (INT64_C(1) << 35)
/*
 * What the command does with one key depends on no other key, so each shard can run it for its own keys
 * (resp_is_simple()).
 */
#define RESP_SIMPLE (INT64_C(1) << 40)
/* The options of SET follow the command's value. With a condition or GET among them, resp_is_simple() is false. */
#define RESP_SET_OPTIONS (INT64_C(1) << 41)
/* The command changes the TTL of its key, and not the value. */
#define RESP_SETS_TTL (INT64_C(1) << 42)
/* The command is LMPOP or ZMPOP. With shards, these run like their blocking forms (resp_block_span_mpop()). */
#define RESP_POPS_FIRST (INT64_C(1) << 43)
/* The command's third word is a hash slot, which decides the shard as a key would. */
#define RESP_NAMES_SLOT (INT64_C(1) << 55)
/* The command's key is a cursor, so an empty key stands for the beginning of the database. */
#define RESP_KEY_IS_CURSOR (INT64_C(1) << 50)

/*
 * These commands may share a transaction with their neighbours in a pipeline (resp_join.h). RESP_MERGES marks a quick
 * write of collections, and RESP_JOINS a write of one string or of a TTL.
 */
#define RESP_MERGES (INT64_C(1) << 44)
#define RESP_JOINS (INT64_C(1) << 45)
/* With RESP_BLOCKS: the command waits only if it has the option BLOCK. */
#define RESP_BLOCK_OPTION (INT64_C(1) << 46)

/* The command touches no key, but is still refused with LOADING while kvd-redis-server imports Redis' files. */
#define RESP_AFTER_LOADING (INT64_C(1) << 51)
/*
 * The command is SYNC. A replica would wait for a stream after the dump, so only a client with RespClient.wants_dump
 * may send it.
 */
#define RESP_SENDS_DUMP (INT64_C(1) << 58)
/*
 * In its usual form, the command leaves the same data if it runs twice. This only decides how long its client waits for
 * a new leader.
 */
#define RESP_IDEMPOTENT (INT64_C(1) << 59)
/* The command does not block, and its answer has the only copy of the elements that it has removed. */
#define RESP_POPS (INT64_C(1) << 60)

/*
 * A gateway forwards each command that has none of the next flags, unless it is about its connection.
 *
 * A gateway runs the command itself, because it is about the gateway's connections, or has a constant answer.
 */
#define RESP_GATEWAY_RUNS (INT64_C(1) << 36)
/* With RESP_GATEWAY_RUNS: the leader first confirms the client's permission. */
#define RESP_GATEWAY_ASKS (INT64_C(1) << 37)
/* The command is about statistics. The leader runs it, and the gateway then answers with its own, or adds them. */
#define RESP_GATEWAY_AMENDS (INT64_C(1) << 38)
/* The command is about one node, which would mean whichever node leads, or only nodes send it. */
#define RESP_GATEWAY_REFUSES (INT64_C(1) << 39)

/*
 * The next flags say what a command may do when a quota is full (WhenFull in storage/submit.h). Without one of them,
 * the command may not add a byte.
 *
 * A RESP_UPDATES command counts, or keeps track of data that exists.
 */
#define RESP_UPDATES (1 << 20)
/* The command adds only what it removes elsewhere. */
#define RESP_MOVES (2 << 20)
/* The command only removes data. */
#define RESP_REMOVES (3 << 20)
#define RESP_WHEN_FULL(flags) ((flags) >> 20 & 3)

/* The keys of a request are every `step`-th one of the `span` arguments from `first` on. span is 0 without keys. */
typedef struct RespKeys {
	const Slice *first;
	size_t span, step;
} RespKeys;

/* Where a command has its keys. */
typedef struct RespKeyPositions {
	/*
	 * The indexes of the first and last key and the step, as COMMAND reports them. A negative `last` counts from the
	 * end.
	 */
	int first, last, step;
	/*
	 * Finds the keys of a command whose arguments say where they are, and is NULL for other commands. REQUIRES that the
	 * arity has been checked.
	 */
	RespKeys (*find)(const RespRequest *r);
} RespKeyPositions;
/* clang-format off */
#define RESP_NO_KEYS { 0, 0, 0, NULL }
#define RESP_KEY(at) { at, at, 1, NULL }
#define RESP_KEYS(first, last, step) { first, last, step, NULL }
/* clang-format on */

/* One row of a table of commands: all that the server knows of a command. Each file of commands ends with its table. */
typedef struct RespCommand {
	/* The name in lower case, such as "get" or "client|list". */
	const char *name;
	RespHandler run;
	/* The number of arguments, including the name. A negative value -n means at least n. */
	int arity;
	int64_t flags;
	/* The permission that the command needs. */
	Access access;
	RespKeyPositions keys;
	/* The command of the binary protocol (common/proto.h) as which STATS counts this one. */
	int counts;
	/* The group, as COMMAND DOCS reports it. */
	const char *group;
	/* The syntax of the arguments, which redis-cli shows, or "" if there are none. */
	const char *syntax;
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
	X(json) \
	X(json_change) \
	X(json_read) \
	X(key) \
	X(limit) \
	X(setting) \
	X(survey) \
	X(list) \
	X(monitor) \
	X(multi) \
	X(number) \
	X(object) \
	X(part) \
	X(pause) \
	X(pop) \
	X(publish) \
	X(programs) \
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
/* These commands exist only in a server that kvd-redis-server has started. */
RESP_DECLARE_TABLE(launcher)

static inline bool
resp_command_is(const RespCommand *c, const char *name)
{
	return strcmp(c->name, name) == 0;
}

/* Returns true if the command accepts n arguments, including its name. */
static inline bool
resp_has_arity(const RespCommand *c, int n)
{
	return c->arity > 0 ? n == c->arity : n >= -c->arity;
}

/* Returns true if the command reads or writes keys, and so belongs to the shard that has them. */
static inline bool
resp_touches_keys(const RespCommand *c)
{
	return (c->flags & (RESP_READ | RESP_WRITE | RESP_ATOMIC)) != 0;
}

/* Returns true if scripts may call the command. It has to be able to run inside a transaction, and more than once. */
bool resp_is_for_scripts(const RespCommand *c);
/* Returns the keys among the request's arguments. REQUIRES that the arity has been checked. */
RespKeys resp_keys(const RespRequest *r);
/*
 * Returns true if the request treats each key independently: its command is RESP_SIMPLE, or is a SET without a
 * condition or GET. REQUIRES that the arity has been checked.
 */
bool resp_is_simple(const RespRequest *r);
/*
 * Returns the keys that follow their count, which is r->arg[at], or no keys if the count is invalid. This is a helper
 * for RespKeyPositions.find().
 */
RespKeys resp_counted_keys(const RespRequest *r, int at);
/*
 * Returns for how many ms a RESP_TIMEOUT_LAST request may wait. An unlimited or very long timeout gives
 * RESP_DEADLINE_MS. Returns 0 for other commands, and for an invalid timeout.
 */
int resp_wait_ms(const RespRequest *r);
/* Returns the command after `c` in the tables, the first command if `c` is NULL, and NULL after the last one. */
const RespCommand *resp_next(const RespCommand *c);
/*
 * Returns the command with this original name, in any letter case, or NULL. For a name that a client has sent, use
 * resp_renames.h, because commands may be renamed.
 */
const RespCommand *resp_find(Slice name);
/* Returns a subcommand of `parent`, such as "client|list" for the name "list", or NULL if there is none. */
const RespCommand *resp_find_sub(const RespCommand *parent, Slice name);
/*
 * Returns the subcommand that word[1] names, or NULL if it is unknown. c is the command that the first of the n words
 * names. If c is NULL or has no subcommands, or n is 1, the result is c.
 */
const RespCommand *resp_descend(const RespCommand *c, const Slice *word, size_t n);
/* Returns the command or subcommand that a request of n words names, or NULL if there is none. REQUIRES n > 0. */
const RespCommand *resp_find_in_words(const Slice *word, size_t n);

/* ---- resp_anchor.c */
/* Returns the key that decides on which shard a request runs. REQUIRES at least one key. */
Slice resp_routing_key(RespKeys keys);
/* ---- resp_cmd_connection.c */
/* Answer that this port is closed to Redis clients, and close the connection. */
KV_CHECK Status resp_refuse_closed(RespClient *k);
/* Returns true if this node reports its role to the client as master. `leads` says whether it is the leader. */
bool resp_says_master(const RespClient *k, bool leads);
/* ---- resp_cmd_cluster.c */
/* Are keys divided among shards by slots, as in Redis Cluster? */
bool resp_has_slots(void);
/* Returns the shard to which a plain client's request with RESP_NAMES_SLOT goes, and 0 for any other request. */
uint16_t resp_shard_of_named_slot(const RespClient *k, const RespRequest *r);
/* ---- resp_cmd_command.c */
/* Answers CLIENT HELP, or the HELP of another command with subcommands. */
KV_CHECK Status resp_help(RespClient *k, const RespCommand *parent);
/* ---- resp_cmd_script.c */
/*
 * Call this for every request before it is queued or forwarded. It notes the digest of a script in the request, or
 * translates the digest that the request names.
 */
void resp_script_prepare(RespRequest *r);
/*
 * Like resp_script_prepare(), for a request that the client itself has sent. Returns false if the request must not run,
 * because the client expects a debugger.
 */
bool resp_script_admit(RespClient *k, RespRequest *r);

/* ---- resp_cmd_limit.c */
/* Returns Redis' name for the eviction policy that applies to this user's keys in the selected database. */
const char *resp_eviction_policy(const RespClient *k);
/* ---- resp_cmd_server.c */
/* Runs a command that has no effect in kvd, and only answers OK. */
KV_CHECK Status resp_cmd_nothing_to_do(RespClient *k, const RespRequest *r);
/* ---- resp_cmd_range.c */
/* Answers with the error that a value would be longer than max_value_size. */
KV_CHECK Status resp_too_long(RespClient *k);
/* ---- resp_cmd_bits.c */
/* A bit offset in an argument has to be less than this. */
#define RESP_BITS_MAX (INT64_C(1) << 32)
/* Parses a bit offset, and stores it in *at, multiplied by `factor`. Returns false if it is invalid. */
bool resp_bit_offset(Slice arg, int64_t factor, uint64_t *at);

#endif
