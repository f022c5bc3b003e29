/*
 * resp_split.h - runs an MSET, a MULTI or a pipeline in several shards at once, where atomicity is not needed.
 *
 * No transaction spans shards, and forwarding a pipeline request by request would cost a round trip for each. So an
 * operator can declare the keys with a prefix *independent*, which waives atomicity and order between them. *Simple*
 * commands on such keys, which just get, set, delete or expire them, are then *split* among the shards. A MULTI with
 * WATCH is not. Permissions and arguments are checked before any shard is asked (rule M17).
 *
 * Consecutive such commands, MULTIs or PUBLISHes of a pipeline form a *batch*. The client's node commits all earlier
 * requests, and sends each shard its share (KVD BATCH). The requests of the batch are still dispatched one by one, but
 * only to collect their answers. So no later request starts before the batch has ended (rule M18).
 */
#ifndef BACKEND_RESP_SPLIT_H
#define BACKEND_RESP_SPLIT_H

#include "resp_multi.h"

/*
 * Returns PARKED while a shard that has just started checks its claim to its ranges, if the way of this request depends
 * on that. Call this first, because predicates such as resp_may_split() and resp_may_span() cannot return PARKED.
 */
KV_CHECK Status resp_await_claim(const RespClient *k, const RespRequest *r);
/*
 * Returns true if the request may run in several shards without atomicity: resp_is_simple() is true, the operator has
 * declared all its keys independent, and this client's requests may be split.
 */
bool resp_may_split(const RespClient *k, const RespRequest *r);
/* Returns true if no move between shards can separate the request's keys from `key`. */
bool resp_keys_stay_with(const RespRequest *r, Slice key);

/*
 * Splits a request outside of MULTI among the shards if that is needed or pays, alone or with the requests after it.
 * Sets *taken if it does. The client may park.
 */
KV_CHECK Status resp_split_request(RespClient *k, const RespRequest *r, bool *taken);

/* The requests of a MULTI without WATCH. */
typedef struct SplitQueue {
	const Queued *request;
	size_t n;
	Slice *args;
} SplitQueue;

bool resp_splits_multi(const RespClient *k, const SplitQueue *queue);
/*
 * Ends the MULTI, runs its commands in their shards, and answers `exec`. The client may park. REQUIRES
 * resp_splits_multi().
 */
KV_CHECK Status resp_split_multi(RespClient *k, const RespRequest *exec, const SplitQueue *queue);

/* May a request that is being split have changed a key? */
bool resp_split_has_written(const RespClient *k);
/* Returns true if a command that is being split writes keys, and has no answer yet. Its pieces may be under way. */
bool resp_split_owes_outcome(const RespClient *k);
/* Frees RespClient.split, if there is one. */
void resp_split_end(RespClient *k);

#endif
