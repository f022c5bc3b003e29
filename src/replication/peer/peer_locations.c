/*
 * peer_locations.c - where another node may be found.
 *
 * A member may come back at another address than the recorded one. So one candidate address is kept for each source
 * that names one, such as the node itself or another member. They are tried in turn (peer_locations.h).
 *
 * This runs in the process that sends Raft's heartbeats, or before the node has a cluster, and must not block. So a
 * separate process resolves host names. The previous result is used meanwhile, and also if the lookup fails.
 */
#include "peer_locations.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "peer_internal.h"
#include "port/clock.h"
#include "replication/address.h"

/* ---- choosing among the addresses */

/* Does the source i have an address that no earlier source has? */
static bool
counts(const PeerLocations *p, int i)
{
	if (p->by[i].address[0] == '\0')
		return false;
	for (int k = 0; k < i; k++)
		if (strcmp(p->by[k].address, p->by[i].address) == 0)
			return false;
	return true;
}

bool
locations_set(PeerLocations *p, LocationSource by, const char *address)
{
	PeerLocation *location = &p->by[by];
	bool news = address[0] != '\0';

	if (strcmp(location->address, address) == 0)
		return false;
	for (int i = 0; i < LOCATION_SOURCES; i++)
		news = news && strcmp(p->by[i].address, address) != 0;
	net_lookup_drop(&location->lookup);
	*location = (PeerLocation){ .nto = 0 };
	snprintf(location->address, sizeof location->address, "%s", address);
	return news;
}

bool
locations_any(const PeerLocations *p)
{
	for (int i = 0; i < LOCATION_SOURCES; i++)
		if (p->by[i].address[0] != '\0')
			return true;
	return false;
}

bool
locations_next(PeerLocations *p)
{
	const char *was = p->by[p->now].address;

	for (int k = 1; k < LOCATION_SOURCES; k++) {
		int i = (p->now + k) % LOCATION_SOURCES;

		if (counts(p, i) && strcmp(p->by[i].address, was) != 0) {
			p->now = i;
			return true;
		}
	}
	return false;
}

void
locations_tidy(PeerLocations *p)
{
	for (int i = 0; i < LOCATION_SOURCES; i++)
		if (p->by[i].lookup.pid > 0)
			/* The result is for the next attempt. After a failure the old addresses stay. */
			(void) location_take(&p->by[i]);
}

void
locations_drop(PeerLocations *p)
{
	for (int i = 0; i < LOCATION_SOURCES; i++)
		net_lookup_drop(&p->by[i].lookup);
}

/* ---- resolving one address */

/*
 * Returns how long the resolved addresses of a host name stay valid. A test with delayed lookups (port/net_lookup.c)
 * gets a new lookup for each connection.
 */
static uint64_t
names_last_ns(void)
{
	return getenv("KVD_TEST_LOOKUP") != NULL ? 0 : peers_ms(PEERS_RESOLVE_MS);
}

Status
location_find(PeerLocation *p)
{
	char host[MEMBERSHIP_ADDRESS_MAX + 1], instead[MEMBERSHIP_ADDRESS_MAX + 1];
	uint64_t now = clock_mono_ns();
	uint16_t port;

	if (p->lookup.under_way || (p->nto > 0 && (p->lookup_ns == 0 || now - p->lookup_ns < names_last_ns())))
		return ST_OK;
	KV_TRY(address_split(net_detour(p->address, instead, sizeof instead), 0, host, &port));
	if (net_number(host, port, &p->to[0])) {
		p->nto = 1;
		return ST_OK;
	}
	p->lookup_ns = now;
	return net_lookup_begin(&p->lookup, host, port);
}

Status
location_take(PeerLocation *p)
{
	NetAddress found[NET_LOOKUP_ADDRESSES];
	int n;
	Status st = net_lookup_end(&p->lookup, found, NET_LOOKUP_ADDRESSES, &n);

	if (st == ST_OK) {
		memcpy(p->to, found, (size_t) n * sizeof found[0]);
		p->nto = n;
	}
	return st;
}

/* ---- addresses that others name */

bool
address_is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 || strncmp(address, "localhost:", 10) == 0 ||
		   strncmp(address, "[::1]:", 6) == 0;
}

void
location_seen(const char *said, const char *from, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	char host[MEMBERSHIP_ADDRESS_MAX + 1], machine[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port, theirs;

	out[0] = '\0';
	if (address_split(said, 0, host, &port) != ST_OK || address_split(from, 0, machine, &theirs) != ST_OK)
		return;
	snprintf(out, MEMBERSHIP_ADDRESS_MAX + 1, strchr(machine, ':') != NULL ? "[%.*s]:%u" : "%.*s:%u",
			 MEMBERSHIP_ADDRESS_MAX - 8, machine, port);
}
