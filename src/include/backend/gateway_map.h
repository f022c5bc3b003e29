/*
 * gateway_map.h - the map of shards in a gateway.
 *
 * In front of shards, a gateway acts as a follower of the coordinator shard, and routes with the code of a node. A node
 * reads the map from its log. A gateway has to ask for it, and gets only what the asking user may see
 * (backend/seen_bounds.h). So it keeps a map for each login, and shards_look() selects that of my_client.
 */
#ifndef BACKEND_GATEWAY_MAP_H
#define BACKEND_GATEWAY_MAP_H

#include "common/bytes.h"
#include "common/status.h"

/* The code that keeps a gateway's maps. It speaks the Redis protocol, and so lies above this room. */
typedef struct GatewayMaps {
	/* Makes the map of my_client's login that of the process. If that login has none yet, it is asked for. */
	void (*select)(void);
	/* Has the map of my_client's login asked for again. */
	void (*renew)(void);
} GatewayMaps;

/* A gateway calls this once, before it serves clients. */
void shards_use_gateway_maps(const GatewayMaps *maps);
/* Call this in a gateway when a shard has refused keys of my_client. */
void shards_doubt_at_gateway(void);
/* At a node, appends the answer to KVD MAP for my_client. REQUIRES permissions_refresh(). */
KV_CHECK Status shards_put_for_gateway(Buf *out);
/*
 * Makes that answer the map of a gateway that follows the leader of `shard`. After a failure, the process has no map.
 */
KV_CHECK Status shards_take_at_gateway(Slice answer, uint16_t shard);

#endif
