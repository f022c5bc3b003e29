/*
 * shard_client.h - requests to the leader of another shard, whichever of its nodes that is.
 *
 * Shards ask each other for maps and for data that moves. The caller knows a shard's addresses, but its leader may
 * change at any time. So a ShardClient tries the nodes in turn, follows their hints, and remembers which one answered.
 *
 * One connection, kept until shard_client_close(): one process, one request at a time. It waits in poll(); no locks.
 */
#ifndef REPLICATION_SHARD_CLIENT_H
#define REPLICATION_SHARD_CLIENT_H

#include "replication/fetch_client.h"
#include "replication/membership.h"

typedef struct ShardClient {
	FetchClient client;
	/* The address of the node that the client is connected to, or "". */
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
} ShardClient;
#define SHARD_CLIENT_CLOSED                                                                                  \
	{                                                                                                        \
		.client = {.conn = { .fd = -1 } }                                                                    \
	}

/*
 * Sends a request to the leader of a shard. `addresses` lists the shard's nodes as HOST:PORT, separated by commas.
 * *answer is valid until the next call. A refusal by the shard is returned with its status and message. CANNOT_CONNECT,
 * CLOSED, TIMEOUT and NOT_LEADER mean that no leader has answered, but the request may still have been carried out.
 */
KV_CHECK Status shard_client_request(ShardClient *l, Slice addresses, int command, Slice request,
									 Slice *answer);
void shard_client_close(ShardClient *l);

#endif
