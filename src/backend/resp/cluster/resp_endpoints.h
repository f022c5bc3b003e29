/*
 * resp_endpoints.h - the nodes of the cluster as Redis tells of them: a master and its replicas.
 *
 * Redis clients discover servers through commands such as SENTINEL, and know nothing of Raft. These commands share one
 * description of the cluster, in which the leader is the master. A *place* is a node with its address. A node may have
 * several ports, so the address depends on how the client has connected.
 */
#ifndef BACKEND_RESP_ENDPOINTS_H
#define BACKEND_RESP_ENDPOINTS_H

#include "backend/ops.h"

/* Where clients reach a node. port 0: not known. */
typedef struct RespEndpoint {
	char name[MEMBERSHIP_NAME_MAX + 1];
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port;
	uint64_t id;        /* in its cluster */
	uint64_t silent_ms; /* since its last message to this node; 0: not known */
	bool up;            /* as this node sees it */
	bool in_step;       /* it is up, and not behind (rule C8) */
	Lsn acked;          /* known on the leader */
} RespEndpoint;

typedef struct RespEndpoints {
	bool leads;          /* this node does */
	bool linked;         /* this node knows a leader, and keeps up with it */
	RespEndpoint leader; /* port 0: none is known */
	uint64_t term, self; /* self: the id of this node */
	uint32_t election_ms;
	int followers;
	RespEndpoint follower[MEMBERSHIP_NODES_MAX];
	int others; /* all nodes but this one */
	RespEndpoint other[MEMBERSHIP_NODES_MAX];
} RespEndpoints;

/* For a client that came as this one did. */
void resp_endpoints(const Client *c, RespEndpoints *out);

#endif
