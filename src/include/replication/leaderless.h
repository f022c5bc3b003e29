/*
 * leaderless.h - why this node knows no leader, for its log and for clients of every protocol.
 *
 * The remedy depends on the cause. An election ends by itself, and a lost majority needs other nodes to return. A node
 * that was removed from the cluster would wait in vain. These functions tell the cases apart from the node's own state.
 */
#ifndef REPLICATION_LEADERLESS_H
#define REPLICATION_LEADERLESS_H

#include <stdbool.h>

/* Does this node lack a leader, while another node refuses it as no member? */
bool leaderless_is_removed(void);
/* Returns a sentence that says why this node knows no leader and what to do, or NULL if it knows one. */
const char *leaderless_reason(void);
/* Is this node connected to no majority, or has it been without a leader for about an election timeout? */
bool leaderless_lacks_majority(void);

#endif
