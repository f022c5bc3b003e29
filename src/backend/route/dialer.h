/*
 * dialer.h - resolves another node's name and connects to it, without blocking.
 *
 * A process that serves many clients or calls cannot wait for the name service or for connect(). The caller polls
 * until the name is resolved, and then takes a connecting socket for each of its addresses in turn, until one works.
 */
#ifndef BACKEND_ROUTE_DIALER_H
#define BACKEND_ROUTE_DIALER_H

#include "port/net.h"
#include "replication/membership.h"

typedef struct Dialer {
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	NetLookup lookup;
	NetAddress addresses[NET_LOOKUP_ADDRESSES];
	int count, tried;
} Dialer;

/* REQUIRES that it is all zero. After a failure it has no address. */
void dialer_begin(Dialer *d, const char *address);
/* False: the name service has not answered yet. */
bool dialer_is_ready(Dialer *d);
/* Returns a socket as net_connect_begin() does, whose closing resets it (rule G8). -1: no address is left. */
int dialer_next(Dialer *d);
void dialer_end(Dialer *d);

#endif
