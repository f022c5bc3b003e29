/*
 * flush.h - emptying a database in a transaction. The keys of locks stay, or a lock would get a second holder.
 */
#ifndef BACKEND_FLUSH_H
#define BACKEND_FLUSH_H

#include "backend/txn.h"

/* Is this the entry of a holder or a waiter of a lock? */
bool flush_spares(const Entry *e);
/* Deletes this shard's keys of a keyspace by ranges. REQUIRES a transaction of the client. */
KV_CHECK Status flush_by_ranges(Client *c, uint8_t space);

#endif
