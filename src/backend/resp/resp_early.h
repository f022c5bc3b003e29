/*
 * resp_early.h - keeps WAIT and WAITAOF from confirming a SET that a failover may have lost.
 *
 * A *cache*, a key prefix whose keys may be evicted, can be set to answer a SET *early*, before it is synced, and a new
 * leader may lack that SET. So the connection remembers the Raft term of such SETs, and WAIT fails if the term has
 * changed since (rule Z4).
 */
#ifndef BACKEND_RESP_EARLY_H
#define BACKEND_RESP_EARLY_H

#include "resp_client.h"

/* Call this before a request is written or forwarded. */
void resp_early_note(RespClient *k, const RespRequest *r);
/* After the leader has applied those SETs. OUTCOME_UNKNOWN: the term has changed since then. It may park. */
KV_CHECK Status resp_early_confirm(RespClient *k);

#endif
