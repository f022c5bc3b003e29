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
	/* The collection under `key`. Its member `exists` tells whether there is a stream. */
	Collection *c;
	Stream s;
} RespStream;

/*
 * The work of a command on an open stream. resp_stream_run() opens the stream under a key, calls this, and closes it.
 */
typedef Status (*RespStreamRun)(RespStream *x, void *arg);
KV_CHECK Status resp_stream_run(RespClient *k, const RespRequest *r, Slice key, RespStreamRun run, void *arg);
/* Store the changed stream under its key. `cause` names the keyspace notification. */
KV_CHECK Status resp_stream_save(RespStream *x, Cause cause);

/* ---- arguments. A malformed one gives BAD_REQUEST with Redis' error text */

#define RESP_INVALID_ID "Invalid stream ID specified as stream command argument"

/* Parse an entry id of the form "ms-seq" or "ms". */
KV_CHECK Status resp_parse_id(Slice arg, StreamId *id);
/* Like resp_parse_id(), but it also takes "-" for the lowest and "+" for the highest id. */
KV_CHECK Status resp_parse_any_id(Slice arg, StreamId *id);
/*
 * Parse the start, or the end, of a range of ids. A leading "(" makes it exclusive. The resulting id is always
 * inclusive.
 */
KV_CHECK Status resp_parse_start_id(Slice arg, StreamId *id);
KV_CHECK Status resp_parse_end_id(Slice arg, StreamId *id);
/* Returns BAD_REQUEST unless all arguments from the index `from` on are entry ids. */
KV_CHECK Status resp_check_ids(const RespRequest *r, int from);

/* ---- groups. If resp_find_group() sets *found to false, it has answered the command with a NOGROUP error */

typedef enum RespNoGroup { NO_KEY_OR_GROUP, NO_GROUP_FOR_KEY, NO_GROUP_TO_READ } RespNoGroup;
KV_CHECK Status resp_find_group(RespStream *x, Slice name, RespNoGroup error, StreamGroup *g, bool *found);
/*
 * Record that a consumer was seen now, and return it in *c. A new one is created, with its keyspace notification.
 * `active` says that it gets new pending entries.
 */
KV_CHECK Status resp_see_consumer(RespStream *x, const StreamGroup *g, Slice name, bool active,
								  StreamConsumer *c);
/*
 * Record that a consumer has asked for entries and got none. From Redis 7.2 on, that counts as being seen. If anything
 * changes, this saves the stream.
 */
KV_CHECK Status resp_see_consumer_in_vain(RespStream *x, const StreamGroup *g, Slice name);
/*
 * Returns the command's time in ms since 1970. Streams keep wall times, because ids show them, and a move between
 * shards does not convert them (rule T5).
 */
int64_t resp_stream_now(const RespClient *k);
/* Returns the milliseconds since the wall time since_ms, or 0 if that is in the future. */
int64_t resp_idle_ms(const RespClient *k, uint64_t since_ms);

/* ---- answers */

KV_CHECK Status resp_stream_id(RespClient *k, StreamId id);
/* Append an entry as an array of two: its id, and the array of its fields and values. */
KV_CHECK Status resp_stream_entry(RespClient *k, const StreamEntry *e);
/* Append an array of the n entries from the index `first` on. With `reverse`, the last of them comes first. */
KV_CHECK Status resp_stream_entries(RespStream *x, uint64_t first, uint64_t n, bool reverse);

#endif
