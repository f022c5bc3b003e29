/*
 * proto_call.h - a CALL with a request id, which its client can repeat (doc/dev/protocol-collections.md).
 *
 * CALL carries Redis commands in kvd's own protocol. If its answer is lost, running an INCR again could count twice.
 * So each try has a random id, which the server logs with the writes in an outcome record. After a lost answer, the
 * client asks what became of that try (*recalls* it), and the server searches the log of `shard` for that record, from
 * the position `since` on. The client sends a new try only if the old one can no longer take effect.
 *
 *   request  u8 database, u8 CallMode, u16 shard, u32 0, u64 since, 16 bytes id, commands
 *   answer   u8 CallVerdict, u8 0, u16 shard, u32 0, u64 since, u64 version, answers
 */
#ifndef COMMON_PROTO_CALL_H
#define COMMON_PROTO_CALL_H

/* The kinds of a CALL request. The numbers are part of the protocol: never renumber them. */
typedef enum CallMode {
	/* The request has no id. Its commands follow the first 8 bytes, and the answer has no header. */
	CALL_PLAIN = 0,
	CALL_TRIES = 1,
	/* The request asks for the outcome of an earlier try with this id, whose answer was lost. */
	CALL_RECALLS = 2
} CallMode;

typedef enum CallVerdict {
	CALL_ANSWERED = 0,
	/*
	 * The try was not applied, and never will be. Try again with a new id, and with the shard and position of this
	 * answer.
	 */
	CALL_NOT_DONE = 1,
	/*
	 * The try was not applied, and the shard cannot log an outcome record for it, so the client has to use CALL_PLAIN.
	 */
	CALL_NEEDS_PLAIN = 2,
	/* The outcome of the try cannot be determined. The reason follows in place of the answers. */
	CALL_UNKNOWN = 3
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

/*
 * This flag in the answer to SHARDS says that keys are hashed, and that a CALL of DBSIZE or FLUSHDB at this node covers
 * all shards.
 */
#define PROTO_SHARDS_CALLS_COVER_ALL 2

#endif
