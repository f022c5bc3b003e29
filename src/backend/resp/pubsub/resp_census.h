/*
 * resp_census.h - the subscribers that PUBSUB reports: those of this shard, or for a plain client those of all shards.
 *
 * Each shard counts only its own subscribers, but a *plain* client takes all shards for one server. So a *census* asks
 * the other shards, and adds up their counts by channel or pattern. The request may be suspended (*park*) meanwhile.
 */
#ifndef BACKEND_RESP_CENSUS_H
#define BACKEND_RESP_CENSUS_H

#include "common/key_table.h"
#include "resp_channels.h"
#include "resp_commands.h"

typedef struct CensusRow {
	/* The channel or pattern. It must come first, as the key of common/key_table.h. */
	Slice name;
	int64_t subscribers;
} CensusRow;

/* A count of the subscribers of channels or patterns. The caller frees `rows`. */
typedef struct Census {
	SubscriptionKind kind;
	/* The names to count. Each gets a row. */
	const Slice *names;
	/* The number of names. With 0, all names that have subscribers are counted. */
	size_t n;
	/* The result, a table of CensusRow. */
	KeyTable rows;
} Census;

KV_CHECK Status resp_census_of_shard(Census *c);
/*
 * Counts the subscribers of this shard, and for a plain client those of all shards. If the client parks, call this
 * again. Returns TIMEOUT if a shard has not answered.
 */
KV_CHECK Status resp_census(RespClient *k, Census *c);
/*
 * Commits the SPUBLISH `r`, and answers with the number of subscribers in all shards. The client may park. REQUIRES
 * that no other write waits.
 */
KV_CHECK Status resp_census_of_receivers(RespClient *k, const RespRequest *r);

#endif
