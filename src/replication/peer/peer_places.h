/*
 * peer_places.h - where another node may be found: what is known of its address, and from whom.
 *
 * A member may come back at another address than the cluster's configuration records. So one candidate address, a
 * *place*, is kept for each source that names one, and they are tried in turn.
 *
 * A wrong address does no harm. The handshake (the *hello* and its answer) identifies a node by a random number that
 * was made with its data directory, and not by its address.
 */
#ifndef PEER_PLACES_H
#define PEER_PLACES_H

#include <stdbool.h>
#include <stdint.h>

#include "peer_proto.h"
#include "port/net.h"
#include "replication/membership.h"

/* Who says so. In this order they are tried, beginning where it was reached last. */
typedef enum PlaceBy {
	PLACE_RECORDED, /* the configuration */
	PLACE_SAID,     /* the node itself, in its hello; or it was reached there before this node was started */
	PLACE_SEEN,     /* its connection came from that machine; the port as it says */
	PLACE_TOLD,     /* another member */
	PLACE_LISTED,   /* cluster_members */
	PLACES
} PlaceBy;

typedef struct PeerPlace {
	char address[MEMBERSHIP_ADDRESS_MAX + 1]; /* "": none */
	NetAddress to[NET_LOOKUP_ADDRESSES];      /* in turn, after each failure the next */
	int nto;                                  /* 0: not known yet */
	unsigned to_next;
	NetLookup lookup;   /* of the name, while `to` is used as it is */
	uint64_t looked_ns; /* when that began last; 0: never */
	char trouble[PEER_TEXT_MAX + 1], logged[PEER_TEXT_MAX + 1];
} PeerPlace;

typedef struct PeerPlaces {
	PeerPlace by[PLACES];
	int now; /* the one that is tried or in use */
} PeerPlaces;

/* True: nobody has named this address before. "" takes away what was said. */
bool places_set(PeerPlaces *p, PlaceBy by, const char *address);
bool places_any(const PeerPlaces *p);
/* Go on to the next address; false: there is no other. */
bool places_next(PeerPlaces *p);
/* Take what was looked up meanwhile. */
void places_tidy(PeerPlaces *p);
void places_drop(PeerPlaces *p);

/*
 * Begin to look up the name if that was long ago, or nothing is known of it; the old ones stay until an answer comes.
 * Numbers ask nobody. BAD_SETTING, BUSY, IO_ERROR.
 */
KV_CHECK Status place_find(PeerPlace *p);
/* What became of it. BUSY: it goes on. After a failure the old addresses stay. */
Status place_take(PeerPlace *p);

/*
 * Where a node that says `said`, and whose connection comes from `from`, is as seen from here: that machine, with the
 * port it says. "" if that is not clear.
 */
void place_seen(const char *said, const char *from, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* Does the address mean "this machine", whichever machine reads it? */
bool place_is_local(const char *address);

#endif
