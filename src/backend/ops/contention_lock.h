/*
 * contention_lock.h - contention locks, by which transactions that want the same key run one after the other.
 *
 * Transactions are optimistic: one runs again if what it has read changes before its commit. On a hot key, most
 * attempts would fail so. After a conflict, a transaction therefore takes the key's lock, and other transactions queue
 * for it. *Plain* writes, those outside of transactions, ignore the lock at first. If they cause another conflict, the
 * owner blocks them, too.
 *
 * There are also a few range locks. They always block plain writes, and also the writes of transactions. Several can be
 * held at once, unless one owner writes where their ranges overlap. One user has at most half of them.
 *
 * These locks only save work, and correctness does not depend on them. A lock expires, in case its owner has died. A
 * transaction that gets no lock in time runs without one. A write that is still waiting at its deadline is refused.
 */
#ifndef BACKEND_CONTENTION_LOCK_H
#define BACKEND_CONTENTION_LOCK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "backend/txn.h"
#include "common/bytes.h"
#include "storage/range_check.h"

#define CONTENTION_LOCK_MS 1000
#define CONTENTION_LOCK_NONE UINT32_MAX
/* A deadline with which contention_lock_acquire() takes the lock only if it is free, and never waits. */
#define CONTENTION_LOCK_NO_WAIT 0

/*
 * Returns the number of a key's contention lock. Several keys may share one entry of the lock table, but only writes of
 * the owner's key are blocked.
 */
uint32_t contention_lock_of(Slice key);
/* Does any process hold this contention lock? A lock that has expired without being released counts, too. */
bool contention_lock_is_held(uint32_t lock);
/*
 * Takes a contention lock, and waits for it until deadline_ns (clock_mono_ns()) or until the client disconnects.
 * Returns false if it was not taken, and the caller then continues without. A process holds one such lock at a time.
 */
bool contention_lock_acquire(uint32_t lock, uint64_t deadline_ns);
/* Makes plain writes of the key wait for this lock, too. Only the lock's owner may call it. */
void contention_lock_block_plain_writes(uint32_t lock);
void contention_lock_release(uint32_t lock);

/*
 * Takes a range lock for n > 0 sorted ranges, which blocks writes into them for `lasts_ns`. `writes` has the
 * range_names() of what the owner writes, or is NULL if that is not known. Returns the time at which the lock expires,
 * or 0 if it was not taken, and the caller then continues without.
 *
 * The functions below that change or release a range lock do nothing in a process that has none.
 */
uint64_t range_lock_acquire(const CheckedRange *ranges, size_t n, RangeCheck *writes, uint64_t lasts_ns,
							uint64_t deadline_ns);
/* Replaces the ranges that this process's range lock covers. */
void range_lock_set_ranges(const CheckedRange *ranges, size_t n, RangeCheck *writes);
/* Moves the ranges of `more` into `all`, and merges neighbours until they are few enough for one range lock. */
KV_CHECK Status range_lock_merge_ranges(RangeCheck *all, RangeCheck *more);
/* Makes this process's range lock block the writes of all keys until `until_ns`. */
void range_lock_block_all_keys(uint64_t until_ns);
/* Extends this process's range lock to at least `until_ns`. Returns when it expires, or 0 if the process has none. */
uint64_t range_lock_extend(uint64_t until_ns);
void range_lock_release(void);

typedef struct ContentionWait {
	uint64_t since_ns, deadline_ns;
	/* Set if the deadline has passed or the client has disconnected. The write must then be refused. */
	bool gave_up;
} ContentionWait;

/*
 * May any lock be blocking writes? This costs one load, so each write asks first. If so, a plain write calls
 * contention_lock_await() for each of its keys, and must not pin a snapshot meanwhile.
 */
bool contention_locks_block_writes(void);
void contention_lock_await(Slice key, ContentionWait *w);
/*
 * Waits for the range locks that block a write of the keys from `first` to `last`. Returns true if it met one. A write
 * waits for only one owner of each lock, so a queue of owners cannot starve it. A process that has a range lock itself
 * waits only for those before its own in the lock table.
 */
bool range_lock_await(Slice first, Slice last, ContentionWait *w);
/*
 * Would contention_lock_await() of `first`, or range_lock_await(), have to wait now? Never sleeps. From before_ns on,
 * only range locks count, and only those that were taken earlier.
 */
bool contention_lock_would_block(Slice first, Slice last, uint64_t before_ns);

#endif
