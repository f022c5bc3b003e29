/*
 * peer_locations.h - where another node may be found: what is known of its address, and from whom.
 *
 * A member may come back at another address than the cluster's configuration records. So one candidate address is kept
 * for each source that names one, and they are tried in turn.
 *
 * A wrong address does no harm. The handshake (the *hello* and its answer) identifies a node by a random number that
 * was made with its data directory, and not by its address.
 */
#ifndef PEER_LOCATIONS_H
#define PEER_LOCATIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "peer_proto.h"
#include "port/net.h"
#include "replication/membership.h"

/* The source of a node's address. Addresses are tried in this order, beginning with the one that worked last. */
typedef enum LocationSource {
	/* The cluster's configuration has the address. */
	LOCATION_RECORDED,
	/* The node has named the address in its hello, or was reached there before this node started. */
	LOCATION_SAID,
	/* The node's connection came from this host. The port is the one that the node has named. */
	LOCATION_SEEN,
	/* Another member has named the address. */
	LOCATION_TOLD,
	/* The setting cluster_members has the address. */
	LOCATION_LISTED,
	LOCATION_SOURCES
} LocationSource;

typedef struct PeerLocation {
	/* The address as HOST:PORT, or "" if this source has named none. */
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	/* The resolved addresses of the host. After each failure the next one is tried. */
	NetAddress to[NET_LOOKUP_ADDRESSES];
	/* The number of entries in `to`, which is 0 until the host is resolved. */
	int nto;
	unsigned to_next;
	/* A running lookup of the host name. Meanwhile `to` is used as it is. */
	NetLookup lookup;
	/* When the last lookup began, or 0 if there was none. */
	uint64_t lookup_ns;
	char trouble[PEER_TEXT_MAX + 1], logged[PEER_TEXT_MAX + 1];
} PeerLocation;

typedef struct PeerLocations {
	PeerLocation by[LOCATION_SOURCES];
	/* The index in `by` of the address that is being tried or used. */
	int now;
} PeerLocations;

/*
 * Sets the address from the source `by`, or removes it if `address` is "". Returns true if no source had this address
 * before.
 */
bool locations_set(PeerLocations *p, LocationSource by, const char *address);
bool locations_any(const PeerLocations *p);
/* Switches to the next different address. Returns false if there is no other. */
bool locations_next(PeerLocations *p);
/* Takes the results of the host name lookups that have ended. */
void locations_tidy(PeerLocations *p);
void locations_drop(PeerLocations *p);

/*
 * Starts a lookup of the host name if its addresses are unknown or old. The old ones stay in use until the result
 * comes. A numeric address needs no lookup. Returns BAD_SETTING for an invalid address, and BUSY or IO_ERROR if the
 * lookup cannot start.
 */
KV_CHECK Status location_find(PeerLocation *p);
/*
 * Takes the result of the host name lookup. Returns BUSY while it is running. After a failure the old addresses stay.
 */
Status location_take(PeerLocation *p);

/*
 * Writes to `out` the host of `from`, where a node's connection comes from, with the port of `said`, the address that
 * the node has named. Writes "" if either cannot be parsed.
 */
void location_seen(const char *said, const char *from, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* Is this a loopback address, which means the local machine wherever it is used? */
bool address_is_loopback(const char *address);

#endif
