/*
 * route_internal.h - what the files of this folder share.
 *
 * They forward requests to a *place*: the leader, or another shard (backend/route.h). There are two ways. A *pooled*
 * client shares its process with others and must not block, so it uses shared connections. Any other client has
 * connections of its own (*relays*, each in a RouteLink), and sleeps until the answer comes.
 */
#ifndef BACKEND_ROUTE_INTERNAL_H
#define BACKEND_ROUTE_INTERNAL_H

#include "backend/route.h"

/* ---- route_address.c */

/* "": no leader is known. direct: prefer the address at which nodes reach it. Returns whether it is that one. */
bool route_leader_address(bool direct, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* One of the addresses that commas separate; after the last one the first follows. "": there is none. */
void route_nth_address(Slice nodes, int turn, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* OUTCOME_UNKNOWN and TIMEOUT, with their texts. */
KV_CHECK Status route_lost_at(const char *address);
KV_CHECK Status route_timed_out(RouteDestination destination);

/* ---- route_down.c */

/* A request with this timeout has waited in vain for the place. */
void down_note(Router *r, RouteDestination destination, int timeout_ms);
/* TIMEOUT: an earlier request of the pipeline has done so. */
KV_CHECK Status down_check(const Router *r, RouteDestination destination);

/* ---- route_pooled.c: route_add(), route_finish(), route_ask() and route_shrink() for a pooled client */

KV_CHECK Status pooled_add(Router *r, RouteDestination destination, const RouteRequest *q);
KV_CHECK Status pooled_finish(Router *r);
KV_CHECK Status pooled_ask(Router *r, RouteDestination destination, const RouteRequest *q, RouteAnswer *out);
void pooled_shrink(Router *r, size_t keep);

/* ---- route_link.c */
/*
 * A link to this place on which nothing has gathered. nodes: those of the shard; none: the map tells. BUSY: it does not
 * know them.
 */
KV_CHECK Status link_for(Router *r, RouteDestination destination, Slice nodes, RouteLink **out);
KV_CHECK Status link_add(RouteLink *l, const RouteRequest *q);
/* Is the request left for this node, which leads meanwhile? */
bool link_left_it_here(const RouteLink *l, const RelayItem *i);
/* Why is the item neither RELAY_DONE nor RELAY_REFUSED? */
KV_CHECK Status link_failure(const RouteLink *l, const RelayItem *i);

/* ---- route_reach.c: like links_tend() */

uint64_t reach_tend(uint64_t now_ns);

/* ---- route_questions.c */

void questions_shrink(Router *r, size_t keep);
void questions_free(Router *r);

/* ---- route_retry.c */

/* Append the answer to an item that relay_next() has given, or to where the request has to follow. */
KV_CHECK Status retry_answer(RouteLink *l, const RelayItem *i);

#endif
