/*
 * resp_join.h - runs consecutive quick requests of a pipeline in one transaction.
 *
 * Alone, each command such as LPUSH or HSET is a transaction that rewrites its collection's header and some of its
 * data. Requests that are *joined* share a snapshot and a log record, and what several of them change is written once.
 * Their answers stay the same: if the joint transaction is refused, each request runs alone.
 */
#ifndef BACKEND_RESP_JOIN_H
#define BACKEND_RESP_JOIN_H

#include "resp_commands.h"

/*
 * Run a request together with those that follow it in the input, if they join, and use these up. REQUIRES that the
 * request may run here and now. *taken false: nothing was done or answered, so run the request alone.
 */
KV_CHECK Status resp_join(RespClient *k, const RespRequest *r, bool *taken);

#endif
