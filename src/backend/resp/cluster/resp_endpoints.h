/*
 * resp_endpoints.h - the nodes of the cluster as Redis tells of them: a master and its replicas.
 *
 * Redis clients discover servers through commands such as SENTINEL, and know nothing of Raft. These commands share one
 * description of the cluster, in which the leader is the master. A node may have several ports, so the address depends
 * on how the client has connected.
 *
 * A gateway describes itself as a master without replicas, whichever node leads. So its clients never leave it.
 */
#ifndef BACKEND_RESP_ENDPOINTS_H
#define BACKEND_RESP_ENDPOINTS_H

#include "backend/ops.h"

/* A node, and the address at which clients reach it. The port is 0 if the address is not known. */
typedef struct RespEndpoint {
	char name[MEMBERSHIP_NAME_MAX + 1];
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port;
	/* The node's id in its cluster. */
	uint64_t id;
	/* The time since the node's last message to this node, or 0 if it is not known. */
	uint64_t silent_ms;
	/* True if the node is up, as this node sees it. */
	bool up;
	/* True if the node is up, and does not lag behind the leader (rule C8). */
	bool in_step;
	/* The log position that the node has acknowledged. Only the leader knows it for other nodes. */
	Lsn acked;
} RespEndpoint;

typedef struct RespEndpoints {
	/* True if this node is the leader. */
	bool leads;
	/* True if this node knows a leader, and keeps up with it. */
	bool linked;
	/* The leader. Its port is 0 if none is known. */
	RespEndpoint leader;
	/* The Raft term, and the id of this node. */
	uint64_t term, self;
	uint32_t election_ms;
	int followers;
	RespEndpoint follower[MEMBERSHIP_NODES_MAX];
	/* The number of entries in `other`, which lists all nodes but this one. */
	int others;
	RespEndpoint other[MEMBERSHIP_NODES_MAX];
} RespEndpoints;

/* Describes the cluster, with the addresses that suit a client which has connected in the same way as c. */
void resp_endpoints(const Client *c, RespEndpoints *out);

#endif
