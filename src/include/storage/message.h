/*
 * message.h - the operation MESSAGE, and the causes of operations.
 *
 * PUBLISH is logged as a MESSAGE, so subscribers at all nodes get the messages in one order. A *cause* names the
 * command behind an operation, for Redis' keyspace notifications.
 *
 * A message passes through the log and stores nothing for clients. Its key is always MESSAGE_KEY. Applying it leaves an
 * empty entry there, so kvstore_outcome() tells whether its group took effect. Its value is:
 *
 *   offset size
 *        0    4  length of the channel, 1 to INTERNAL_KEY_MAX
 *        4    .  the channel
 *             .  the payload
 *
 * A channel has the form of an internal key, with a first byte that no stored key has. So channels are watched as keys
 * and ranges of keys are, and no watcher of stored keys meets one. The name after the first byte may be empty.
 */
#ifndef STORAGE_MESSAGE_H
#define STORAGE_MESSAGE_H

#include "storage/entry.h"
#include "storage/op.h"

#define MESSAGE_KEY "\0p"
#define MESSAGE_KEY_SIZE 2
#define MESSAGE_HEADER_SIZE 4

/* The first byte of a channel. The numbers are in the log: never renumber. */
typedef enum ChannelSpace {
	/* The channels of PUBLISH. */
	CHANNEL_PLAIN = 0xc0,
	/* The channels of SPUBLISH. */
	CHANNEL_SHARD = 0xc1,
	/*
	 * This number plus a database's keyspace begins a channel whose name is a key, as clients name it. The message says
	 * that its cause happened to that key. It reports a command whose write was merged with a later one of the same
	 * transaction.
	 */
	CHANNEL_CAUSES = 0xe0
} ChannelSpace;

/*
 * Byte 3 of an operation: the command that it stands for, as far as Redis' keyspace events tell commands apart. Apply
 * ignores it. In the log: never renumber. A reader treats a number that it does not know as CAUSE_KIND.
 */
typedef enum Cause {
	/* The cause follows from the kind and the flags of the operation. */
	CAUSE_KIND = 0,
	/* The operation has no keyspace event of its own. */
	CAUSE_SILENT = 1,
	CAUSE_SET = 2,
	CAUSE_SET_EXPIRE = 3,
	CAUSE_DEL = 4,
	CAUSE_EXPIRE = 5,
	CAUSE_PERSIST = 6,
	CAUSE_INCRBY = 7,
	CAUSE_INCRBYFLOAT = 8,
	CAUSE_APPEND = 9,
	CAUSE_SETRANGE = 10,
	CAUSE_SETBIT = 11,
	CAUSE_RENAME_FROM = 12,
	CAUSE_RENAME_TO = 13,
	CAUSE_MOVE_FROM = 14,
	CAUSE_MOVE_TO = 15,
	CAUSE_COPY_TO = 16,
	CAUSE_INCRBY_EXPIRE = 17,
	CAUSE_RESTORE = 18,
	CAUSE_PFADD = 19,
	/* The causes from here on are commands on collections. If one deletes the key, it has removed the last element. */
	CAUSE_HSET = 20,
	CAUSE_HDEL = 21,
	CAUSE_HINCRBY = 22,
	CAUSE_HINCRBYFLOAT = 23,
	CAUSE_LPUSH = 24,
	CAUSE_RPUSH = 25,
	CAUSE_LPOP = 26,
	CAUSE_RPOP = 27,
	CAUSE_LINSERT = 28,
	CAUSE_LSET = 29,
	CAUSE_LREM = 30,
	CAUSE_LTRIM = 31,
	CAUSE_SORTSTORE = 32,
	CAUSE_SADD = 33,
	CAUSE_SREM = 34,
	CAUSE_SPOP = 35,
	CAUSE_SINTERSTORE = 36,
	CAUSE_SUNIONSTORE = 37,
	CAUSE_SDIFFSTORE = 38,
	CAUSE_ZADD = 39,
	CAUSE_ZINCR = 40,
	CAUSE_ZREM = 41,
	CAUSE_ZREMRANGEBYSCORE = 42,
	CAUSE_ZREMRANGEBYRANK = 43,
	CAUSE_ZREMRANGEBYLEX = 44,
	CAUSE_ZPOPMIN = 45,
	CAUSE_ZPOPMAX = 46,
	CAUSE_ZINTERSTORE = 47,
	CAUSE_ZUNIONSTORE = 48,
	CAUSE_ZDIFFSTORE = 49,
	CAUSE_ZRANGESTORE = 50,
	CAUSE_GEORADIUSSTORE = 51,
	CAUSE_GEOSEARCHSTORE = 52,
	CAUSE_XADD = 53,
	CAUSE_XTRIM = 54,
	CAUSE_XDEL = 55,
	CAUSE_XSETID = 56,
	CAUSE_XGROUP_CREATE = 57,
	CAUSE_XGROUP_SETID = 58,
	CAUSE_XGROUP_DESTROY = 59,
	CAUSE_XGROUP_CREATECONSUMER = 60,
	CAUSE_XGROUP_DELCONSUMER = 61,
	CAUSE_HEXPIRE = 62,
	CAUSE_HPERSIST = 63,
	CAUSE_HEXPIRED = 64,
	/* A cache has evicted the key, which may have any type. */
	CAUSE_EVICTED = 65,
	CAUSE_JSON_SET = 66,
	CAUSE_JSON_MSET = 67,
	CAUSE_JSON_MERGE = 68,
	CAUSE_JSON_DEL = 69,
	CAUSE_JSON_CLEAR = 70,
	CAUSE_JSON_TOGGLE = 71,
	CAUSE_JSON_NUMINCRBY = 72,
	CAUSE_JSON_NUMMULTBY = 73,
	CAUSE_JSON_STRAPPEND = 74,
	CAUSE_JSON_ARRAPPEND = 75,
	CAUSE_JSON_ARRINSERT = 76,
	CAUSE_JSON_ARRPOP = 77,
	CAUSE_JSON_ARRTRIM = 78,
	CAUSE_FIRST_TYPED = CAUSE_HSET,
	CAUSE_LAST = CAUSE_JSON_ARRTRIM
} Cause;

/* Does the event "del" follow this cause, if that has deleted its key? Redis reports none after json.del. */
static inline bool
cause_is_followed_by_del(Cause cause)
{
	return cause >= CAUSE_FIRST_TYPED && cause != CAUSE_JSON_DEL;
}

static inline Slice
message_key(void)
{
	return slice_of(MESSAGE_KEY, MESSAGE_KEY_SIZE);
}

/* Returns the channel of an OP_MESSAGE. This function and the next two REQUIRE a well-formed operation. */
static inline Slice
message_channel(const Op *op)
{
	return slice_of(op->value.data + MESSAGE_HEADER_SIZE, get_u32(op->value.data));
}

static inline Slice
message_payload(const Op *op)
{
	size_t before = MESSAGE_HEADER_SIZE + get_u32(op->value.data);

	return slice_of(op->value.data + before, op->value.len - before);
}

/* Returns what a watcher's keys and ranges are compared with: the channel of a message, or else the operation's key. */
static inline Slice
op_watched_key(const Op *op)
{
	return op->kind == OP_MESSAGE ? message_channel(op) : op->key;
}

/* Returns true if this first byte belongs to a channel, and not to a stored key. */
static inline bool
is_channel_space(uint8_t space)
{
	return space == CHANNEL_PLAIN || space == CHANNEL_SHARD ||
		   (space >= CHANNEL_CAUSES + KEYSPACE_USER && space <= CHANNEL_CAUSES + KEYSPACE_LAST);
}

/* Makes *op an OP_MESSAGE. Its value is built in `value`, which is cleared first. May return OUT_OF_MEMORY. */
KV_CHECK Status message_make(uint8_t space, Slice name, Slice payload, Buf *value, Op *op);
/* Returns true if an OP_MESSAGE is well formed. op_is_sound() calls this. */
bool message_is_sound(const Op *op);
/* Returns the cause of an operation with these header fields. The result is never CAUSE_KIND. */
Cause cause_of(OpKind kind, uint8_t flags, uint8_t cause);

#endif
