/*
 * txn_turn.h - contention locks (*turns*), by which transactions that want the same key run one after the other.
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
#ifndef BACKEND_TXN_TURN_H
#define BACKEND_TXN_TURN_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "backend/txn.h"
#include "common/bytes.h"
#include "storage/range_check.h"

#define TURN_MS 1000
#define TURN_NONE UINT32_MAX
/* A deadline with which turn_take() takes only a free turn. */
#define TURN_AT_ONCE 0

/* The number of a key's turn. Several keys may queue for one, but only writes of the owner's key wait for it. */
uint32_t turn_of(Slice key);
/* Has anybody this turn? */
bool turn_is_taken(uint32_t turn);
/* Wait for it until deadline_ns (clock_mono_ns()), or until the client goes. One at a time; false: go on without. */
bool turn_take(uint32_t turn, uint64_t deadline_ns);
/* The owner: from now on plain writes wait, too. */
void turn_insist(uint32_t turn);
void turn_release(uint32_t turn);

/*
 * Wait for a turn for these n > 0 ranges, which are in order. Writes into them wait from now on, for `lasts_ns`.
 * `writes` has the range_names() of what the owner writes; NULL: not known.
 * Returns when it ends; 0: go on without. The next four functions do nothing for a process that has no such turn.
 */
uint64_t turn_take_ranges(const CheckedRange *ranges, size_t n, RangeCheck *writes, uint64_t lasts_ns,
						  uint64_t deadline_ns);
/* The turn is for these ranges from now on. */
void turn_change_ranges(const CheckedRange *ranges, size_t n, RangeCheck *writes);
/* Move the ranges of `more` into `all`, and join them until they are as few as a turn names. */
KV_CHECK Status turn_join_ranges(RangeCheck *all, RangeCheck *more);
/* Writes of all keys wait until then. */
void turn_stop_all(uint64_t until_ns);
/* The turn lasts at least until then. Returns when it ends; 0: this process has none. */
uint64_t turn_extend_ranges(uint64_t until_ns);
void turn_release_ranges(void);

typedef struct TurnWait {
	uint64_t since_ns, deadline_ns;
	bool gave_up; /* the deadline has passed, or the client has gone: the write must be refused */
} TurnWait;

/* Before a plain write. Does anybody insist? One load. If so, turn_heed() each of its keys; no pin over that. */
bool turns_insisted(void);
void turn_heed(Slice key, TurnWait *w);
/*
 * The same for the turns for ranges, before any write of the keys from `first` to `last`. True: it has waited. A write
 * waits for one owner of each turn only, so a line of owners cannot starve it.
 */
bool turn_heed_ranges(Slice first, Slice last, TurnWait *w);
/*
 * Without a sleep: would turn_heed() of `first`, or turn_heed_ranges(), wait now? From before_ns on, only turns for
 * ranges count that were taken earlier.
 */
bool turn_is_against(Slice first, Slice last, uint64_t before_ns);

#endif
