/*
 * resp_totals.h - the numbers of keys that INFO shows, added up over the shards.
 */
#ifndef BACKEND_RESP_TOTALS_H
#define BACKEND_RESP_TOTALS_H

#include "resp_commands.h"

/* Of one database. */
typedef struct RespTotal {
	uint64_t keys, expiring;
	double ttls_ms; /* their sum */
} RespTotal;

/* Does the client take several shards for one server, and may its request wait for them? */
bool resp_totals_may_span(const RespClient *k);
/* Add what the other shards show to this client. TIMEOUT names one that has failed. */
KV_CHECK Status resp_totals_add_others(RespClient *k, bool briefly, RespTotal total[RESP_DATABASES]);

#endif
