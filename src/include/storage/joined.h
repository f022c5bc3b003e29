/*
 * joined.h - remembers which keys clients have used together (shard/joins.h), also on a server that is no shard yet.
 *
 * A transaction needs all its keys in one shard, so a later rebalance must not separate such keys. A recorded pair of
 * their prefixes is a *join*.
 *
 * Backends record joins in shared memory, without a lock or a write to the log. The leader adds the new ones to a key
 * of the system from time to time, so they survive a restart and a failover.
 */
#ifndef STORAGE_JOINED_H
#define STORAGE_JOINED_H

#include "shard/joins.h"
#include "shard/spread_rules.h"

size_t joined_shmem_size(void);
void joined_shmem_init(void *mem);

/*
 * Records that one atomic operation uses this client's key together with its first key. *first keeps that first key,
 * and has to be empty at the beginning. `simple` is as in Join. `account` is that of the operation's user (rule P7).
 */
void joined_record(Cut *first, uint8_t space, Slice key, bool simple, uint16_t account);
/*
 * Records the declared spread rules of a cluster at LEVEL_FORCED_RULES as forced. Release 0.4 followed each declared
 * rule even against keys that are used together. A rule whose declaration has left its own entry is an exception.
 * Returns true once these entries are stored. It does not wait, so the leader calls it again until then.
 */
bool joined_force_old_rules(const SpreadRules *rules);
/* Returns true if this session has sent a batch of a bulk load. `is_bulk` says that it sends one now. */
bool joined_session_loads(uint64_t session, bool is_bulk);

/* A server without shards is in no hurry, and stores newly recorded pairs of key prefixes after this time. */
#define JOINED_SAVE_MS 60000
/* Returns true if this node leads, and a recorded pair of prefixes has waited at least after_ms to be stored. */
bool joined_is_due(uint64_t after_ms);

/* The functions below REQUIRE that no read is open. */

/* Records that an import begins, as a special Join, and stores that at once on a leader. */
void joined_record_import(uint16_t account);
/* Adds every Join that this node knows, stored or not, to the list, and tidies the list. */
KV_CHECK Status joined_load(JoinArray *list);
/* Works like joined_load(), and then stores the list. Runs on the leader, and fails as kvstore_write() does. */
KV_CHECK Status joined_store(JoinArray *list, int timeout_ms);
/* Stores the recorded pairs of prefixes if joined_is_due(). A failure is logged, and they become due again later. */
void joined_save(uint64_t after_ms);

#endif
