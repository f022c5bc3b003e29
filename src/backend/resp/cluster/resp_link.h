/*
 * resp_link.h - a connection on which this node forwards Redis requests to its leader, or to another shard.
 *
 * A client may send any command to any node, and should not notice a failover. So its state stays at its own node:
 * MULTI is queued here and sent whole, and WATCH only fetches the versions of keys. But answers depend on the client's
 * database and protocol version. A RespLink remembers what the other node was told of those, so that SELECT and HELLO
 * are sent only after a change, or on a new connection. backend/relay.h does the sending and the retries.
 */
#ifndef BACKEND_RESP_LINK_H
#define BACKEND_RESP_LINK_H

#include "resp_client.h"

typedef struct RespLink {
	RouteLink link;        /* comes first */
	int version, database; /* as the other node was told */
	bool no_touch;         /* the same */
	bool wrote;            /* it has carried a write */
	uint64_t connections;  /* how many it has begun */
} RespLink;

/* RelayItem.tag is the number of its answers, and this bit if MOVED is for the client and no reason to try again. */
#define RESP_TAG_TAKES_MOVED (UINT64_C(1) << 63)

extern const RelayKind resp_relay_kind;

/* Of several answers the last one's place in `in`. False as resp_answer_length(); *len 0: not all have come. */
bool resp_last_answer(Slice in, uint64_t answers, size_t *at, size_t *len);

#endif
