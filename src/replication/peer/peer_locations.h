/*
 * peer_locations.h - where another node may be found: what is known of its address, and from whom.
 *
 * A member may come back at another address than the cluster's configuration records. So one candidate address, a
 * *place*, is kept for each source that names one, and they are tried in turn.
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

/* Who says so. In this order they are tried, beginning where it was reached last. */
typedef enum LocationSource {
	LOCATION_RECORDED, /* the configuration */
	LOCATION_SAID,   /* the node itself, in its hello; or it was reached there before this node was started */
	LOCATION_SEEN,   /* its connection came from that machine; the port as it says */
	LOCATION_TOLD,   /* another member */
	LOCATION_LISTED, /* cluster_members */
	PLACES
} LocationSource;

typedef struct PeerLocation {
	char address[MEMBERSHIP_ADDRESS_MAX + 1]; /* "": none */
	NetAddress to[NET_LOOKUP_ADDRESSES];      /* in turn, after each failure the next */
	int nto;                                  /* 0: not known yet */
	unsigned to_next;
	NetLookup lookup;   /* of the name, while `to` is used as it is */
	uint64_t looked_ns; /* when that began last; 0: never */
	char trouble[PEER_TEXT_MAX + 1], logged[PEER_TEXT_MAX + 1];
} PeerLocation;

typedef struct PeerLocations {
	PeerLocation by[PLACES];
	int now; /* the one that is tried or in use */
} PeerLocations;

/* True: nobody has named this address before. "" takes away what was said. */
bool locations_set(PeerLocations *p, LocationSource by, const char *address);
bool locations_any(const PeerLocations *p);
/* Go on to the next address; false: there is no other. */
bool locations_next(PeerLocations *p);
/* Take what was looked up meanwhile. */
void locations_tidy(PeerLocations *p);
void locations_drop(PeerLocations *p);

/*
 * Begin to look up the name if that was long ago, or nothing is known of it; the old ones stay until an answer comes.
 * Numbers ask nobody. BAD_SETTING, BUSY, IO_ERROR.
 */
KV_CHECK Status location_find(PeerLocation *p);
/* What became of it. BUSY: it goes on. After a failure the old addresses stay. */
Status location_take(PeerLocation *p);

/*
 * Where a node that says `said`, and whose connection comes from `from`, is as seen from here: that machine, with the
 * port it says. "" if that is not clear.
 */
void location_seen(const char *said, const char *from, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* Does the address mean "this machine", whichever machine reads it? */
bool place_is_local(const char *address);

#endif
