/*
 * resp_anchor.h - finds the one shard in which a MULTI or a script has to run.
 *
 * A transaction is atomic only within one shard. Its first key, the *anchor*, chooses that shard. Each further key is
 * compared with the anchor, and one that lies elsewhere is refused with CROSS_SHARD.
 */
#ifndef BACKEND_RESP_ANCHOR_H
#define BACKEND_RESP_ANCHOR_H

#include "resp_commands.h"

/*
 * The first key of a transaction, which decides its shard. All zero means that there is none yet. The owner frees
 * `key`.
 */
typedef struct RespAnchor {
	Buf key;
	/* The key's database. A database that is wholly in one shard decides the shard even without a key. */
	int database;
	/* True if the keys only have to be in one shard, and not in one hash slot. */
	bool any_slot;
} RespAnchor;

static inline bool
resp_anchor_is_set(const RespAnchor *a)
{
	return a->key.len > 0 || a->database != 0;
}

/*
 * Returns true if the anchor is set to a key whose shard the client may know. A hidden key counts as this shard's, so
 * any other key of the transaction, also a watched one, has to replace it.
 */
bool resp_anchor_is_visible(const RespAnchor *a);

/* Returns the anchor's key in the form of RouteRequest.key, whose data is NULL if there is no key. */
static inline Slice
resp_anchor_key(const RespAnchor *a)
{
	return a->key.len > 0 ? slice_buf(&a->key) : slice_of(NULL, 0);
}

/*
 * Makes the key the anchor if there is none yet. Otherwise returns CROSS_SHARD if the two keys cannot be in one
 * transaction.
 */
KV_CHECK Status resp_anchor_add_key(const RespClient *k, RespAnchor *a, Slice key, int database);
/*
 * Calls resp_anchor_add_key() for all keys of a request. Where keys are ordered, the prefix of a pattern counts as a
 * key.
 */
KV_CHECK Status resp_anchor_add(const RespClient *k, RespAnchor *a, const RespRequest *r, int database);
/* Returns the shard that has the anchor, according to this node's map. REQUIRES that the anchor is set. */
uint16_t resp_anchor_shard(const RespAnchor *a);

/*
 * Fails a command that would need keys of another shard. Returns BAD_REQUEST with the detail `why`, and makes the
 * surrounding MULTI or script write nothing.
 */
KV_CHECK Status resp_refuse_whole(const RespClient *k, const char *why);
/*
 * Call this after a command has run. It records the keys that the command needs in one shard, including those that it
 * has not used.
 */
KV_CHECK Status resp_keep_together(const RespClient *k, const RespRequest *r);

#endif
