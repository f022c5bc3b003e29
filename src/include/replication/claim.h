/*
 * claim.h - may this node act as its shard, or is it a copy of a shard that runs elsewhere?
 *
 * A restored or copied data directory *claims* to be shard X, as its original does. If both acted as X, the writes to
 * the same keys would be split between them. So before such a node tells other shards its address or moves a range, it
 * looks for the original at the addresses that the shard map has for X. The mapper, the process that updates the map,
 * does that. If the original answers, this node is a copy: it serves nothing until an operator removes CLAIM_COPY_FILE.
 */
#ifndef REPLICATION_CLAIM_H
#define REPLICATION_CLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "shard/coordinator.h"

/*
 * This file marks a data directory that was restored or recovered, and whose shard has not rejoined the other shards
 * yet.
 */
#define CLAIM_RESTORED_FILE "kvd.restored"
/*
 * This file keeps a node from serving. Its text gives the reason: the original shard was found running, the shard has
 * lost its data, or the shard map no longer lists the shard.
 */
#define CLAIM_COPY_FILE "kvd.copy"
/*
 * The value of NodeState.claim_awaits while the node waits for a shard that only the setting shard_addresses names. No
 * shard has this id.
 */
#define CLAIM_AWAITS_NAMED UINT16_MAX
/* The metric with which a node tells the others of its shard about claim_is_confirmed(): the shard's id, or 0. */
#define CLAIM_CONFIRMED_METRIC "shard.confirmed"

typedef enum ClaimState {
	/* The state after an ordinary start. The node serves as soon as claim_awaits_confirmation() is false. */
	CLAIM_UNCHECKED,
	CLAIM_HOLDS,
	/* The node was restored or has new addresses, so it serves only after the check. */
	CLAIM_WAITS,
	CLAIM_COPY
} ClaimState;

/*
 * Sets the node's ClaimState from the marker files in its data directory. The postmaster calls this at each start,
 * before there are other processes. If `apart` is true, the node never meets other shards, so its claim holds at once.
 */
KV_CHECK Status claim_load(bool apart);

/* ---- Any process may call the following functions. */
ClaimState claim_state(void);
/*
 * Returns STARTING, with the reason, if this node must not serve as its shard because the original shard runs or may
 * run.
 */
KV_CHECK Status claim_serves(void);
/*
 * Has this node confirmed, in this generation of its leadership, that no other server runs as its shard? Ranges move to
 * this shard only then.
 */
bool claim_is_checked(uint32_t generation);
/*
 * A backend calls this after it has read the map of its own shard `id`. It remembers for claim_is_unconfirmed() whether
 * that map marks the shard as unconfirmed, and for claim_awaits_confirmation() whether it lists other shards.
 */
void claim_look(const Coordinator *own, uint16_t id);
/* Was this shard restored, and may a shard that has not answered yet have one of its ranges? */
bool claim_is_unconfirmed(uint32_t generation);
/* Has this node learned since its start that the other shards still count its shard as one of them? */
bool claim_is_confirmed(void);
/*
 * In a backend: does this node serve no keys because claim_is_confirmed() is false? The setting write_before_rejoin
 * lifts that.
 */
bool claim_awaits_confirmation(void);
/*
 * Does this shard refuse writes because claim_is_unconfirmed() or claim_awaits_confirmation() is true? The setting
 * write_before_rejoin allows them.
 */
bool claim_refuses_writes(uint32_t generation);
/*
 * Has a shard recently sent its report to this server, although the server is not a shard? The sender then takes the
 * server for its coordinator.
 */
bool claim_is_disputed(void);
/* Returns STARTING, with advice, if this server takes no writes because claim_is_disputed() is true. */
KV_CHECK Status claim_check_undisputed(void);
/*
 * Appends the bytes that distinguish this running server from every other one, even from a copy of its directory: its
 * incarnation, start time, process id and port.
 */
KV_CHECK Status claim_put_run(Buf *out);

#endif
