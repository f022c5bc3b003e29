/*
 * usage.h - which prefixes and keys take the most space. A backend of a leader.
 *
 * The keys are walked without their values. Each counts for its *group*: its name up to the first ':' or '/' after the
 * prefix that is looked at, or else that prefix. Bytes are those of names and values. A collection's parts are
 * estimated from the indexes of the tables, so its removed elements count until a compaction drops them.
 */
#ifndef BACKEND_USAGE_H
#define BACKEND_USAGE_H

#include "backend/client.h"
#include "common/key_table.h"

/* A key or a group. `name` begins with a byte for its database. */
typedef struct UsageRow {
	Slice name;
	uint64_t keys, bytes;
} UsageRow;

/* Only the largest rows are kept, so that memory is bounded. */
typedef struct UsageTable {
	KeyTable rows;
	/* The table is cut back to this many rows when it has twice as many. */
	size_t kept;
} UsageTable;

typedef struct Usage {
	UsageTable groups, keys;
	uint64_t total_keys, total_bytes;
} Usage;

/* Begins an empty survey that keeps at least the `most` largest keys. */
Usage usage_begin(size_t most);
void usage_free(Usage *u);
KV_CHECK Status usage_add(UsageTable *t, Slice name, uint64_t keys, uint64_t bytes);
/* Puts the rows in order, the largest first. Nothing may be added afterwards. */
void usage_sort(UsageTable *t);

/*
 * Adds this shard's keys with the prefix in one database, as far as the client may read them. Returns TIMEOUT at
 * until_ns, and has then added a part. REQUIRES an open read.
 */
KV_CHECK Status usage_walk(Client *c, int database, Slice prefix, uint64_t until_ns, Usage *u);

#endif
