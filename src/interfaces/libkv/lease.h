/*
 * lease.h - what libkv's files for leases and locks share.
 *
 * A *lease* expires unless its client renews it, and the server then deletes its keys. A lock is a queue, or *line*,
 * of such keys, so a client that dies loses its locks. Upper files call lower ones:
 *
 *	lock.c          kv_lock() and its relatives
 *	lease.c         kv_lease_grant() and its relatives
 *	lease_keep.c    the thread that renews a lease
 *	lease_round.c   one request to each shard that knows a lease
 *	lock_queue.c    the handle's keys in the lines of locks
 *	lease_table.c   what the handle knows of its leases
 *
 * The program's handle is the `owner` of this state, and its lease_lock protects it. A thread that renews a lease (a
 * *keeper*) and a call that waits for a lock must not occupy the owner's connection. So they send `via` a *twin*, a
 * second handle with the same options. Functions that send REQUIRE via's lock. Nothing else is locked while lease_lock
 * is held.
 */
#ifndef LIBKV_LEASE_H
#define LIBKV_LEASE_H

#include "common/lock_key.h"
#include "common/proto_lease.h"
#include "libkv_internal.h"

#define NS_PER_MS UINT64_C(1000000)

/* ---- lease_table.c. These take lease_lock */

typedef struct Keeper Keeper;

/* A copy of what the handle knows of a lease. It is all zero for an unknown one. */
typedef struct LeaseState {
	uint64_t ttl_ms;
	uint64_t sent_ns; /* when the last grant or renewal was sent that all its shards answered; 0: none was */
	bool granted;     /* by this handle */
	bool gone;
	/* Keys may be at shards that are not known until `searched` has caught up with `changes`. */
	uint64_t changes, searched;
	Keeper *keeper;
} LeaseState;

/* A shard that knows the lease, and how many ranges it had given away at its last answer. Shard 0: there is no map. */
typedef struct LeaseShard {
	uint16_t id;
	uint64_t moves;
} LeaseShard;

LeaseState lease_state(kv_client *owner, uint64_t id);
/* Append its LeaseShard[]. */
KV_CHECK Status lease_shards(kv_client *owner, uint64_t id, Buf *out);
/* A shard has granted or renewed it. A renewal is a change if the shard or its count is new. */
KV_CHECK Status lease_note_shard(kv_client *owner, uint64_t id, LeaseShard shard, uint64_t ttl_ms,
								 bool granted);
/* The shard has left the map. That is a change, too. */
void lease_drop_shard(kv_client *owner, uint64_t id, uint16_t shard);
/*
 * All shards have answered a request that was sent at sent_ns. searched: LeaseState.changes when all were asked, or
 * 0.
 */
void lease_note_round(kv_client *owner, uint64_t id, uint64_t sent_ns, uint64_t searched);
void lease_note_gone(kv_client *owner, uint64_t id);
/* False: the lease is unknown, or its keeper is not `from`. */
bool lease_swap_keeper(kv_client *owner, uint64_t id, Keeper *from, Keeper *to);
/* Forget all leases. stop() gets each keeper first, without the lock. REQUIRES that no call is under way. */
void lease_table_free(kv_client *owner, void (*stop)(Keeper *k));
/* After fork(): the leases stay known, but have no keepers. REQUIRES that no other thread uses the table. */
void lease_table_drop_keepers(kv_client *owner, void (*drop)(Keeper *k));
Status lease_gone(uint64_t id);

static inline uint64_t
lease_due_ns(const LeaseState *s)
{
	return s->sent_ns + s->ttl_ms * NS_PER_MS / 3;
}

/* The server's clock may run a tenth fast (rule T2). */
static inline uint64_t
lease_lost_ns(const LeaseState *s)
{
	return s->gone || s->sent_ns == 0 ? 0 : s->sent_ns + s->ttl_ms * (NS_PER_MS / 100 * 85);
}

/* ---- lock_queue.c */

/* A key that is, or may be, in the line of a lock. */
typedef struct QueueEntry {
	kv_held held; /* comes first: the program has a pointer to it */
	kv_client *owner;
	uint32_t number;
	LockKey key;
	Slice name;     /* in `key` */
	bool holds;     /* the program has the lock, and has not begun to release it */
	bool abandoned; /* it could not be released, and each renewal of its lease tries again */
	struct QueueEntry *next;
} QueueEntry;

/* It has a key that no other place of the handle has. Nothing is sent. */
KV_CHECK Status place_open(kv_client *owner, kv_bytes name, uint64_t lease, QueueEntry **out);
/*
 * Send a request about it. call: timeout_ms and repeatable; the rest is set here. The actions that write are
 * stamped.
 */
KV_CHECK Status place_call(kv_client *via, const QueueEntry *p, ProtoLockAction action, kv_bytes value,
						   Call *call);
/* Release it and free it. After a failure it is abandoned. */
KV_CHECK Status place_release(kv_client *via, QueueEntry *p, int timeout_ms);
void place_set_holds(QueueEntry *p, bool holds);
/* LEASE_GONE: the key of a lock that the program holds on this lease was deleted or overwritten. */
KV_CHECK Status places_check(kv_client *owner, kv_client *via, uint64_t lease, uint64_t deadline_ns);
/* Leave its release to the next renewal. */
void place_abandon(QueueEntry *p);
/* Free one that is certainly not in the line. */
void place_free(QueueEntry *p);
/* Release the abandoned places of a lease. via NULL: the lease has ended, so they are only freed. */
void places_clean(kv_client *owner, kv_client *via, uint64_t lease, uint64_t deadline_ns);

/* ---- lease_round.c */

/* The head of an answer to LEASE. */
typedef struct LeaseAnswer {
	LeaseShard shard;
	bool more;
	uint32_t count;
	Reader leases;
} LeaseAnswer;

/* shard 0: the one that has the request's key, or the only one. */
KV_CHECK Status lease_call(kv_client *via, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns,
						   LeaseAnswer *out);
/* The next lease of an answer. PROTOCOL: the answer is too short. */
KV_CHECK Status lease_next(kv_client *via, LeaseAnswer *a, kv_lease_info *out, Status *status);
/* Append the ids of all shards, as uint16_t; one 0 if there is no map. */
KV_CHECK Status lease_all_shards(kv_client *via, uint64_t deadline_ns, Buf *out);
/* Grant a lease at one shard, chosen as by lease_call(). */
KV_CHECK Status lease_grant_at(kv_client *c, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns);
/* At all shards that know it. LEASE_GONE. */
KV_CHECK Status lease_renew(kv_client *owner, kv_client *via, uint64_t id, uint64_t deadline_ns);
KV_CHECK Status lease_revoke(kv_client *c, uint64_t id, uint64_t deadline_ns);
/*
 * A request about this key was answered LEASE_GONE. If the handle has granted the lease, and it lives at its other
 * shards, grant it at the key's shard, too. OK: repeat the request.
 */
KV_CHECK Status lease_extend(kv_client *c, uint64_t id, Slice key);

/* ---- lease_keep.c */
/* End the thread, and free it. */
void keeper_stop(Keeper *k);
/* For a keeper whose thread runs in the parent of this process. */
void keeper_free_inherited(Keeper *k);

#endif
