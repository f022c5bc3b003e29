/*
 * shard.h - what this shard has, as replicated state (shard/ownership.h): the table of its ranges.
 *
 * At most one shard may serve a key, so requests are checked against this table. It is the value of one system key, and
 * only logged operations (OP_SHARD) change it, so all replicas agree. It is published in shared memory before readers
 * can see such a record, and at a start before clients are served. A server without shards has no table, and serves all
 * keys. A sort key is a position in the key order, which may begin with a hash slot. A *cut* is a bound of a range.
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

/* Returns the first sort key of a hash slot. For SHARD_SLOTS it returns the end of all keys. */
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

/*
 * Converts the bound of a range to an internal key, which may lie in `buf`. With `end`, an empty bound lies after the
 * keys of all databases.
 */
Slice shard_cut_key(const Cut *c, bool end, uint8_t buf[1 + CUT_MAX]);

/*
 * Returns the newest table of this shard's ranges, and sets *number to its number. Returns NULL if there is no table,
 * and *number is then 0 or SHARD_AWAITED. The table is this process's own copy, valid until the next call.
 */
const Ownership *shard_table(uint64_t *number);
/* Returns the log position of the last step that changed which ranges this shard serves, or of a later step. */
uint64_t shard_table_position(void);
/*
 * Sets *out to the shard's table of ranges as of the snapshot, or to NULL if there was none. The table is valid until
 * the next call of this function or of shard_table(). Fails if the table's key cannot be read. REQUIRES an open read.
 */
KV_CHECK Status shard_table_at(Snapshot *s, const Ownership **out);

/* With a timeout of 0, the functions below only insert their record, and do not wait for it. */

/*
 * Announces at a start that this node will get a table of ranges, so that no client is served until then. Does nothing
 * if there is a table.
 */
void kvstore_shard_await(void);
/*
 * Makes this cluster a shard with the table `o`, and waits until that is applied. Runs on the leader. Returns
 * CONDITION_FAILED if the shard has a table already, or has keys that do not fit the new one, as with hashing. Returns
 * BUSY if some members do not know shards yet. Otherwise it fails as kvstore_write() does.
 */
KV_CHECK Status kvstore_shard_found(uint32_t generation, const Ownership *o, int timeout_ms);
/*
 * Logs a step of a move on the leader, and waits until it is applied. Sets *position to that of its record. A late or
 * repeated step does nothing, so shard_table() has to tell whether it took effect. This does not write STEP_COPY.
 */
KV_CHECK Status kvstore_shard_step(uint32_t generation, const MoveStep *s, int timeout_ms,
								   uint64_t *position);
/*
 * Logs a record that does nothing, and waits until it is applied. All writes that were checked against an older table
 * of ranges than the current one lie below *fence. Runs on the leader.
 */
KV_CHECK Status kvstore_shard_fence(uint32_t generation, int timeout_ms, uint64_t *fence);
/* How long a move may make writes to its range wait. */
#define SHARD_FREEZE_MS 100
/*
 * Logs that a leaving range stays after all (STEP_BACK), if writes to it have waited too long. Each process on the
 * leader that waits for the range calls this, and one of them logs the step. Failures may be temporary, so call it
 * again.
 */
KV_CHECK Status kvstore_shard_unfreeze(uint32_t generation, int timeout_ms);

/* ---- writes that are faster than the copy of their range: shard_pace.c */
/* Returns the number of the move for which writes to its range are now slowed, or 0 if there is none. */
uint64_t shard_paced_move(void);
/*
 * Waits as long as writing `bytes` to the range of shard_paced_move() costs at the allowed rate. REQUIRES that no lock
 * is held and no read is open.
 */
void shard_pay(uint64_t bytes);

#endif
