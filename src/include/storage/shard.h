/*
 * shard.h - what this shard has, as replicated state (shard/ownership.h): the table of its ranges.
 *
 * At most one shard may serve a key, so requests are checked against this table. It is the value of one system key, and
 * only logged operations (OP_SHARD) change it, so all replicas agree. It is published in shared memory before readers
 * can see such a record, and at a start before clients are served. A server without shards has no table, and serves all
 * keys. A *place* is a position in the key order, which may begin with a hash slot. A *cut* is a bound of a range.
 *
 * Founding. A new directory becomes a shard of a set by kvstore_shard_found(): once, on its leader, before any client
 * has written. To keep clients out until then, call kvstore_shard_await() on every node before it serves; requests are
 * refused with BUSY until the founding is applied. All nodes of the shard learn of it from the log.
 *
 *	static Ownership o;                                  it is large: not on the stack
 *
 *	ownership_init(&o, id, PLACEMENT_HASHED, false);     has nothing yet
 *	ownership_assign(&o, &start, &end, true, 0);         each range that it has
 *	ownership_assign(&o, &start, &end, false, other);    each range of another shard: requests are sent there
 *	kvstore_shard_found(wal_generation(), &o, timeout_ms);
 *
 * Positions of slots: shard_cut_of_slot().
 */
#ifndef STORAGE_SHARD_H
#define STORAGE_SHARD_H

#include "shard/ownership.h"
#include "storage/kvstore.h"
#include "storage/shard_head.h"

/* A slot's first place; SHARD_SLOTS: the end of all. */
static inline Cut
shard_cut_of_slot(uint32_t slot)
{
	Cut c = { 0 };

	if (slot == 0 || slot >= SHARD_SLOTS)
		return c;
	c.len = SHARD_SORT_KEY_PREFIX;
	c.bytes[0] = (uint8_t) (slot >> 8);
	c.bytes[1] = (uint8_t) slot;
	return c;
}

/* A cut as an internal key, which lies in buf; end: an empty one is behind all of users' keys. */
Slice shard_cut_key(const Cut *c, bool end, uint8_t buf[1 + CUT_MAX]);

/*
 * The newest table, and its number; NULL: there is none (0 or SHARD_AWAITED). It is this process's own copy, valid
 * until the next call.
 */
const Ownership *shard_table(uint64_t *number);
/* Where the log has the last step that changed which ranges this shard serves, or a later one. */
uint64_t shard_table_position(void);
/*
 * Within a read: the table as of its snapshot; *out NULL: there was none. Valid until the next call of this
 * or shard_table(). What reading the key fails with.
 */
KV_CHECK Status shard_table_at(Snapshot *s, const Ownership **out);

/* With a timeout of 0, the functions below only insert their record, and do not wait for it. */

/* At a start, before clients are served: there will be a table. Does nothing if there is one. */
void kvstore_shard_await(void);
/*
 * Leader: found the shard, and wait until that is applied. CONDITION_FAILED: it has a table already, or it
 * is to be hashed and has keys. BUSY: some members do not know shards yet. Else as kvstore_write().
 */
KV_CHECK Status kvstore_shard_found(uint32_t generation, const Ownership *o, int timeout_ms);
/*
 * Leader: log a step of a move and wait until it is applied. *position: of its record. Whether it held, the table of
 * then says (shard_table()): a late or repeated one does nothing. COPY is not written by this.
 */
KV_CHECK Status kvstore_shard_step(uint32_t generation, const MoveStep *s, int timeout_ms,
								   uint64_t *position);
/*
 * Leader: log a record that does nothing, and wait until it is applied. Writes that were judged by an older table than
 * the one of now lie below it: *fence.
 */
KV_CHECK Status kvstore_shard_fence(uint32_t generation, int timeout_ms, uint64_t *fence);
/* So long a mover may have writes to a range wait. */
#define SHARD_FREEZE_MS 100
/*
 * Leader, for whoever waits because a range leaves: if that lasts longer, log that it stays after all (BACK). One of
 * those who wait does it. Failures may pass: call it again.
 */
KV_CHECK Status kvstore_shard_unfreeze(uint32_t generation, int timeout_ms);

/* ---- writes that are faster than the copy of their range: shard_pace.c */
/* The move whose range clients write more slowly now; 0: none. */
uint64_t shard_paced_move(void);
/* Before so many bytes are written to it: wait for what they cost. REQUIRES no lock, no read. */
void shard_pay(uint64_t bytes);

#endif
