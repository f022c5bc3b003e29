/*
 * resp_older.h - errors of other nodes that mean an unfinished upgrade.
 *
 * During a rolling upgrade, a Redis command may be forwarded to a node whose release lacks it. A bare "unknown command"
 * would mislead the client, so the error is extended to say what needs the upgrade. The *feature level* says which
 * features a cluster may use.
 */
#ifndef BACKEND_RESP_OLDER_H
#define BACKEND_RESP_OLDER_H

#include "backend/route.h"

/*
 * Returns true if another node's answer says that it lacks the command, or the feature level for it. This node must
 * know the command.
 */
bool resp_asks_for_upgrade(Slice answer);
/*
 * Appends the answer that came from `destination`, which is the leader or a shard. If it is an error caused by an
 * unfinished upgrade, the text is extended to say what needs the upgrade.
 */
KV_CHECK Status resp_put_forwarded(Buf *out, RouteDestination destination, Slice answer);
/* Returns true if resp_put_forwarded() has extended this error to name a shard that needs an upgrade. */
bool resp_names_older_shard(Slice answer);
/* Returns the shard's name, which is empty if the map has no such shard. */
Slice resp_shard_name(uint16_t shard);

#endif
