/*
 * resp_link.h - a connection on which this node forwards Redis requests to its leader, or to another shard.
 *
 * Nothing of a client stays at the other node. The database and the version of the protocol are told when they differ,
 * the requests of MULTI wait here and go as one, and WATCH only asks for versions. So a new leader can go on at once.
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
