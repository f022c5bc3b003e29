/*
 * gateway.h - what a gateway knows of its cluster.
 *
 * A gateway (kvd --gateway) is one pool backend without data, users or a secret. It acts as a follower that never has
 * a copy of anything: each request goes to the leader on a link, and a lost answer is recalled. In the place of Raft,
 * it asks each node for its status, and publishes the result as the view of replication/replstate.h. So the code that
 * forwards requests needs no other way to find the leader. node_is_gateway() tells whether this process is one.
 */
#ifndef BACKEND_GATEWAY_H
#define BACKEND_GATEWAY_H

#include "common/bytes.h"
#include "common/status.h"
#include "port/tls.h"
#include "replication/membership.h"

#define GATEWAY_ADDRESSES_MAX 32

/* The cluster that a gateway serves, as its URI names it. */
typedef struct GatewayTarget {
	char address[GATEWAY_ADDRESSES_MAX][MEMBERSHIP_ADDRESS_MAX + 1];
	int n;
	bool encrypts;
	/* With `encrypts`, these say how the nodes' certificates are checked. `ca` is "" with TLS_CHECK_NOTHING. */
	TlsCheck check;
	char ca[1024];
} GatewayTarget;

/* Begins to follow this cluster. `target` has to outlive the process. Returns BAD_SETTING if the CA is unusable. */
KV_CHECK Status gateway_follow(const GatewayTarget *target);
/*
 * Returns OK if the leader answers, and its last status says that it serves. Otherwise returns FOREIGN, with the reason
 * why one node cannot be used, or NOT_LEADER, with a text that says which nodes answer.
 */
KV_CHECK Status gateway_check_leader(void);
/* Returns true if gateway_check_leader() would fail. It leaves status_detail() as it is. */
bool gateway_lacks_leader(void);
/*
 * Returns another shard that still answers while the coordinator shard has no leader, or 0. Only shards that clients
 * have used are known to answer.
 */
uint16_t gateway_surviving_shard(void);
/* Like gateway_check_leader(), but it also fails while no link for requests to that leader can be opened. */
KV_CHECK Status gateway_check_ready(void);
/* Appends a line of /readyz for each address at which no node can be used, with the reason. */
KV_CHECK Status gateway_put_failures(Buf *out);
/* Returns the id of the shard whose leader the gateway follows, or 0 if the cluster has no shards. */
uint16_t gateway_shard(void);
/* Returns the version of that leader's map of shards. */
uint64_t gateway_map_version(void);
/* Returns a number that rises when the gateway hears of a change of users. */
uint64_t gateway_users_version(void);

typedef struct GatewayCounters {
	/* The number of addresses that are asked, and of those that have answered lately. */
	int nodes, nodes_up;
	uint64_t leader_changes;
} GatewayCounters;

GatewayCounters gateway_counters(void);

#endif
