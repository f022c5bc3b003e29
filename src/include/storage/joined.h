/*
 * joined.h - remembers which keys clients have used together (shard/joins.h), also on a server that is no shard yet.
 *
 * A transaction needs all its keys in one shard, so a later rebalance must not separate such keys. A recorded pair of
 * their prefixes is a *join*.
 *
 * Backends note joins in shared memory, without a lock or a write to the log. The leader adds the new ones to a key of
 * the system from time to time, so they survive a restart and a failover.
 */
#ifndef STORAGE_JOINED_H
#define STORAGE_JOINED_H

#include "shard/joins.h"
#include "shard/spread_rules.h"

size_t joined_shmem_size(void);
void joined_shmem_init(void *mem);

/*
 * One atomic operation uses this client's key of this keyspace. *first: its first key, empty at the beginning.
 * simple: see Join. account: that of its user (rule P7).
 */
void joined_note(Cut *first, uint8_t space, Slice key, bool simple, uint16_t account);
/*
 * These rules are of feature level 6. Release 0.4 has followed each declared rule against all joins, so they count as
 * forced, unless a declaration has left a note of its own.
 */
void joined_note_old_rules(const SpreadRules *rules);
/* Has this session sent a batch of a bulk load? is_bulk: it does so now. */
bool joined_session_loads(uint64_t session, bool is_bulk);

/* A server without shards is in no hurry, and stores its new joins after this time. */
#define JOINED_SAVE_MS 60000
/* Does this node lead, and has a noted join waited so long to be stored? */
bool joined_is_due(uint64_t after_ms);

/* The functions below REQUIRE no read under way. */

/* An import begins. */
void joined_note_import(uint16_t account);
/* Add all joins that this node knows to the list, and tidy it. */
KV_CHECK Status joined_load(Buf *list);
/* Leader: the same, and store the list. Fails as kvstore_write() does. */
KV_CHECK Status joined_store(Buf *list, int timeout_ms);
/* Store the noted joins if that is due. A failure is logged, and they are due again later. */
void joined_save(uint64_t after_ms);

#endif
