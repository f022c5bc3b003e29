/*
 * resp_join.h - runs consecutive quick requests of a pipeline in one transaction.
 *
 * They share a snapshot and a log record, and a head or a page that several of them change is written once.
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
