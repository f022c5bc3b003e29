/*
 * isolation.h - when this node was last out of touch with its cluster.
 *
 * A node is isolated while it hears neither from a leader nor from a majority, because its network is cut or its
 * machine stands still. Its clients were probably cut off, too. They may have given up requests that TCP still delivers
 * afterwards (rule G8). An ordinary election is no isolation, because the other nodes speak during it.
 */
#ifndef REPLICATION_ISOLATION_H
#define REPLICATION_ISOLATION_H

#include <stdint.h>

#include "replication/replstate.h"

/* Notes whom the node has heard from by this view. The consensus worker calls this for each view that it publishes. */
void isolation_note_view(const ReplView *v);
/*
 * Returns the monotonic time at which the node came to count as isolated, if requests that the isolation has delayed
 * can still arrive at now_ns. Otherwise returns 0. Any process may call this.
 */
uint64_t isolation_began_ns(uint64_t now_ns);

#endif
