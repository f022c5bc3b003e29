/*
 * revert.h - brings keys back from history, in bounded steps (doc/dev/protocol-collections.md, KVD REVERT).
 *
 * kvd keeps old versions of keys for a while, its *history*. So "kvctl restore --at" can set a range of keys back to an
 * earlier point in time without a backup. The range may be too large for one transaction, and lie on several shards. So
 * the client asks for one *step* at a time, with a cursor.
 *
 * A step compares some keys of one shard as they were with what they are now, and writes the old state in one
 * transaction. So each key comes back whole, also a large collection. A step may be repeated.
 *
 * Clients go on writing while a person reads the plan. So each step of a plan gives a *ticket*, which names its keys
 * and the version at which it has compared them. A write with that ticket compares at the same version, and so changes
 * no key that the plan has not listed.
 */
#ifndef BACKEND_REVERT_H
#define BACKEND_REVERT_H

#include "backend/ops.h"

/*
 * What a step does. The first three actions also make history keep the point in time for a few minutes. REVERT_BEFORE
 * changes Revert.at from a version to the last version before the request that wrote it.
 */
typedef enum RevertAction {
	REVERT_PLAN,
	REVERT_WRITE,
	REVERT_KEEP,
	REVERT_RELEASE,
	REVERT_BEFORE
} RevertAction;

typedef enum RevertKind {
	/* The key existed at the earlier point in time, and is gone now. */
	REVERT_MISSING,
	/* The key has another value or deadline than at the earlier point in time. */
	REVERT_CHANGED,
	/* The key did not exist at the earlier point in time. */
	REVERT_ADDED,
	/* The key differs, but its old deadline has passed, so it is left alone. */
	REVERT_EXPIRED,
	/* The key differs, but was or is on a lease, so it is left alone. */
	REVERT_LEASED,
	REVERT_KINDS
} RevertKind;

typedef struct Revert {
	/* The caller sets the fields from `action` to `arg`. */
	RevertAction action;
	/* Differences of the kinds up to this one are reverted. This is at most REVERT_ADDED. */
	RevertKind up_to;
	/* The revision or time to go back to, as in ReadOptions. */
	uint64_t at;
	bool at_time;
	/* Only the keys of this shard are reverted. With 0, those of all shards are. */
	uint16_t shard;
	uint8_t space;
	/* The range, as clients name keys; an empty end means no bound. */
	Slice start, end;
	/*
	 * Empty for the first step, and then `next` of the previous step. Read as a key, it belongs to the shard that has
	 * to take the step.
	 */
	Slice cursor;
	/*
	 * Empty, or for REVERT_WRITE the `new_ticket` of a step of the plan. `next` is then empty after that step's last
	 * key.
	 */
	Slice ticket;
	/* With a ticket: a listed key is left alone, too, if it has been written since the plan. */
	bool only_unchanged;
	/* REVERT_PLAN calls this for each key that would be written. */
	Status (*visit)(void *arg, RevertKind kind, Slice key);
	void *arg;
	/* op_revert() sets the remaining fields. */
	/*
	 * The number of keys of each kind. For the kinds up to `up_to`, REVERT_WRITE counts the keys that it has written.
	 */
	uint64_t count[REVERT_KINDS];
	/* The next step's cursor, or empty after the last step. The caller frees it. */
	Buf next;
	/* The ticket of a REVERT_PLAN that has keys to write, and otherwise empty. The caller frees it. */
	Buf new_ticket;
} Revert;

/*
 * Takes one step of a revert. REQUIRES that no writes wait. With an empty cursor, the step only sets Revert.next. After
 * any other step, no read is open. Fails as reads of the past and op_txn() do.
 */
KV_CHECK Status op_revert(Client *c, Revert *r);

#endif
