/*
 * resp_totals.h - the numbers of keys that INFO shows, added up over the shards.
 *
 * Each shard counts only its own keys, but a client that takes all shards for one server expects the sum. Asking the
 * others blocks the process. So it is done neither in a transaction, nor in a process that serves many clients.
 */
#ifndef BACKEND_RESP_TOTALS_H
#define BACKEND_RESP_TOTALS_H

#include "backend/key_count.h"
#include "resp_commands.h"

/* How long an INFO without arguments waits for another shard, in ms. */
#define RESP_TOTALS_BRIEF_MS 250

/* Does the client take several shards for one server, and may its request wait for them? */
bool resp_totals_may_span(const RespClient *k);
/* Adds the numbers of keys that the other shards show to this client to `total`. Returns TIMEOUT if a shard fails. */
KV_CHECK Status resp_totals_add_others(RespClient *k, bool briefly, bool exact,
									   KeyCount total[RESP_DATABASES]);

#endif
