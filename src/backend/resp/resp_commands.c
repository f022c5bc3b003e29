/*
 * resp_commands.c - the table of commands: dispatch, the wrong number of arguments and COMMAND follow from it.
 */
#include "resp_commands.h"

/* Sorted by group. */
const RespCommand resp_commands[] = {
	/* bitmap */
	{ "bitcount", resp_cmd_bitcount, -2, RESP_READ, 1, 1, 1, PROTO_GET, "bitmap",
	  "key [start end [BYTE|BIT]]", "Counts the ones in a value." },
	{ "bitfield", resp_cmd_bitfield, -2, RESP_ATOMIC, 1, 1, 1, PROTO_PUT, "bitmap",
	  "key [GET type offset] [SET type offset value] [INCRBY type offset increment] [OVERFLOW "
	  "[WRAP|SAT|FAIL]]",
	  "Reads and changes numbers of any width in a value." },
	{ "bitfield_ro", resp_cmd_bitfield_ro, -2, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_GET, "bitmap",
	  "key [GET type offset ...]", "Reads numbers of any width in a value." },
	{ "bitop", resp_cmd_bitop, -4, RESP_ATOMIC, 2, -1, 1, PROTO_PUT, "bitmap",
	  "AND|OR|XOR|NOT destkey key [key ...]", "Combines the bits of values and stores the result." },
	{ "bitpos", resp_cmd_bitpos, -3, RESP_READ, 1, 1, 1, PROTO_GET, "bitmap",
	  "key bit [start [end [BYTE|BIT]]]", "Returns the place of the first 0 or 1 in a value." },
	{ "getbit", resp_cmd_getbit, 3, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "bitmap", "key offset",
	  "Returns a bit of a value." },
	{ "setbit", resp_cmd_setbit, 4, RESP_ATOMIC, 1, 1, 1, PROTO_PUT, "bitmap", "key offset value",
	  "Sets a bit of a value and returns the one before." },
	/* cluster */
	{ "asking", resp_cmd_cluster_mode, 1, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_CLUSTER,
	  "cluster", "", "Does nothing: slots move at once." },
	{ "cluster", resp_cmd_cluster_mode, -2, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_CLUSTER, "cluster", "",
	  "Commands about slots, where there are several shards." },
	{ "cluster|countkeysinslot", resp_cmd_cluster_countkeysinslot, 3, RESP_READ, 0, 0, 0, PROTO_COUNT,
	  "cluster", "slot", "Returns how many keys of this shard have a slot." },
	{ "cluster|info", resp_cmd_cluster_info, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "cluster", "",
	  "Returns how many nodes and shards there are." },
	{ "cluster|keyslot", resp_cmd_cluster_keyslot, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "cluster", "key",
	  "Returns the slot of a key." },
	{ "cluster|myid", resp_cmd_cluster_myid, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "cluster", "",
	  "Returns the id of this node." },
	{ "cluster|nodes", resp_cmd_cluster_nodes, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "cluster", "",
	  "Returns the nodes and their slots as lines of text." },
	{ "cluster|shards", resp_cmd_cluster_shards, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "cluster", "",
	  "Returns the shards, their slots and nodes." },
	{ "cluster|slots", resp_cmd_cluster_slots, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "cluster", "",
	  "Returns which nodes have which slots." },
	{ "kvd", resp_cmd_kvd_passed, -2, RESP_ALONE | RESP_PARENT | RESP_NO_MULTI, 0, 0, 0, PROTO_CLUSTER,
	  "cluster", "", "Commands by which a node passes requests on to the leader." },
	{ "kvd|auth", resp_cmd_kvd_auth, 3, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_AUTH, "cluster", "payload",
	  "Proves that the client is another node, and tells for whom it passes requests on." },
	{ "kvd|passed", resp_cmd_kvd_passed, 2, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_HELLO, "cluster", "",
	  "Says that requests were passed on: they go no further." },
	{ "kvd|shard", resp_cmd_kvd_shard, 3, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_SHARDS, "cluster", "id",
	  "Refuses unless this node belongs to the shard." },
	{ "kvd|versions", resp_cmd_kvd_versions, -3, RESP_READ | RESP_NO_MULTI, 0, 0, 0, PROTO_MGET, "cluster",
	  "internal-key [internal-key ...]", "Returns the versions of keys." },
	{ "kvd|watched", resp_cmd_kvd_watched, -4, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_BATCH, "cluster",
	  "internal-key version [internal-key version ...]", "As WATCH, at versions that were seen before." },
	{ "readonly", resp_cmd_cluster_mode, 1, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_CLUSTER,
	  "cluster", "", "Does nothing: followers answer reads as the leader would." },
	{ "readwrite", resp_cmd_cluster_mode, 1, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_CLUSTER,
	  "cluster", "", "Does nothing: followers answer reads as the leader would." },
	/* connection */
	{ "auth", resp_cmd_auth, -2, RESP_ALONE | RESP_FAST | RESP_NO_MULTI, 0, 0, 0, PROTO_PING, "connection",
	  "[username] password", "Logs the client in." },
	{ "client", resp_cmd_client_id, -2, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_PING, "connection", "",
	  "Commands about connections." },
	{ "client|getname", resp_cmd_client_getname, 2, RESP_ALONE, 0, 0, 0, PROTO_PING, "connection", "",
	  "Returns the name of the connection." },
	{ "client|id", resp_cmd_client_id, 2, RESP_ALONE, 0, 0, 0, PROTO_PING, "connection", "",
	  "Returns the number of the connection." },
	{ "client|info", resp_cmd_client_info, 2, RESP_ALONE, 0, 0, 0, PROTO_PING, "connection", "",
	  "Describes the connection." },
	{ "client|kill", resp_cmd_client_kill, -3, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_PING, "connection",
	  "[ip:port] [ID client-id] [ADDR ip:port] [SKIPME [YES|NO]]",
	  "Ends connections: with their next request, which is not carried out." },
	{ "client|list", resp_cmd_client_list, -2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_PING, "connection",
	  "[TYPE type] [ID client-id ...]", "Describes connections." },
	{ "client|no-evict", resp_cmd_client_no_evict, 3, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_PING,
	  "connection", "ON|OFF", "Does nothing: nobody is evicted." },
	{ "client|reply", resp_cmd_client_reply, 3, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_PING, "connection",
	  "ON|OFF|SKIP", "Sets whether the connection gets answers." },
	{ "client|setinfo", resp_cmd_client_setinfo, 4, RESP_ALONE, 0, 0, 0, PROTO_PING, "connection",
	  "LIB-NAME|LIB-VER value", "Takes what a library tells of itself." },
	{ "client|setname", resp_cmd_client_setname, 3, RESP_ALONE, 0, 0, 0, PROTO_PING, "connection",
	  "connection-name", "Names the connection." },
	{ "echo", resp_cmd_echo, 2, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_PING, "connection",
	  "message", "Returns the message." },
	{ "hello", resp_cmd_hello, -1, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, 0, 0, 0, PROTO_PING, "connection",
	  "[protover [AUTH username password] [SETNAME clientname]]", "Chooses the version of the protocol." },
	{ "ping", resp_cmd_ping, -1, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_PING, "connection",
	  "[message]", "Returns PONG, or the message." },
	{ "quit", resp_cmd_quit, -1, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, 0, 0, 0, PROTO_PING, "connection", "",
	  "Closes the connection." },
	{ "reset", resp_cmd_reset, 1, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, 0, 0, 0, PROTO_PING, "connection",
	  "", "Makes the connection as it was at first." },
	{ "select", resp_cmd_select, 2, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_PING, "connection",
	  "index", "Changes the database of this connection." },
	/* generic */
	{ "copy", resp_cmd_copy, -3, RESP_ATOMIC, 1, 2, 1, PROTO_PUT, "generic",
	  "source destination [DB destination-db] [REPLACE]",
	  "Copies the value and deadline of a key to another key." },
	{ "dbsize", resp_cmd_dbsize, 1, RESP_READ, 0, 0, 0, PROTO_COUNT, "generic", "",
	  "Returns the number of keys in the database." },
	{ "del", resp_cmd_del, -2, RESP_WRITE, 1, -1, 1, PROTO_DELETE, "generic", "key [key ...]",
	  "Deletes keys and returns how many there were." },
	{ "exists", resp_cmd_exists, -2, RESP_READ | RESP_FAST, 1, -1, 1, PROTO_GET, "generic", "key [key ...]",
	  "Returns how many of the keys exist." },
	{ "expire", resp_cmd_expire, -3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_PUT, "generic",
	  "key seconds [NX|XX|GT|LT]", "Sets how long a key lives, in seconds." },
	{ "expireat", resp_cmd_expire, -3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_PUT, "generic",
	  "key unix-time-seconds [NX|XX|GT|LT]", "Sets when a key expires, in seconds since 1970." },
	{ "expiretime", resp_cmd_expiretime, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "generic", "key",
	  "Returns when a key expires, in seconds since 1970." },
	{ "flushall", resp_cmd_flush, -1, RESP_WRITE, 0, 0, 0, PROTO_DELETE_RANGE, "generic", "[ASYNC|SYNC]",
	  "Deletes all keys of all databases." },
	{ "flushdb", resp_cmd_flush, -1, RESP_WRITE, 0, 0, 0, PROTO_DELETE_RANGE, "generic", "[ASYNC|SYNC]",
	  "Deletes all keys of the database." },
	{ "keys", resp_cmd_keys, 2, RESP_READ, 0, 0, 0, PROTO_SCAN, "generic", "pattern",
	  "Returns all keys that match a pattern." },
	{ "move", resp_cmd_move, 3, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_PUT, "generic", "key db",
	  "Moves a key to another database." },
	{ "object", resp_cmd_object_encoding, -2, RESP_READ | RESP_PARENT, 0, 0, 0, PROTO_GET, "generic",
	  "ENCODING key", "Tells how Redis would store a value." },
	{ "object|encoding", resp_cmd_object_encoding, 3, RESP_READ, 2, 2, 1, PROTO_GET, "generic", "key",
	  "Tells how Redis would store a value." },
	{ "persist", resp_cmd_persist, 2, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_PUT, "generic", "key",
	  "Removes the deadline of a key." },
	{ "pexpire", resp_cmd_expire, -3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_PUT, "generic",
	  "key milliseconds [NX|XX|GT|LT]", "Sets how long a key lives, in milliseconds." },
	{ "pexpireat", resp_cmd_expire, -3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_PUT, "generic",
	  "key unix-time-milliseconds [NX|XX|GT|LT]", "Sets when a key expires, in milliseconds since 1970." },
	{ "pexpiretime", resp_cmd_pexpiretime, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "generic", "key",
	  "Returns when a key expires, in milliseconds since 1970." },
	{ "pttl", resp_cmd_pttl, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "generic", "key",
	  "Returns how long a key lives on, in milliseconds." },
	{ "randomkey", resp_cmd_randomkey, 1, RESP_READ, 0, 0, 0, PROTO_SCAN, "generic", "",
	  "Returns a random key." },
	{ "rename", resp_cmd_rename, 3, RESP_ATOMIC, 1, 2, 1, PROTO_PUT, "generic", "key newkey",
	  "Renames a key; a key with the new name is replaced." },
	{ "renamenx", resp_cmd_renamenx, 3, RESP_ATOMIC | RESP_FAST, 1, 2, 1, PROTO_PUT, "generic", "key newkey",
	  "Renames a key unless there is one with the new name." },
	{ "scan", resp_cmd_scan, -2, RESP_READ, 0, 0, 0, PROTO_SCAN, "generic",
	  "cursor [MATCH pattern] [COUNT count] [TYPE type]",
	  "Returns some keys, and a cursor for the next ones." },
	{ "swapdb", resp_cmd_swapdb, 3, RESP_ATOMIC | RESP_NO_MULTI, 0, 0, 0, PROTO_PUT, "generic",
	  "index1 index2", "Exchanges the keys of two databases." },
	{ "touch", resp_cmd_exists, -2, RESP_READ | RESP_FAST, 1, -1, 1, PROTO_GET, "generic", "key [key ...]",
	  "Returns how many of the keys exist." },
	{ "ttl", resp_cmd_ttl, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "generic", "key",
	  "Returns how long a key lives on, in seconds." },
	{ "type", resp_cmd_type, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "generic", "key",
	  "Returns the type of a value, which is a string." },
	{ "unlink", resp_cmd_del, -2, RESP_WRITE, 1, -1, 1, PROTO_DELETE, "generic", "key [key ...]",
	  "Deletes keys and returns how many there were." },
	{ "wait", resp_cmd_wait, 3, RESP_ALONE | RESP_LEADER, 0, 0, 0, PROTO_PING, "generic",
	  "numreplicas timeout", "Waits until other nodes have what this connection has written." },
	/* pubsub */
	{ "psubscribe", resp_cmd_subscribe, -2, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_CLUSTER, "pubsub",
	  "pattern [pattern ...]", "Listens to the channels of Sentinel that match a pattern." },
	{ "punsubscribe", resp_cmd_unsubscribe, -1, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_CLUSTER, "pubsub",
	  "[pattern ...]", "Stops listening to patterns." },
	{ "subscribe", resp_cmd_subscribe, -2, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_CLUSTER, "pubsub",
	  "channel [channel ...]", "Listens to channels of Sentinel; there are no others." },
	{ "unsubscribe", resp_cmd_unsubscribe, -1, RESP_ALONE | RESP_NO_MULTI, 0, 0, 0, PROTO_CLUSTER, "pubsub",
	  "[channel ...]", "Stops listening to channels." },
	/* scripting */
	{ "eval", resp_cmd_eval, -3, RESP_ATOMIC, 3, 3, 1, PROTO_PUT, "scripting",
	  "script numkeys [key ...] [arg ...]", "Runs one of the known scripts for locks and counters." },
	{ "evalsha", resp_cmd_eval, -3, RESP_ATOMIC, 3, 3, 1, PROTO_PUT, "scripting",
	  "sha1 numkeys [key ...] [arg ...]", "The same by the digest of the script." },
	{ "function", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_PING, "scripting", "",
	  "Commands about functions." },
	{ "function|flush", resp_cmd_nothing_to_do, -2, RESP_ALONE, 0, 0, 0, PROTO_PING, "scripting",
	  "[ASYNC|SYNC]", "Does nothing: there are no functions." },
	{ "script", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_PING, "scripting", "",
	  "Commands about scripts." },
	{ "script|exists", resp_cmd_script_exists, -3, RESP_ALONE | RESP_PURE, 0, 0, 0, PROTO_PING, "scripting",
	  "sha1 [sha1 ...]", "Tells which scripts EVALSHA knows." },
	{ "script|flush", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PURE, 0, 0, 0, PROTO_PING, "scripting",
	  "[ASYNC|SYNC]", "Does nothing: the scripts that are known stay so." },
	{ "script|load", resp_cmd_script_load, 3, RESP_ALONE | RESP_PURE, 0, 0, 0, PROTO_PING, "scripting",
	  "script", "Returns the digest by which EVALSHA knows a script." },
	/* sentinel */
	{ "sentinel", resp_cmd_sentinel_masters, -2, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_CLUSTER, "sentinel",
	  "", "Commands for clients that look for the leader." },
	{ "sentinel|ckquorum", resp_cmd_sentinel_ckquorum, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel",
	  "master-name", "Tells whether enough nodes are up for an election." },
	{ "sentinel|get-master-addr-by-name", resp_cmd_sentinel_address, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER,
	  "sentinel", "master-name", "Returns host and port of the leader." },
	{ "sentinel|master", resp_cmd_sentinel_master, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel",
	  "master-name", "Describes the leader." },
	{ "sentinel|masters", resp_cmd_sentinel_masters, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel", "",
	  "Describes the leader." },
	{ "sentinel|myid", resp_cmd_sentinel_myid, 2, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel", "",
	  "Returns the id of this node." },
	{ "sentinel|replicas", resp_cmd_sentinel_replicas, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel",
	  "master-name", "Describes the followers." },
	{ "sentinel|sentinels", resp_cmd_sentinel_sentinels, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel",
	  "master-name", "Describes the other nodes." },
	{ "sentinel|slaves", resp_cmd_sentinel_replicas, 3, RESP_ALONE, 0, 0, 0, PROTO_CLUSTER, "sentinel",
	  "master-name", "Describes the followers." },
	/* server */
	{ "acl", resp_cmd_acl_whoami, -2, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_PING, "server", "",
	  "Commands about users." },
	{ "acl|whoami", resp_cmd_acl_whoami, 2, RESP_ALONE, 0, 0, 0, PROTO_PING, "server", "",
	  "Returns the name of the user." },
	{ "bgsave", resp_cmd_bgsave, -1, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_CHECKPOINT, "server",
	  "[SCHEDULE]", "Begins to write what is in memory to tables." },
	{ "command", resp_cmd_command, -1, RESP_ALONE | RESP_PARENT, 0, 0, 0, PROTO_PING, "server", "",
	  "Describes all commands." },
	{ "command|count", resp_cmd_command_count, 2, RESP_ALONE, 0, 0, 0, PROTO_PING, "server", "",
	  "Returns the number of commands." },
	{ "command|docs", resp_cmd_command_docs, -2, RESP_ALONE, 0, 0, 0, PROTO_PING, "server",
	  "[command-name ...]", "Documents commands." },
	{ "command|getkeys", resp_cmd_command_getkeys, -4, RESP_ALONE, 0, 0, 0, PROTO_PING, "server",
	  "command [arg ...]", "Returns the keys in a request." },
	{ "command|info", resp_cmd_command_info, -2, RESP_ALONE, 0, 0, 0, PROTO_PING, "server",
	  "[command-name ...]", "Describes commands for programs." },
	{ "command|list", resp_cmd_command_list, -2, RESP_ALONE, 0, 0, 0, PROTO_PING, "server",
	  "[FILTERBY [MODULE module-name|ACLCAT category|PATTERN pattern]]", "Lists the names of commands." },
	{ "config", resp_cmd_config_get, -2, RESP_ALONE | RESP_ADMIN | RESP_PARENT, 0, 0, 0, PROTO_CONFIG,
	  "server", "", "Commands about settings." },
	{ "config|get", resp_cmd_config_get, -3, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_CONFIG, "server",
	  "parameter [parameter ...]", "Returns settings under the names that Redis has." },
	{ "config|resetstat", resp_cmd_nothing_to_do, 2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_CONFIG, "server",
	  "", "Does nothing: figures only grow." },
	{ "config|set", resp_cmd_config_set, -4, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_CONFIG, "server",
	  "parameter value [parameter value ...]", "Changes settings under the names that Redis has." },
	{ "info", resp_cmd_info, -1, RESP_ALONE, 0, 0, 0, PROTO_STATS, "server", "[section ...]",
	  "Returns figures of the server." },
	{ "lastsave", resp_cmd_lastsave, 1, RESP_ALONE | RESP_FAST, 0, 0, 0, PROTO_PING, "server", "",
	  "Returns the present time: all that is written is saved." },
	{ "latency", resp_cmd_none, -2, RESP_ALONE | RESP_ADMIN | RESP_PARENT, 0, 0, 0, PROTO_STATS, "server", "",
	  "Commands about slow moments." },
	{ "latency|latest", resp_cmd_none, 2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_STATS, "server", "",
	  "Returns nothing: see kvctl stats." },
	{ "latency|reset", resp_cmd_zero, -2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_STATS, "server",
	  "[event ...]", "Does nothing." },
	{ "memory", resp_cmd_memory_usage, -2, RESP_READ | RESP_PARENT, 0, 0, 0, PROTO_GET, "server", "",
	  "Commands about memory." },
	{ "memory|usage", resp_cmd_memory_usage, -3, RESP_READ, 2, 2, 1, PROTO_GET, "server",
	  "key [SAMPLES count]", "Returns how many bytes a key and its value take." },
	{ "module", resp_cmd_none, -2, RESP_ALONE | RESP_ADMIN | RESP_PARENT, 0, 0, 0, PROTO_PING, "server", "",
	  "Commands about modules." },
	{ "module|list", resp_cmd_none, 2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_PING, "server", "",
	  "Returns an empty list: there are no modules." },
	{ "role", resp_cmd_role, 1, RESP_ALONE | RESP_FAST, 0, 0, 0, PROTO_CLUSTER, "server", "",
	  "Tells whether this node leads, and where the others are." },
	{ "save", resp_cmd_save, 1, RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI, 0, 0, 0, PROTO_CHECKPOINT, "server",
	  "", "Writes what is in memory to tables." },
	{ "slowlog", resp_cmd_none, -2, RESP_ALONE | RESP_ADMIN | RESP_PARENT, 0, 0, 0, PROTO_STATS, "server", "",
	  "Commands about slow requests." },
	{ "slowlog|get", resp_cmd_none, -2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_STATS, "server", "[count]",
	  "Returns an empty list: slow requests are not kept." },
	{ "slowlog|len", resp_cmd_zero, 2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_STATS, "server", "",
	  "Returns 0." },
	{ "slowlog|reset", resp_cmd_nothing_to_do, 2, RESP_ALONE | RESP_ADMIN, 0, 0, 0, PROTO_STATS, "server", "",
	  "Does nothing." },
	{ "time", resp_cmd_time, 1, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_PING, "server", "",
	  "Returns the time of the server." },
	/* string */
	{ "append", resp_cmd_append, 3, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_PUT, "string", "key value",
	  "Appends to the value of a key and returns its length." },
	{ "decr", resp_cmd_decr, 2, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_INCR, "string", "key",
	  "Subtracts one from a number." },
	{ "decrby", resp_cmd_decrby, 3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_INCR, "string", "key decrement",
	  "Subtracts from a number." },
	{ "get", resp_cmd_get, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "string", "key",
	  "Returns the value of a key." },
	{ "getdel", resp_cmd_getdel, 2, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_DELETE, "string", "key",
	  "Returns the value of a key and deletes it." },
	{ "getex", resp_cmd_getex, -2, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_GET, "string",
	  "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST]",
	  "Returns the value of a key and sets when it expires." },
	{ "getrange", resp_cmd_getrange, 4, RESP_READ, 1, 1, 1, PROTO_GET, "string", "key start end",
	  "Returns a part of the value of a key." },
	{ "getset", resp_cmd_getset, 3, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_PUT, "string", "key value",
	  "Sets the value of a key and returns the one before." },
	{ "incr", resp_cmd_incr, 2, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_INCR, "string", "key",
	  "Adds one to a number." },
	{ "incrby", resp_cmd_incrby, 3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_INCR, "string", "key increment",
	  "Adds to a number." },
	{ "incrbyfloat", resp_cmd_incrbyfloat, 3, RESP_ATOMIC | RESP_FAST, 1, 1, 1, PROTO_INCR, "string",
	  "key increment", "Adds to a number that may have a fraction." },
	{ "lcs", resp_cmd_lcs, -3, RESP_READ, 1, 2, 1, PROTO_GET, "string",
	  "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]",
	  "Returns the longest common subsequence of two values." },
	{ "mget", resp_cmd_mget, -2, RESP_READ | RESP_FAST, 1, -1, 1, PROTO_MGET, "string", "key [key ...]",
	  "Returns the values of keys." },
	{ "mset", resp_cmd_mset, -3, RESP_WRITE, 1, -1, 2, PROTO_BATCH, "string", "key value [key value ...]",
	  "Sets the values of keys, all at once." },
	{ "msetnx", resp_cmd_msetnx, -3, RESP_WRITE, 1, -1, 2, PROTO_BATCH, "string", "key value [key value ...]",
	  "Sets the values of keys if none of them exists." },
	{ "psetex", resp_cmd_psetex, 4, RESP_WRITE, 1, 1, 1, PROTO_PUT, "string", "key milliseconds value",
	  "Sets the value of a key, and how long it lives." },
	{ "set", resp_cmd_set, -3, RESP_WRITE, 1, 1, 1, PROTO_PUT, "string",
	  "key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT "
	  "unix-time-milliseconds|KEEPTTL]",
	  "Sets the value of a key." },
	{ "setex", resp_cmd_setex, 4, RESP_WRITE, 1, 1, 1, PROTO_PUT, "string", "key seconds value",
	  "Sets the value of a key, and how long it lives." },
	{ "setnx", resp_cmd_setnx, 3, RESP_WRITE | RESP_FAST, 1, 1, 1, PROTO_PUT, "string", "key value",
	  "Sets the value of a key unless it exists." },
	{ "setrange", resp_cmd_setrange, 4, RESP_ATOMIC, 1, 1, 1, PROTO_PUT, "string", "key offset value",
	  "Overwrites a part of the value of a key." },
	{ "strlen", resp_cmd_strlen, 2, RESP_READ | RESP_FAST, 1, 1, 1, PROTO_GET, "string", "key",
	  "Returns the length of a value." },
	{ "substr", resp_cmd_getrange, 4, RESP_READ, 1, 1, 1, PROTO_GET, "string", "key start end",
	  "Returns a part of the value of a key: GETRANGE." },
	/* transactions */
	{ "discard", resp_cmd_discard, 1, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, 0, 0, 0, PROTO_BATCH,
	  "transactions", "", "Forgets the commands since MULTI, and what is watched." },
	{ "exec", resp_cmd_exec, 1, RESP_ALONE | RESP_AT_ONCE, 0, 0, 0, PROTO_BATCH, "transactions", "",
	  "Carries out the commands since MULTI as one." },
	{ "multi", resp_cmd_multi, 1, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, 0, 0, 0, PROTO_BATCH, "transactions",
	  "", "Begins a transaction: the commands that follow wait for EXEC." },
	{ "unwatch", resp_cmd_unwatch, 1, RESP_ALONE | RESP_PURE | RESP_FAST, 0, 0, 0, PROTO_BATCH,
	  "transactions", "", "Watches no keys any more." },
	{ "watch", resp_cmd_watch, -2, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, 1, -1, 1, PROTO_BATCH,
	  "transactions", "key [key ...]",
	  "Has the next EXEC do nothing if one of these keys is changed until then." },
	{ 0 },
};

#define SLOTS 512 /* a power of two, at least twice the commands */

static uint8_t
lower(uint8_t c)
{
	return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

static uint32_t
hash_on(uint32_t h, Slice s)
{
	for (size_t i = 0; i < s.len; i++)
		h = (h ^ lower(s.data[i])) * 16777619U;
	return h;
}

/* Is `name` a, without regard to its case? */
static bool
same(const char *name, size_t len, Slice a)
{
	if (a.len != len)
		return false;
	for (size_t i = 0; i < len; i++)
		if ((uint8_t) name[i] != lower(a.data[i]))
			return false;
	return true;
}

/* Places in the table, plus one; 0 is free. Made by the first look-up of a process. */
static uint16_t slots[SLOTS];

static void
fill(void)
{
	for (uint16_t i = 0; resp_commands[i].name != NULL; i++) {
		uint32_t at = hash_on(0, slice_str(resp_commands[i].name));

		while (slots[at % SLOTS] != 0)
			at++;
		slots[at % SLOTS] = (uint16_t) (i + 1);
	}
}

/* parent: "" or "client|". */
static const RespCommand *
find(const char *parent, Slice name)
{
	size_t before = strlen(parent);
	uint32_t at = hash_on(hash_on(0, slice_str(parent)), name);

	if (slots[hash_on(0, slice_str(resp_commands[0].name)) % SLOTS] == 0)
		fill();
	for (; slots[at % SLOTS] != 0; at++) {
		const RespCommand *c = &resp_commands[slots[at % SLOTS] - 1];
		size_t len = strlen(c->name);

		if (len == before + name.len && memcmp(c->name, parent, before) == 0 &&
			same(c->name + before, len - before, name))
			return c;
	}
	return NULL;
}

const RespCommand *
resp_find(Slice name)
{
	return find("", name);
}

const RespCommand *
resp_find_sub(const RespCommand *parent, Slice name)
{
	char before[32];
	size_t len = strlen(parent->name);

	if (len + 2 > sizeof before)
		return NULL;
	memcpy(before, parent->name, len);
	memcpy(before + len, "|", 2);
	return find(before, name);
}
