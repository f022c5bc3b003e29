/*
 * links.h - the calls by which the event loop of a pool backend drives its outgoing connections.
 *
 * A pool backend serves many clients, and must not block. A request that it cannot run itself leaves on a *link*: a
 * shared connection to another node, or to a local worker process (a borrowed backend). Requests are queued through
 * backend/route.h. The loop calls these functions to connect and to send what is queued.
 */
#ifndef BACKEND_LINKS_H
#define BACKEND_LINKS_H

#include "backend/client.h"

/*
 * Sets the callbacks of the event loop. `wake` makes a client run that is parked on a link. `lost` is called when a
 * link to another node has ended.
 */
void links_open(void (*wake)(Client *c, unsigned woken), void (*lost)(void));
/*
 * Opens links, borrows backends, and sends the queued requests. Returns the latest time for the next call, or
 * WAIT_FOREVER.
 */
uint64_t links_tend(uint64_t now_ns);
/* Makes further requests use new links. Call this when certificates or the cluster's secret may have changed. */
void links_renew(void);

/* The bytes of answers that a link has brought, and that the client has not taken yet. */
size_t links_untaken_bytes(const Client *c);
/* Records that the client was reading its answers at at_ns, and tells the node that has the rest of its answer. */
void links_record_reading(const Client *c, uint64_t at_ns);

#endif
