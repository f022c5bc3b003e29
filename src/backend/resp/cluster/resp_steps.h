/*
 * resp_steps.h - makes the writes that a leader sends to other shards for a forwarded request safe to repeat.
 *
 * When the answer to a forwarded request is lost, the leader searches its log for outcome records, which are logged
 * with a write and have its request id and answer (backend/outcome_log.h). This search, a *recall*, would miss writes
 * that went to other shards, and they would be done twice (rule N4).
 *
 * So each such write is sent as a *step*: KVD STEP with a unique retry id. The other shard runs it once, and stores the
 * answer for repeats. The leader commits an outcome record with the steps before it sends them. A recall sends them
 * again, which also completes those that never arrived.
 */
#ifndef BACKEND_RESP_STEPS_H
#define BACKEND_RESP_STEPS_H

#include "resp_client.h"

/*
 * Returns true if this client's writes for other shards have to be wrapped in KVD STEP, which makes them safe to
 * repeat. The client must then not be pooled when it sends them.
 */
bool steps_are_wanted(void);
/* Appends the request, wrapped in KVD STEP with a new retry id. */
KV_CHECK Status step_put(Buf *out, Slice request);
bool step_is(Slice request);
/*
 * Sends a KVD STEP request to its shard. If the client's request was forwarded, the step is already in an outcome
 * record. *answer is that of the request inside.
 */
KV_CHECK Status step_send(RespClient *k, uint16_t shard, Slice step, int timeout_ms, Slice *answer);

/*
 * Like route_ask(), but logs the write as a KVD STEP before it is sent. Its answer is also that of the present request.
 */
KV_CHECK Status steps_ask(RespClient *k, uint16_t shard, const RouteRequest *q, Slice *answer);
/*
 * Like route_ask_all(), but logs writes as KVD STEP before they are sent, where that is needed. A recall answers the
 * present request with the sum of the shards' numbers, or else with one shard's answer. The other shards' numbers are
 * added only if counts_other_shards is set.
 */
KV_CHECK Status steps_ask_all(RespClient *k, const RouteRequest *how, bool counts_other_shards);

/* Returns true if these bytes of an outcome record are KVD STEP requests, instead of an answer. */
bool steps_are_in(Slice outcome);
/*
 * Sends the KVD STEP requests of an outcome record again, and appends the answer of the original request. Returns
 * OUTCOME_UNKNOWN if a shard no longer has its answer, or does not tell it.
 */
KV_CHECK Status steps_recall(RespClient *k, Slice outcome);

#endif
