/*
 * resp_relay.h - a connection on which this node forwards Redis requests to its leader, or to another shard.
 *
 * A client may send any command to any node, and should not notice a failover. So its state stays at its own node:
 * MULTI is queued here and sent whole, and WATCH only fetches the versions of keys. But answers depend on the client's
 * database and protocol version. A RespRelay remembers what the other node was told of those, so that SELECT and HELLO
 * are sent only after a change, or on a new connection. backend/relay.h does the sending and the retries.
 */
#ifndef BACKEND_RESP_RELAY_H
#define BACKEND_RESP_RELAY_H

#include "resp_client.h"

typedef struct RespRelay {
	/* This member must come first, because pointers to it are cast to RespRelay. */
	RouteRelay route;
	/* The protocol version and the database that the other node was last told. */
	int version, database;
	/* The state of CLIENT NO-TOUCH that the other node was last told. */
	bool no_touch;
	/* True if the connection has carried a write. */
	bool wrote;
	/* How many connections have been opened so far. */
	uint64_t connections;
} RespRelay;

/*
 * RelayItem.tag is the number of answers that the item gets. This bit is added if MOVED is to be passed to the client,
 * instead of causing another try.
 */
#define RESP_TAG_TAKES_MOVED (UINT64_C(1) << 63)

extern const RelayKind resp_relay_kind;

/*
 * Finds the offset and length of the last of `answers` answers in `in`. *len is 0 if they have not all arrived. Returns
 * false if the bytes are malformed.
 */
bool resp_last_answer(Slice in, uint64_t answers, size_t *at, size_t *len);

#endif
