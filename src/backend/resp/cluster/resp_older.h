/*
 * resp_older.h - errors of other nodes that mean an unfinished upgrade.
 *
 * During a rolling upgrade, a Redis command may be forwarded to a node whose release lacks it. A bare "unknown
 * command" would mislead the client, so the error is extended to say what needs the upgrade. The *feature level* says
 * which features a cluster may use, and a *place* is the leader or a shard.
 */
#ifndef BACKEND_RESP_OLDER_H
#define BACKEND_RESP_OLDER_H

#include "backend/route.h"

/* Of an answer to a command that this node knows: does the other node lack the command, or its feature level? */
bool resp_asks_for_upgrade(Slice answer);
/* Append the answer of the node at this place. If it asks for an upgrade, say at its end which one. */
KV_CHECK Status resp_put_forwarded(Buf *out, RouteDestination place, Slice answer);
/* Has resp_put_forwarded() named a shard in this answer? */
bool resp_names_older_shard(Slice answer);
/* Empty if the map has no such shard. */
Slice resp_shard_name(uint16_t shard);

#endif
