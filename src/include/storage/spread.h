/*
 * spread.h - the spread rules (shard/spread_rules.h) that this node has applied. Any process of any node reads them.
 *
 * A transaction needs all its keys in one shard. So ordered keys are divided among shards only where a *spread rule*
 * allows that for their prefix. An operator may also declare the prefix *independent*: simple commands such as MSET
 * then run per shard, without atomicity across shards, instead of being refused.
 *
 * The rules are the value of one system key. The shard that coordinates the others changes it, and they copy it.
 * Requests consult the rules when they are routed, so each process keeps a decoded copy.
 */
#ifndef STORAGE_SPREAD_H
#define STORAGE_SPREAD_H

#include "shard/spread_rules.h"
#include "storage/entry.h"

#define SPREAD_KEY "\0divided"

static inline Slice
spread_key(void)
{
	return slice_of(SPREAD_KEY, sizeof SPREAD_KEY - 1);
}

/*
 * Returns true if a client's key is under an independent prefix, whose commands may run per shard. The key has no
 * keyspace or hash slot, and `database` is 0 to 15. The call is cheap.
 */
bool spread_is_independent(unsigned database, Slice key);
/* Returns true if any prefix is declared independent. */
bool spread_has_independent(void);
/* Returns this process's copy of the rules. The next call of this function or of the two above may change the copy. */
const SpreadRules *spread_rules(void);

/*
 * Stores `rules` if the stored ones are still `before`. Runs on the leader. Returns BUSY if they have changed, and
 * otherwise fails as kvstore_write() does. REQUIRES that no read is open, and that neither argument is the result of
 * spread_rules().
 */
KV_CHECK Status spread_store(const SpreadRules *before, const SpreadRules *rules, int timeout_ms);

/* ---- for the store */
size_t spread_shmem_size(void);
void spread_shmem_init(void *mem);
KV_CHECK Status spread_open(void);
/* Publishes the spread rules if this entry stores them. Apply passes each entry of the system keyspace. */
void spread_apply(const Entry *e);

#endif
