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
	uint16_t port;
	bool awaits_name;
	NetAddress addresses[NET_LOOKUP_ADDRESSES];
	int count, tried;
	/* Why the name has no address, or why the last address has failed. */
	char why[256];
} Dialer;

/*
 * Starts to resolve the host of `address`. After a failure, dialer_next() finds no address.
 *
 * REQUIRES that *d is all zero.
 */
void dialer_begin(Dialer *d, const char *address);
/* Returns false while the name service has not answered yet. */
bool dialer_is_ready(Dialer *d);
/*
 * Starts to connect to the next resolved address, and returns the socket, or -1 if no address is left. Closing the
 * socket resets the connection, so that requests which were given up do not arrive later (rule G8).
 */
int dialer_next(Dialer *d);
/* Keeps status_detail() as the reason why the present address has failed. */
void dialer_record_failure(Dialer *d);

#endif
