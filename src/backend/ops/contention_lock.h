/*
 * contention_lock.h - contention locks (*turns*), by which transactions that want the same key run one after the other.
 *
 * Transactions are optimistic: one runs again if what it has read changes before its commit. On a hot key, most runs
 * would fail so. After a conflict, a transaction therefore takes the key's turn, and other transactions queue for it.
 * *Plain* writes, those outside of transactions, ignore the turn at first. If they cause another conflict, the owner
 * *insists*, and they wait, too.
 *
 * There are also a few turns for ranges of keys. Their owners always insist, also against the writes of transactions.
 * Several can be held at once, unless one owner writes where their ranges overlap. One user has at most half of them.
 *
 * Turns only save work, and correctness does not depend on them. A turn expires, in case its owner has died. A
 * transaction that gets no turn in time runs without one. A write that is still waiting at its deadline is refused.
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
/* A deadline with which contention_lock_acquire() takes only a free turn. */
#define CONTENTION_LOCK_NO_WAIT 0

/* The number of a key's turn. Several keys may queue for one, but only writes of the owner's key wait for it. */
uint32_t contention_lock_of(Slice key);
/* Has anybody this turn? */
bool contention_lock_is_held(uint32_t lock);
/* Wait for it until deadline_ns (clock_mono_ns()), or until the client goes. One at a time; false: go on without. */
bool contention_lock_acquire(uint32_t lock, uint64_t deadline_ns);
/* The owner: from now on plain writes wait, too. */
void contention_lock_block_plain_writes(uint32_t lock);
void contention_lock_release(uint32_t lock);

/*
 * Wait for a turn for these n > 0 ranges, which are in order. Writes into them wait from now on, for `lasts_ns`.
 * `writes` has the range_names() of what the owner writes; NULL: not known.
 * Returns when it ends; 0: go on without. The next four functions do nothing for a process that has no such turn.
 */
uint64_t range_lock_acquire(const CheckedRange *ranges, size_t n, RangeCheck *writes, uint64_t lasts_ns,
							uint64_t deadline_ns);
/* The turn is for these ranges from now on. */
void range_lock_set_ranges(const CheckedRange *ranges, size_t n, RangeCheck *writes);
/* Move the ranges of `more` into `all`, and join them until they are as few as a turn names. */
KV_CHECK Status range_lock_merge_ranges(RangeCheck *all, RangeCheck *more);
/* Writes of all keys wait until then. */
void range_lock_block_all_keys(uint64_t until_ns);
/* The turn lasts at least until then. Returns when it ends; 0: this process has none. */
uint64_t range_lock_extend(uint64_t until_ns);
void range_lock_release(void);

typedef struct ContentionWait {
	uint64_t since_ns, deadline_ns;
	bool gave_up; /* the deadline has passed, or the client has gone: the write must be refused */
} ContentionWait;

/*
 * Before a plain write. Does anybody insist? One load. If so, contention_lock_await() each of its keys; no pin over
 * that.
 */
bool contention_locks_block_writes(void);
void contention_lock_await(Slice key, ContentionWait *w);
/*
 * The same for the turns for ranges, before any write of the keys from `first` to `last`. True: it has waited. A write
 * waits for one owner of each turn only, so a line of owners cannot starve it.
 */
bool range_lock_await(Slice first, Slice last, ContentionWait *w);
/*
 * Without a sleep: would contention_lock_await() of `first`, or range_lock_await(), wait now? From before_ns on, only
 * turns for ranges count that were taken earlier.
 */
bool contention_lock_would_block(Slice first, Slice last, uint64_t before_ns);

#endif
