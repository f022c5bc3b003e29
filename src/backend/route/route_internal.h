/*
 * route_internal.h - what the files of this folder share.
 */
#ifndef BACKEND_ROUTE_INTERNAL_H
#define BACKEND_ROUTE_INTERNAL_H

#include "backend/route.h"

/* ---- route.c */
/* May requests of this client be forwarded to other shards? */
bool route_crosses_shards(const Router *r);

/* ---- route_link.c */
/*
 * A link to this place on which nothing has gathered. nodes: those of the shard; none: the map tells. BUSY: it does not
 * know them.
 */
KV_CHECK Status link_for(Router *r, RoutePlace place, Slice nodes, RouteLink **out);
KV_CHECK Status link_add(RouteLink *l, const RouteRequest *q);
/* Is the request left for this node, which leads meanwhile? */
bool link_left_it_here(const RouteLink *l, const RelayItem *i);
/* Why is the item neither RELAY_DONE nor RELAY_REFUSED? */
KV_CHECK Status link_failure(const RouteLink *l, const RelayItem *i);

/* ---- route_retry.c */
/* Append the answer to an item that relay_next() has given, or to where the request has to follow. */
KV_CHECK Status retry_answer(RouteLink *l, const RelayItem *i);

#endif
