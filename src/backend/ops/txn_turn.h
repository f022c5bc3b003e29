/*
 * txn_turn.h - transactions that want the same key go one after the other.
 *
 * Transactions take no locks: who is late runs again. Where many meet at one key, most would be late each time. So
 * after a conflict a transaction takes the key's turn before it runs again, and others that come to the key wait for
 * theirs.
 * Plain writes go on, unless they have made the owner late once more: then it insists, and they wait for it, too.
 *
 * One more turn is for ranges. Its owner always insists, and all writes into its ranges wait, also those of
 * transactions.
 *
 * Turns only spare vain runs. Nothing is wrong if one is not heeded: it lasts for TURN_MS at most, in case its owner is
 * gone, and who waits for too long goes on without.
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
#define TURNS 256 /* of keys; a power of two */
#define TURN_RANGES TURNS
#define TURN_NONE UINT32_MAX

/* The number of a key's turn. Keys share them. */
uint32_t turn_of(Slice key);
/* Has anybody this turn? One load. */
bool turn_is_taken(uint32_t turn);
/* Wait for it until deadline_ns (clock_mono_ns()). One at a time; false: go on without. */
bool turn_take(uint32_t turn, uint64_t deadline_ns);
/* The owner: from now on plain writes wait, too. */
void turn_insist(uint32_t turn);
/* The owner, who needs longer: it lasts for TURN_MS from now. TURN_NONE is ignored. */
void turn_renew(uint32_t turn);
void turn_release(uint32_t turn);

/* As turn_take() of TURN_RANGES, for `lasts_ns`. Returns when it ends; 0: go on without. */
uint64_t turn_take_ranges(uint64_t lasts_ns, uint64_t deadline_ns);
/* Its owner: from now on writes into these ranges wait, or all writes if n is 0. The ranges are in order. */
void turn_insist_on_ranges(const CheckedRange *ranges, size_t n);

/* Before a plain write. Does anybody insist? One load. If so, turn_heed() each of its keys; no pin over that. */
bool turns_insisted(void);
void turn_heed(Slice key);
/*
 * The same for TURN_RANGES, before any write of the keys from `first` to `last`. True: it has waited. A write waits for
 * one owner only, so a line of owners cannot starve it.
 */
bool turn_heed_ranges(Slice first, Slice last);
/* Without a sleep: would turn_heed() of `first`, or turn_heed_ranges(), wait now? */
bool turn_is_against(Slice first, Slice last);

#endif
