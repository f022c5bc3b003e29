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

/* Is a client's key, without keyspace and slot, under an independent prefix? database: 0 to 15. Cheap. */
bool spread_is_independent(unsigned database, Slice key);
/* Is any prefix independent? */
bool spread_has_independent(void);
/* This process's copy. The next call of a function above, or of this one, may change it. */
const SpreadRules *spread_rules(void);

/*
 * Leader: store `rules` if the stored ones are still `before`. REQUIRES no read under way, and that neither is the copy
 * of spread_rules(). BUSY: they have changed. Otherwise it fails as kvstore_write() does.
 */
KV_CHECK Status spread_store(const SpreadRules *before, const SpreadRules *rules, int timeout_ms);

/* ---- for the store */
size_t spread_shmem_size(void);
void spread_shmem_init(void *mem);
KV_CHECK Status spread_open(void);
/* An entry of the system's keyspace is applied. */
void spread_apply(const Entry *e);

#endif
