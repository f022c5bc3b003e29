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
	Slice name; /* comes first: common/key_table.h */
	int64_t subscribers;
} CensusRow;

/* The caller frees `rows`. */
typedef struct Census {
	SubscriptionKind kind;
	const Slice *names; /* each gets a row */
	size_t n;           /* 0: all names that have subscribers */
	KeyTable rows;      /* CensusRow[] */
} Census;

KV_CHECK Status resp_census_of_shard(Census *c);
/* It may park, and is then called again. TIMEOUT: a shard has not answered. */
KV_CHECK Status resp_census(RespClient *k, Census *c);
/* The run has only the SPUBLISH `r`. Commit it, and answer with the subscribers of all shards. It may park. */
KV_CHECK Status resp_census_of_receivers(RespClient *k, const RespRequest *r);

#endif
