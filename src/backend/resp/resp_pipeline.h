/*
 * resp_pipeline.h - the one rule that keeps Redis libraries from repeating a write (rule O13).
 *
 * A library repeats a whole pipeline after a *repeat signal*. That is a close while a request lacks its answer, or an
 * error that begins with a word such as TRYAGAIN or MASTERDOWN. So:
 *
 *     A pipeline gets a repeat signal only if none of its requests has written, may have written, or can still write.
 *     In every other case each of its requests gets an answer, and a refusal begins with "ERR not done".
 *
 * The rule does not depend on who the client is, or on why a request fails. resp_outage.c and resp_farewell.c apply it
 * to closes. resp_pipeline_amend_answers() applies it to errors, from whichever node they come.
 *
 * The protocol does not mark where a pipeline ends, and a long one arrives in several *pieces*, each of which is run as
 * a batch. A piece belongs to the pipeline of the piece before it in two cases:
 *
 * - It began to arrive before that piece was answered. A network divides a pipeline in this way.
 * - It follows within PIPELINE_PAUSE_NS, and one of the two has at least PIPELINE_PIECE_BYTES. A library divides a
 *   pipeline only when its buffer is full, and the smallest such buffer has 4 kB.
 *
 * Before a close, it also does if it follows within PIPELINE_GAP_NS, and further requests follow it without an answer.
 */
#ifndef BACKEND_RESP_PIPELINE_H
#define BACKEND_RESP_PIPELINE_H

#include "backend/pool.h"
#include "resp_client.h"
#include "resp_commands.h"

#define PIPELINE_PIECE_BYTES 4000
#define PIPELINE_PAUSE_NS (1000 * MS_NS)
/* A library that sends each request of a pipeline by itself pauses for less than this. */
#define PIPELINE_GAP_NS (100 * MS_NS)

/* Call these two before RespClient.batch is reset for a new batch, and after the batch's last request. */
void resp_pipeline_begin_piece(RespClient *k);
void resp_pipeline_end_piece(RespClient *k);

/* Returns true if a command with these flags may change data. A published message may be repeated, and is no change. */
static inline bool
resp_pipeline_is_write(int64_t flags)
{
	return (flags & (RESP_WRITE | RESP_ATOMIC | RESP_ADMIN)) != 0 && (flags & RESP_PUBSUB) == 0;
}

/* Notes the flags of the request that ends at Client.in_at. This may be called more than once for a request. */
static inline void
resp_pipeline_record_request(RespClient *k, int64_t flags, bool in_multi)
{
	bool writes = resp_pipeline_is_write(flags);
	size_t *first_end = &k->batch.first_write_end;

	k->has_written |= writes;
	k->router.pipeline_writes |= writes;
	k->pipeline.gets_dump |= (flags & RESP_SENDS_DUMP) != 0;
	k->batch.waits = !in_multi && (flags & RESP_TIMEOUT_LAST) != 0;
	if (*first_end == 0 || *first_end >= k->client.in_at)
		*first_end = (in_multi ? (flags & RESP_EXECUTES) != 0 : writes) ? k->client.in_at : 0;
}

/* Returns true if a write of this pipeline has finished before the requests that are under way. */
static inline bool
resp_pipeline_follows_write(const RespClient *k)
{
	return k->pipeline.has_written ||
		   (k->batch.first_write_end != 0 && k->batch.first_write_end <= k->router.safe_in);
}

/* Returns true if the pipeline has written, and the input that no batch has begun with belongs to it. */
bool resp_pipeline_has_rest(const RespClient *k);
/* Returns the requests from the offset `at` of the input on, with those that were received ahead, in *rest. */
KV_CHECK Status resp_pipeline_copy_rest(const Client *c, size_t at, Buf *rest);

/* These three implement PoolKind.amend_answers(), rest_of_pipeline() and has_write_left(). */
KV_CHECK Status resp_pipeline_amend_answers(Client *c);
PipelineRest resp_pipeline_rest(Client *c);
bool resp_pipeline_has_write_left(const Client *c);

#endif
