/*
 * resp_steps.h - makes the writes that a leader sends to other shards for a forwarded request safe to repeat.
 *
 * When the answer to a forwarded request is lost, the leader searches its log for *notes*, which are logged with a
 * write and have its request id and answer (backend/outcome_log.h). This search, a *recall*, would miss writes that
 * went to other shards, and they would be done twice (rule N4).
 *
 * So each such write is sent as a *step*: KVD STEP with a unique id, the *ticket*. The other shard runs it once, and
 * stores the answer for repeats. The leader commits a note with the steps before it sends them. A recall sends them
 * again, which also completes those that never arrived.
 */
#ifndef BACKEND_RESP_STEPS_H
#define BACKEND_RESP_STEPS_H

#include "resp_client.h"

/* Do this client's writes go to other shards as steps? Then it must not be pooled when it sends them. */
bool steps_are_wanted(void);
/* Append a request as a step with a new ticket. */
KV_CHECK Status step_put(Buf *out, Slice request);
bool step_is(Slice request);
/* route_ask() for a step that a note has already. The answer is that of the request in it. */
KV_CHECK Status step_send(RespClient *k, uint16_t shard, Slice step, int timeout_ms, Slice *answer);

/* As route_ask(), for a write whose answer is that of the present request. */
KV_CHECK Status steps_ask(RespClient *k, uint16_t shard, const RouteRequest *q, Slice *answer);
/* As route_ask_all(). The present request is answered with the sum of the numbers, or else with the first answer. */
KV_CHECK Status steps_ask_all(RespClient *k, const RouteRequest *how, bool counts_other_shards);

/* Does a note have steps in place of an answer? */
bool steps_are_in(Slice noted);
/* Complete them, and append the request's answer. OUTCOME_UNKNOWN. */
KV_CHECK Status steps_recall(RespClient *k, Slice noted);

#endif
