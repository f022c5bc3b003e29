/*
 * link_origin.h - what the links of a process depend on: whether it is a node, or a gateway.
 *
 * A gateway is a follower without a log and without users. So it forwards and recalls requests with a follower's code,
 * and differs only in where it learns what a node takes from Raft, from its log and from its secret. link_origin.c
 * has the node's answers, and gateway_origin.c those of a gateway.
 */
#ifndef BACKEND_ROUTE_LINK_ORIGIN_H
#define BACKEND_ROUTE_LINK_ORIGIN_H

#include "link.h"

typedef struct LinkOrigin {
	/* These two prepare and tend what runs beside the links. tend() returns when it is to be called again. */
	void (*open)(void);
	uint64_t (*tend)(uint64_t now_ns);

	/* Continues to open a link that the other node has welcomed. */
	void (*greet)(NodeLink *l);
	/* Takes FRAME_STATUS. Returns false if the link must not be used. */
	bool (*take_status)(NodeLink *l, Slice payload);
	/* Learns why a node that answers takes no link. */
	void (*record_trouble)(NodeLink *l, Slice why);
	/* Learns why no link to a node of another shard could be opened. With `why` NULL, one has been. */
	void (*record_outcome)(const char *address, const char *why);

	/* Encodes the client for whom a frame is sent. */
	Status (*describe_sender)(const Identity *who, Buf *out);
	/* Returns a committed position of the leader's log that this process knows without asking, or 0. */
	Lsn (*known_position)(void);
	/* How often the clock and the position of the leader, and those of another shard, are read. */
	uint64_t leader_clock_ns, shard_clock_ns;

	/* Learns that the link to the leader has failed, was refused, or is silent. */
	void (*doubt_leader)(uint64_t now_ns);
	/* Learns that a shard has refused keys which the map gives it. */
	void (*doubt_map)(Router *r, RouteDestination destination, const RouteTries *t);
	/* Returns the address of the follower through which the leader has to be reached, or "" for the direct way. */
	const char *(*way_to_leader)(void);
	/* Returns an error if no request for the leader can succeed, so that waiting would not help. */
	Status (*check_obstacle)(void);
	/* Returns true if a link to the leader is to be open although no request waits for it. */
	bool (*keeps_link)(void);

	/* Other processes can run a request, and can carry it on a relay if a node declines the link. */
	bool has_backends;
	/* A follower of another shard may be asked to act as a proxy (backend/gateway_proxy.h). */
	bool uses_proxies;
	/* Clients must not notice a broken link at all, so they get no part of a read's answer before all of it. */
	bool hides_broken_links;
	/* The leader checks each login, and ends a frame without an answer if it has ended. */
	bool leader_checks_logins;
	/* The requests of background tasks go first, so that the leader knows all subscribers before it counts them. */
	bool sends_agents_first;
} LinkOrigin;

/* route_retry.c has a node's doubt_map(). */
void route_doubt_map_of_node(Router *r, RouteDestination destination, const RouteTries *t);

/* This is the node's, unless gateway_follow() has replaced it. */
extern const LinkOrigin *link_origin;
extern const LinkOrigin link_origin_of_gateway;

#endif
