/*
 * redis_wire.h - the Redis protocol as a client sees it: commands are written, and answers are read. Pure.
 *
 * libkv needs it for Redis commands, and kvctl for imports and exports. They have different connections, so these
 * functions work on buffers. A value points into the buffer, and an incomplete one is left there until more has
 * arrived.
 */
#ifndef COMMON_REDIS_WIRE_H
#define COMMON_REDIS_WIRE_H

#include "common/bytes.h"

/* Code that builds a tree or JSON of a Redis answer refuses deeper nesting than this. */
#define REDIS_DEPTH_MAX 256

/* The types of Redis answers. The values match enum kv_answer_kind of libkv. */
typedef enum RedisKind {
	REDIS_NULL,
	REDIS_STRING,
	REDIS_ERROR,
	REDIS_INTEGER,
	/* A floating-point number, which may be infinite. It is given as text. */
	REDIS_NUMBER,
	REDIS_BOOLEAN,
	/* An array or a set. */
	REDIS_ARRAY,
	REDIS_MAP
} RedisKind;

/* One value of a Redis answer. The elements of an array or a map are separate values that follow it. */
typedef struct RedisValue {
	RedisKind kind;
	Slice text;
	int64_t integer;
	/* The number of elements that follow an array or a map. A map has two for each pair. */
	size_t count;
} RedisValue;

/*
 * Takes one RESP2 or RESP3 value, without its elements, off the front of *in. Returns NOT_FOUND if the value is
 * incomplete, and PROTOCOL if it is malformed. *in is unchanged after a failure.
 */
KV_CHECK Status redis_take(Slice *in, RedisValue *v);
/*
 * Takes one value with all its elements off the front of *in, and sets *whole to its bytes. It fails as redis_take()
 * does.
 */
KV_CHECK Status redis_take_whole(Slice *in, Slice *whole);
/*
 * Takes a whole answer off the front of *in, and appends it as JSON. Returns BATCH_TOO_LARGE if it is nested too
 * deeply.
 */
KV_CHECK Status redis_put_json(Slice *in, Buf *out);
/*
 * Returns the status that matches the text of a Redis error, or BAD_REQUEST if none does. The text becomes its detail.
 */
KV_CHECK Status redis_failure(Slice text);
KV_CHECK Status redis_put_command(Buf *out, const Slice *word, size_t n);
/* Appends one argument of a command as a bulk string. The caller has already written the command's array header. */
KV_CHECK Status redis_put_word(Buf *out, Slice word);

#endif
