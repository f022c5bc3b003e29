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
 * Runs a request in one transaction with suitable requests that follow it in the input, and consumes those. If *taken
 * is false, nothing was done or answered, and the caller runs the request alone. REQUIRES that the request may run on
 * this node now.
 */
KV_CHECK Status resp_join(RespClient *k, const RespRequest *r, bool *taken);

#endif
