/*
 * resp_split.h - simple commands on independent keys run per shard: an MSET, a MULTI, or a batch of a pipeline.
 *
 * No transaction spans shards, and forwarding a pipeline request by request would cost a round trip for each. So such
 * requests are *split*. An MSET or a MULTI is split only without WATCH, and is checked before any shard is asked
 * (rule M17).
 *
 * A *batch* is consecutive such commands, MULTIs or PUBLISHes. The client's node commits all earlier requests, and
 * sends each shard its share as one transaction (KVD BATCH). The dispatcher then still reads each request of the
 * batch, which only takes its answer. So no later request starts before all of them have ended (rule M18).
 */
#ifndef BACKEND_RESP_SPLIT_H
#define BACKEND_RESP_SPLIT_H

#include "resp_multi.h"

/* Is the request simple, are all its keys independent, and may this client's requests be split? */
bool resp_may_split(const RespClient *k, const RespRequest *r);
/* Can no move separate the keys of the request from `key`? */
bool resp_keys_stay_with(const RespRequest *r, Slice key);

/* Outside of MULTI. *taken: the request is split, alone or as the first one of a batch. It may park. */
KV_CHECK Status resp_split_request(RespClient *k, const RespRequest *r, bool *taken);

/* The requests of a MULTI without WATCH. */
typedef struct SplitQueue {
	const Queued *request;
	size_t n;
	Slice *args;
} SplitQueue;

bool resp_splits_multi(const RespClient *k, const SplitQueue *queue);
/* REQUIRES resp_splits_multi(). End the MULTI, run it, and answer `exec`. It may park. */
KV_CHECK Status resp_split_multi(RespClient *k, const RespRequest *exec, const SplitQueue *queue);

/* May a request that is being split have changed a key? */
bool resp_split_has_written(const RespClient *k);
/* The client leaves. */
void resp_split_end(RespClient *k);

#endif
