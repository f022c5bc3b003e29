/*
 * claim.h - may this node act as its shard, or is it a copy of a shard that runs elsewhere?
 *
 * A restored or copied data directory *claims* to be shard X, as its original does. If both acted as X, the writes to
 * the same keys would be split between them. So before such a node tells other shards its address or moves a range, it
 * looks for the original at the addresses that the shard map has for X. The mapper, the process that updates the map,
 * does that. If the original answers, this node is a copy: it serves nothing until somebody removes CLAIM_COPY_FILE.
 */
#ifndef REPLICATION_CLAIM_H
#define REPLICATION_CLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "shard/coordinator.h"

/* The data was restored or recovered, and the shard has not taken its place among the others since. */
#define CLAIM_RESTORED_FILE "kvd.restored"
/* The original was found running, or this directory is a new one in its place. The file says which. */
#define CLAIM_COPY_FILE "kvd.copy"
/* As claim_awaits of the node: a shard that only shard_addresses names. No shard has this id. */
#define CLAIM_AWAITS_NAMED UINT16_MAX

typedef enum ClaimState {
	CLAIM_UNCHECKED, /* an ordinary start: the node serves, so that it does not depend on other shards */
	CLAIM_HOLDS,
	CLAIM_WAITS, /* restored, or given new addresses: the node serves after the check */
	CLAIM_COPY
} ClaimState;

/* Postmaster, at each start, before there are other processes. `apart`: the node never meets other shards. */
KV_CHECK Status claim_load(bool apart);

/* ---- any process */
ClaimState claim_state(void);
/* STARTING, with the reason: this node does not serve as its shard. */
KV_CHECK Status claim_serves(void);
/* Has the claim been checked since this node became the leader? Ranges move here only then. */
bool claim_is_checked(uint32_t generation);
/* A backend has read the map of its shard `id`. */
void claim_look(const Coordinator *own, uint16_t id);
/* Was this shard restored, and may a shard that has not answered yet have one of its ranges? */
bool claim_is_unconfirmed(uint32_t generation);
/* The same, unless the operator has allowed writes. */
bool claim_refuses_writes(uint32_t generation);
/* A server that is no shard: have shards lately taken it for their coordinator? */
bool claim_is_disputed(void);
/* STARTING, with the cures: it takes no writes for that reason. */
KV_CHECK Status claim_check_undisputed(void);
/* Append what tells this running server from every other one, also from a copy of its directory. */
KV_CHECK Status claim_put_run(Buf *out);

#endif
