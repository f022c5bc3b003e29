/*
 * route_internal.h - what the files of this folder share.
 *
 * They forward requests to a destination: the leader, or another shard (backend/route.h). There are two ways. A
 * *pooled* client shares its process with others and must not block, so it uses shared connections. Any other client
 * has connections of its own (*relays*, each in a RouteRelay), and sleeps until the answer comes.
 */
#ifndef BACKEND_ROUTE_INTERNAL_H
#define BACKEND_ROUTE_INTERNAL_H

#include "backend/route.h"

/* ---- route_address.c */

/*
 * Copies the leader's address to `out`, which is empty if no leader is known. With `direct`, the address at which nodes
 * reach the leader is preferred to the advertised one. Returns whether the direct address was chosen.
 */
bool route_leader_address(bool direct, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/*
 * Copies address number `address_index` of the comma-separated list `nodes` to `out`. The count starts at 0, and wraps
 * around. `out` is empty if the list is empty, or if that address is too long.
 */
void route_nth_address(Slice nodes, int address_index, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* route_lost_at() returns OUTCOME_UNKNOWN, and route_timed_out() TIMEOUT. Both set the message for the client. */
KV_CHECK Status route_lost_at(const char *address);
KV_CHECK Status route_timed_out(RouteDestination destination);

/* ---- route_down.c */

/*
 * Records that a request has waited timeout_ms for the destination in vain, so that its pipeline need not wait again.
 */
void down_record_timeout(Router *r, RouteDestination destination, int timeout_ms);
/* Returns TIMEOUT if an earlier request of the pipeline has recently waited for this destination in vain. */
KV_CHECK Status down_check(const Router *r, RouteDestination destination);

/* ---- route_pooled.c: route_add(), route_finish(), route_ask() and route_shrink() for a pooled client */

KV_CHECK Status pooled_add(Router *r, RouteDestination destination, const RouteRequest *q);
KV_CHECK Status pooled_finish(Router *r);
KV_CHECK Status pooled_ask(Router *r, RouteDestination destination, const RouteRequest *q, RouteAnswer *out);
void pooled_shrink(Router *r, size_t keep);

/* ---- route_relay.c */
/*
 * Finds or makes a relay to the destination on which no requests have gathered. `nodes` lists the addresses of the
 * shard. If it is empty, they are taken from the shard map. Returns BUSY if the map does not have them.
 */
KV_CHECK Status route_relay_for(Router *r, RouteDestination destination, Slice nodes, RouteRelay **out);
KV_CHECK Status route_relay_add(RouteRelay *l, const RouteRequest *q);
/* Is the request to run on this node after all, because this node has become the leader meanwhile? */
bool route_relay_left_it_here(const RouteRelay *l, const RelayItem *i);
/* Returns the client's error for an item that got no answer, and so is neither RELAY_DONE nor RELAY_REFUSED. */
KV_CHECK Status route_relay_failure(const RouteRelay *l, const RelayItem *i);

/* ---- route_reach.c: continues the check of the leader's port, and returns when to call it again */

uint64_t reach_tend(uint64_t now_ns);

/* ---- route_questions.c */

void questions_shrink(Router *r, size_t keep);
void questions_free(Router *r);

/* ---- route_retry.c */

/* Appends the answer to an item that relay_next() has returned. A refused request is first retried where it belongs. */
KV_CHECK Status retry_answer(RouteRelay *l, const RelayItem *i);

#endif
