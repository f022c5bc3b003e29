/*
 * resp_stream.h - what the commands on streams share: an open stream, ids in arguments, entries in answers.
 *
 * An opened stream (types/stream.h) has to be closed on every path, also after an error. So a command passes its work
 * as a callback to resp_stream_run(). After a change it saves the stream's *head*, the entry under its key, with a
 * Cause, which names the keyspace notification.
 */
#ifndef BACKEND_RESP_STREAM_H
#define BACKEND_RESP_STREAM_H

#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "resp_version.h"
#include "syntax/resp_word.h"
#include "types/stream.h"

/* A command, and the stream that it works on. */
typedef struct RespStream {
	RespClient *k;
	const RespRequest *r;
	Slice key;
	Collection *c; /* `exists` tells whether there is a stream */
	Stream s;
} RespStream;

/* Open the stream under a key, call `run`, and close it. */
typedef Status (*RespStreamRun)(RespStream *x, void *arg);
KV_CHECK Status resp_stream_run(RespClient *k, const RespRequest *r, Slice key, RespStreamRun run, void *arg);
/* Store the stream, and save its head with this event. */
KV_CHECK Status resp_stream_save(RespStream *x, Cause cause);

/* ---- arguments. BAD_REQUEST: the text is Redis'. */

#define RESP_INVALID_ID "Invalid stream ID specified as stream command argument"

/* "ms-seq" or "ms" */
KV_CHECK Status resp_parse_id(Slice arg, StreamId *id);
/* The same, or "-" for the lowest and "+" for the highest id. */
KV_CHECK Status resp_parse_any_id(Slice arg, StreamId *id);
/* Each end of a range may also be left out, by "(". The ids that come out belong to the range. */
KV_CHECK Status resp_parse_start_id(Slice arg, StreamId *id);
KV_CHECK Status resp_parse_end_id(Slice arg, StreamId *id);
/* Are all arguments from this one on ids? */
KV_CHECK Status resp_check_ids(const RespRequest *r, int from);

/* ---- groups. If *found is false, the command has its answer. */

typedef enum RespNoGroup { NO_KEY_OR_GROUP, NO_GROUP_FOR_KEY, NO_GROUP_TO_READ } RespNoGroup;
KV_CHECK Status resp_find_group(RespStream *x, Slice name, RespNoGroup error, StreamGroup *g, bool *found);
/* The consumer acts now. It is created if it is new, with that event. active: it gets new pending entries. */
KV_CHECK Status resp_see_consumer(RespStream *x, const StreamGroup *g, Slice name, bool active,
								  StreamConsumer *c);
/* The consumer has asked for entries in vain. From Redis 7.2 on, it is seen all the same. This saves the stream. */
KV_CHECK Status resp_see_consumer_in_vain(RespStream *x, const StreamGroup *g, Slice name);
/* Streams keep wall times, because ids show them and a move does not convert them (rule T5). */
int64_t resp_stream_now(const RespClient *k);
/* For so many ms nothing has happened since this time. */
int64_t resp_idle_ms(const RespClient *k, uint64_t since_ms);

/* ---- answers */

KV_CHECK Status resp_stream_id(RespClient *k, StreamId id);
/* An array of the id, and the array of the fields and values. */
KV_CHECK Status resp_stream_entry(RespClient *k, const StreamEntry *e);
/* An array of the n entries from this rank on; `reverse` begins with the last one. */
KV_CHECK Status resp_stream_entries(RespStream *x, uint64_t first, uint64_t n, bool reverse);

#endif
