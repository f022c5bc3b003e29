/*
 * resp_early.h - WAIT and WAITAOF after SETs that may have been answered before their sync (rule Z4).
 */
#ifndef BACKEND_RESP_EARLY_H
#define BACKEND_RESP_EARLY_H

#include "resp_client.h"

/* Call this before a request is written or forwarded. */
void resp_early_note(RespClient *k, const RespRequest *r);
/* After the leader has applied those SETs. OUTCOME_UNKNOWN: the term has changed since then. It may park. */
KV_CHECK Status resp_early_confirm(RespClient *k);

#endif
