/*
 * resp_anchor.h - finds the one shard in which a MULTI or a script has to run.
 *
 * A transaction is atomic only within one shard. Its first key, the *anchor*, chooses that shard. Each further key is
 * compared with the anchor, and one that lies elsewhere is refused with CROSS_SHARD.
 */
#ifndef BACKEND_RESP_ANCHOR_H
#define BACKEND_RESP_ANCHOR_H

#include "resp_commands.h"

/* All zero: there is none yet. Free the key. */
typedef struct RespAnchor {
	Buf key;
	int database;  /* one that is whole decides the shard without a key */
	bool any_slot; /* the keys need only be in one shard */
} RespAnchor;

static inline bool
resp_anchor_is_set(const RespAnchor *a)
{
	return a->key.len > 0 || a->database != 0;
}

/* As RouteRequest.key. */
static inline Slice
resp_anchor_key(const RespAnchor *a)
{
	return a->key.len > 0 ? slice_buf(&a->key) : slice_of(NULL, 0);
}

/* The key becomes the anchor, or has to be with it. CROSS_SHARD names both. */
KV_CHECK Status resp_anchor_add_key(const RespClient *k, RespAnchor *a, Slice key, int database);
/* The same for all keys of a request. Where keys are ordered, the prefix of a pattern counts as a key. */
KV_CHECK Status resp_anchor_add(const RespClient *k, RespAnchor *a, const RespRequest *r, int database);
/* The shard that has it by this node's map. REQUIRES that it is set. */
uint16_t resp_anchor_shard(const RespAnchor *a);

/* The command lacks keys of another shard. Returns BAD_REQUEST, and its MULTI or script writes nothing. */
KV_CHECK Status resp_refuse_whole(const RespClient *k, const char *why);
/* The command has run. Record the keys that it needs in one shard, also unused ones. */
KV_CHECK Status resp_keep_together(const RespClient *k, const RespRequest *r);

#endif
