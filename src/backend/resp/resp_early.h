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

/*
 * Remembers the Raft term if this is a SET that may be answered before its sync. Call this before a request is written
 * or forwarded.
 */
void resp_early_remember_term(RespClient *k, const RespRequest *r);
/*
 * Returns OUTCOME_UNKNOWN if the term has changed since a SET of this client was answered before its sync. Call this
 * after the leader has applied such SETs. The client may park.
 */
KV_CHECK Status resp_early_confirm(RespClient *k);

#endif
