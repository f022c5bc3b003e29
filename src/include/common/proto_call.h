/*
 * proto_call.h - a CALL with a request id, which its client can repeat (doc/dev/protocol-collections.md).
 *
 * CALL carries Redis commands in kvd's own protocol. If its answer is lost, running an INCR again could count twice.
 * So each try has a random id, which the server logs with the writes as a *note*. After a lost answer, the client asks
 * what became of that try (*recalls* it), and the server searches the log of `shard` for the note, from the position
 * `since` on. The client sends a new try only if the old one can no longer take effect.
 *
 *   request  u8 database, u8 CallMode, u16 shard, u32 0, u64 since, 16 bytes id, commands
 *   answer   u8 CallVerdict, u8 0, u16 shard, u32 0, u64 since, u64 version, answers
 */
#ifndef COMMON_PROTO_CALL_H
#define COMMON_PROTO_CALL_H

/* These numbers travel: never renumber. */
typedef enum CallMode {
	CALL_PLAIN = 0, /* the commands follow the first 8 bytes, and the answer has no head */
	CALL_TRIES = 1,
	CALL_RECALLS = 2 /* the answer to this try was lost */
} CallMode;

typedef enum CallVerdict {
	CALL_ANSWERED = 0,
	CALL_NOT_DONE = 1, /* and it never will be. Try again with a new id, and with this shard and position */
	CALL_NEEDS_PLAIN = 2, /* the same, but that shard has no notes yet */
	CALL_UNKNOWN = 3      /* nobody can tell the outcome. The reason follows in place of the answers */
} CallVerdict;

enum {
	CALL_MODE_AT = 1,
	CALL_SHARD_AT = 2,
	CALL_SINCE_AT = 8,
	CALL_ID_AT = 16,
	CALL_ID_BYTES = 16,
	CALL_REQUEST_HEAD = CALL_ID_AT + CALL_ID_BYTES,
	CALL_VERSION_AT = 16,
	CALL_ANSWER_HEAD = 24
};

/* A flag in the answer to SHARDS: keys are hashed, and a call of DBSIZE or FLUSHDB at this node covers all shards. */
#define PROTO_SHARDS_CALLS_COVER_ALL 2

#endif
