/*
 * names.c - looks up the names of other nodes, and remembers their addresses (names.h). A backend.
 *
 * A look-up belongs to its name, and not to the connection that has asked for it. So a slow answer still renews the
 * addresses for the next connection, and many connections need only one process for their look-up.
 */
#include "names.h"

#include <stdio.h>
#include <stdlib.h>

#include "port/clock.h"
#include "replication/membership.h"

/* A name with known addresses waits this long for newer ones. */
#define PATIENCE_NS (100 * MS_NS)
/* The addresses outlast their name while the node has answered there within this time. */
#define ANSWERED_NS (5000 * MS_NS)
/* Beyond this many names, the one that was not asked for the longest is forgotten. */
#define NAMES_MAX 1024
#define WHY_BYTES 160

typedef struct Name {
	struct Name *next;
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port;
	NetLookup lookup;
	uint64_t began_ns, answered_ns;
	NetAddress address[NET_LOOKUP_ADDRESSES];
	int n;
	/* Why the last look-up has failed. */
	char why[WHY_BYTES];
} Name;

/* The name that was asked for last comes first. */
static Name *names;

static Name **
place_of(const char *host, uint16_t port)
{
	Name **at = &names;

	while (*at != NULL && ((*at)->port != port || strcmp((*at)->host, host) != 0))
		at = &(*at)->next;
	return at;
}

static void
take_answer(Name *name)
{
	Status st;

	if (!name->lookup.under_way)
		return;
	st = net_lookup_end(&name->lookup, name->address, NET_LOOKUP_ADDRESSES, &name->n);
	if (st == ST_BUSY)
		return;
	if (st != ST_OK)
		(void) snprintf(name->why, sizeof name->why, "%s", status_detail());
	if (name->lookup.is_unknown && clock_mono_ns() >= name->answered_ns + ANSWERED_NS)
		name->n = 0;
	net_lookup_drop(&name->lookup);
}

/* Takes all answers that have come, so that their processes and pipes do not stay, and bounds the list. */
static void
review_names(void)
{
	int count = 0;

	for (Name **at = &names; *at != NULL; at = &(*at)->next) {
		take_answer(*at);
		if (++count > NAMES_MAX) {
			net_lookup_drop(&(*at)->lookup);
			free(*at);
			*at = NULL;
			return;
		}
	}
}

Status
names_ask(const char *host, uint16_t port)
{
	Name **at = place_of(host, port), *name = *at;

	if (name != NULL) {
		*at = name->next;
	} else if ((name = calloc(1, sizeof *name)) != NULL) {
		(void) snprintf(name->host, sizeof name->host, "%s", host);
		name->port = port;
	} else {
		return status_fail(ST_OUT_OF_MEMORY, "no memory to look up \"%s\"", host);
	}
	name->next = names;
	names = name;
	review_names();
	if (name->lookup.under_way)
		return ST_OK;
	name->began_ns = clock_mono_ns();
	if (net_lookup_begin(&name->lookup, host, port) != ST_OK)
		(void) snprintf(name->why, sizeof name->why, "%s", status_detail());
	return ST_OK;
}

void
names_record_answer(const char *host, uint16_t port)
{
	Name *name = *place_of(host, port);

	if (name != NULL)
		name->answered_ns = clock_mono_ns();
}

Status
names_answer(const char *host, uint16_t port, NetAddress out[NET_LOOKUP_ADDRESSES], int *n)
{
	Name *name = *place_of(host, port);

	if (name == NULL)
		return status_fail(ST_CANNOT_CONNECT, "too many names are being looked up");
	take_answer(name);
	if (name->lookup.under_way && (name->n == 0 || clock_mono_ns() < name->began_ns + PATIENCE_NS))
		return ST_BUSY;
	if (name->n == 0)
		return status_fail(ST_CANNOT_CONNECT, "%s", name->why);
	memcpy(out, name->address, sizeof name->address);
	*n = name->n;
	return ST_OK;
}
