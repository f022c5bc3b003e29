/*
 * resp_events.h - what a Sentinel publishes when the master or its replicas change. Pure.
 *
 * Clients of Redis Sentinel learn of a failover from these messages, so kvd makes them, with its Raft leader as the
 * master. They are not in the log. A subscriber's process compares the cluster's nodes (RespEndpoints) with those that
 * it has last reported.
 */
#ifndef BACKEND_RESP_EVENTS_H
#define BACKEND_RESP_EVENTS_H

#include "cluster/resp_endpoints.h"

typedef Status (*RespEventEmit)(void *arg, const char *channel, const char *message);

/* Returns true if `name` is a channel of Sentinel, or, with is_pattern, matches one. */
bool resp_events_have(Slice name, bool is_pattern);
/*
 * Emits the Sentinel messages for the change of the cluster from `before` to `now`. `master` is the master's name in
 * them. REQUIRES that `now` has a leader.
 */
KV_CHECK Status resp_events_between(const RespEndpoints *before, const RespEndpoints *now, const char *master,
									RespEventEmit emit, void *arg);

#endif
