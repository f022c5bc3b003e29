/*
 * resp_early.h - WAIT and WAITAOF after SETs that may have been answered before their sync (rule Z4).
 */
#ifndef BACKEND_RESP_EARLY_H
#define BACKEND_RESP_EARLY_H

#include "resp_client.h"

/* Call this before a request is written or forwarded. */
void resp_early_note(RespClient *k, const RespRequest *r);
/* Is the request a WAIT or WAITAOF that resp_early_wait() has to run? */
bool resp_early_is_asked(const RespClient *k, const RespRequest *r);
/* Run it here and at the shards that the client has written to. It fails if the term has changed since the SETs. */
KV_CHECK Status resp_early_wait(RespClient *k, const RespRequest *r);
/* For how long those commands wait with this timeout. REQUIRES that it is not negative. */
uint64_t resp_wait_ms(int64_t timeout);
/* For those commands: wait until this node has applied all SETs that it has answered. NOT_LEADER, TIMEOUT. */
KV_CHECK Status resp_early_await(const RespClient *k);

#endif
