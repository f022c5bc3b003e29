/*
 * shard_link.h - requests to the leader of another shard, whichever of its nodes that is.
 *
 * Shards ask each other for maps and for data that moves. The caller knows a shard's addresses, but its leader may
 * change at any time. So a *link* tries the nodes in turn, follows their hints, and remembers which one answered.
 *
 * One connection, kept until link_close(): one process, one request at a time. It waits in poll(); no locks.
 */
#ifndef REPLICATION_SHARD_LINK_H
#define REPLICATION_SHARD_LINK_H

#include "replication/fetch_client.h"
#include "replication/membership.h"

typedef struct ShardLink {
	FetchClient client;
	char address[MEMBERSHIP_ADDRESS_MAX + 1]; /* of the node that it is connected to */
} ShardLink;
#define SHARD_LINK_CLOSED                                                                                    \
	{                                                                                                        \
		.client = {.conn = { .fd = -1 } }                                                                    \
	}

/*
 * `addresses`: HOST:PORT of the shard's nodes, separated by commas. *answer lives until the next call. What the shard
 * refuses keeps its code and text. CANNOT_CONNECT, CLOSED, TIMEOUT, NOT_LEADER: no leader was reached; it may have been
 * done.
 */
KV_CHECK Status link_request(ShardLink *l, Slice addresses, int command, Slice request, Slice *answer);
void link_close(ShardLink *l);

#endif
