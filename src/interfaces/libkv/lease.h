/*
 * lease.h - what libkv's files for leases and locks share.
 *
 * A *lease* expires unless its client renews it, and the server then deletes its keys. A lock is a queue of such keys,
 * so a client that dies loses its locks. Upper files call lower ones:
 *
 *	lock.c          kv_lock() and its relatives
 *	lease.c         kv_lease_grant() and its relatives
 *	lease_keep.c    the thread that renews a lease
 *	lease_round.c   one request to each shard that knows a lease
 *	lock_queue.c    the handle's keys in the queues of locks
 *	lease_table.c   what the handle knows of its leases
 *
 * The program's handle is the `owner` of this state, and its lease_lock protects it. A thread that renews a lease (a
 * *keeper*) and a call that waits for a lock must not occupy the owner's connection. So they send `via` a second handle
 * with the same options. Functions that send REQUIRE via's lock. Nothing else is locked while lease_lock is held.
 */
#ifndef LIBKV_LEASE_H
#define LIBKV_LEASE_H

#include "common/lock_key.h"
#include "common/proto_lease.h"
#include "libkv_internal.h"

#define NS_PER_MS UINT64_C(1000000)

/* ---- lease_table.c. These functions take lease_lock themselves */

typedef struct Keeper Keeper;

/* A copy of what the handle knows of a lease. It is all zero for an unknown one. */
typedef struct LeaseState {
	uint64_t ttl_ms;
	/*
	 * The monotonic time at which the last grant or renewal was sent that all shards of the lease answered, or 0 if
	 * there was none.
	 */
	uint64_t sent_ns;
	/* This handle has granted the lease. */
	bool granted;
	bool gone;
	/*
	 * `changes` counts the signs that the lease's keys have moved between shards. `searched` is its value when all
	 * shards were last asked. While the two differ, keys may be at shards that the handle does not know.
	 */
	uint64_t changes, searched;
	Keeper *keeper;
} LeaseState;

/* A shard that knows a lease, and how many ranges it had given away at its last answer. The id is 0 without shards. */
typedef struct LeaseShard {
	uint16_t id;
	uint64_t moves;
} LeaseShard;

typedef ARRAY_OF(LeaseShard) LeaseShardArray;

LeaseState lease_state(kv_client *owner, uint64_t id);
/* Append the shards that are known to have the lease. */
KV_CHECK Status lease_shards(kv_client *owner, uint64_t id, LeaseShardArray *out);
/*
 * Record that a shard has granted or renewed the lease. LeaseState.changes rises if the shard's count of moves has
 * changed, or if a renewal has found a new shard.
 */
KV_CHECK Status lease_record_shard(kv_client *owner, uint64_t id, LeaseShard shard, uint64_t ttl_ms,
								   bool granted);
/* Remove a shard that has left the map from the lease's shards. This raises LeaseState.changes. */
void lease_drop_shard(kv_client *owner, uint64_t id, uint16_t shard);
/*
 * Record that all shards of the lease have answered a request that was sent at sent_ns. If every shard of the map was
 * asked, `searched` is the value of LeaseState.changes from just before that. Otherwise it is 0.
 */
void lease_record_round(kv_client *owner, uint64_t id, uint64_t sent_ns, uint64_t searched);
void lease_record_gone(kv_client *owner, uint64_t id);
/* Replace the lease's renewing thread `from` by `to`. Returns false if the lease is unknown, or has another thread. */
bool lease_swap_keeper(kv_client *owner, uint64_t id, Keeper *from, Keeper *to);
/*
 * Forget all leases. stop() is first called for each renewing thread, without lease_lock. REQUIRES that no call is
 * under way.
 */
void lease_table_free(kv_client *owner, void (*stop)(Keeper *k));
/*
 * After fork(), pass each renewing thread to drop(). The leases stay known. REQUIRES that no other thread uses the
 * table.
 */
void lease_table_drop_keepers(kv_client *owner, void (*drop)(Keeper *k));
Status lease_gone(uint64_t id);

static inline uint64_t
lease_due_ns(const LeaseState *s)
{
	return s->sent_ns + s->ttl_ms * NS_PER_MS / 3;
}

/*
 * Returns the monotonic time from which the lease counts as lost, or 0 if it is gone or was never confirmed. That is
 * after 85% of its TTL, because the server's clock may run a tenth fast (rule T2).
 */
static inline uint64_t
lease_lost_ns(const LeaseState *s)
{
	return s->gone || s->sent_ns == 0 ? 0 : s->sent_ns + s->ttl_ms * (NS_PER_MS / 100 * 85);
}

/* ---- lock_queue.c */

/* A key that this handle has, or may have, in the queue of a lock. */
typedef struct QueueEntry {
	/* This has to be the first member, because the program's pointer to it is cast to the entry. */
	kv_held held;
	kv_client *owner;
	uint32_t number;
	LockKey key;
	/* The name of the lock, which points into `key`. */
	Slice name;
	/* The program holds the lock, and has not begun to release it. */
	bool holds;
	/* The key could not be released, so each renewal of its lease tries again. */
	bool abandoned;
	struct QueueEntry *next;
} QueueEntry;

typedef ARRAY_OF(QueueEntry) QueueEntryArray;

/* Create a queue entry for the lock `name`, with a key that no other entry of the handle has. Nothing is sent. */
KV_CHECK Status queue_entry_open(kv_client *owner, kv_bytes name, uint64_t lease, QueueEntry **out);
/*
 * Send a LOCK request for a queue entry. The caller sets call->timeout_ms and call->repeatable, and the rest is set
 * here. All actions but ACQUIRE and RELEASE get a session's serial number, so that they take effect once.
 */
KV_CHECK Status queue_entry_call(kv_client *via, const QueueEntry *p, ProtoLockAction action, kv_bytes value,
								 Call *call);
/* Release a queue entry at the server, and free it. If that fails, the next renewal of its lease tries again. */
KV_CHECK Status queue_entry_release(kv_client *via, QueueEntry *p, int timeout_ms);
void queue_entry_set_holds(QueueEntry *p, bool holds);
/*
 * Check the locks that the program holds on this lease. Returns LEASE_GONE if the key of one was deleted or
 * overwritten.
 */
KV_CHECK Status queue_entries_check(kv_client *owner, kv_client *via, uint64_t lease, uint64_t deadline_ns);
/* Leave the release of a queue entry to the next renewal of its lease. */
void queue_entry_abandon(QueueEntry *p);
/* Free a queue entry whose key is certainly not in the server's queue. */
void queue_entry_free(QueueEntry *p);
/*
 * Release the abandoned queue entries of a lease. If the lease has ended, pass NULL for `via`, and they are only freed.
 */
void queue_entries_clean(kv_client *owner, kv_client *via, uint64_t lease, uint64_t deadline_ns);

/* ---- lease_round.c */

/* The header of an answer to LEASE, and a reader for the `count` leases that follow it. */
typedef struct LeaseAnswer {
	LeaseShard shard;
	bool more;
	uint32_t count;
	Reader leases;
} LeaseAnswer;

/* Send a LEASE request to a shard. Shard 0 means the shard of the request's key, or the only one. */
KV_CHECK Status lease_call(kv_client *via, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns,
						   LeaseAnswer *out);
/* Read the next lease of an answer, with the server's status for it. Returns PROTOCOL if the answer is too short. */
KV_CHECK Status lease_next(kv_client *via, LeaseAnswer *a, kv_lease_info *out, Status *status);
/* Append the ids of all shards as uint16_t, or a single 0 if the server has no shards. */
KV_CHECK Status lease_all_shards(kv_client *via, uint64_t deadline_ns, Uint16Array *out);
/* Grant a lease at one shard, and record it. Shard 0 means the shard of the request's key, or the only one. */
KV_CHECK Status lease_grant_at(kv_client *c, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns);
/* Renew a lease at all shards that know it. Returns LEASE_GONE if it has ended, or a lock on it has lost its key. */
KV_CHECK Status lease_renew(kv_client *owner, kv_client *via, uint64_t id, uint64_t deadline_ns);
KV_CHECK Status lease_revoke(kv_client *c, uint64_t id, uint64_t deadline_ns);
/*
 * Call this after a request for `key` was answered LEASE_GONE. If the handle has granted the lease, and it is alive at
 * its other shards, it is granted at the key's shard too. Returns OK if the request can be repeated.
 */
KV_CHECK Status lease_extend(kv_client *c, uint64_t id, Slice key);

/* ---- lease_keep.c */
/* Stop the thread that renews a lease, wait for it, and free the Keeper. */
void keeper_stop(Keeper *k);
/* After fork(), free a Keeper whose thread exists only in the parent process. */
void keeper_free_inherited(Keeper *k);

#endif
