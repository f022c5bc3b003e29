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

/* Answers that are nested deeper are refused by those who build a tree of them. */
#define REDIS_DEPTH_MAX 256

/* As enum kv_answer_kind of libkv. */
typedef enum RedisKind {
	REDIS_NULL,
	REDIS_STRING,
	REDIS_ERROR,
	REDIS_INTEGER,
	REDIS_NUMBER, /* with a fraction, or infinite: its text */
	REDIS_BOOLEAN,
	REDIS_ARRAY, /* also a set */
	REDIS_MAP
} RedisKind;

/* One value without the elements that follow it. */
typedef struct RedisValue {
	RedisKind kind;
	Slice text;
	int64_t integer;
	size_t count; /* of those elements; a map has two for each pair */
} RedisValue;

/* Take a value off the front of RESP2 or RESP3. NOT_FOUND: it has not come whole. PROTOCOL. Then *in stays. */
KV_CHECK Status redis_take(Slice *in, RedisValue *v);
/* The same with all its elements. *whole: its bytes. */
KV_CHECK Status redis_take_whole(Slice *in, Slice *whole);
/* Take a whole answer, and append it as JSON. BATCH_TOO_LARGE: it is nested too deeply. */
KV_CHECK Status redis_put_json(Slice *in, Buf *out);
/* The status that the text of an error stands for, with that text as its detail. */
KV_CHECK Status redis_failure(Slice text);
KV_CHECK Status redis_put_command(Buf *out, const Slice *word, size_t n);
/* One word of a command whose first line is written by hand. */
KV_CHECK Status redis_put_word(Buf *out, Slice word);

#endif
