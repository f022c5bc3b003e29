/*
 * lock.h - fair distributed locks and leader elections for clients of the binary protocol and HTTP.
 *
 * A lock has to survive a failover, and become free when its holder dies. So each contender writes a key with the
 * lock's prefix on its *lease*, which deletes the key unless the client renews it in time. These keys form a queue,
 * ordered by the version that created each (`created`). The first one holds the lock, and its `created` is the fencing
 * token. An election is a lock whose keys have values. common/lock_key.h names the keys of kvd's own locks; here, only
 * op_lock_list() depends on those names. etcd's API follows the same recipe with code of its own
 * (backend/etcd/election.c).
 *
 * A key keeps its position until it is deleted, also in the moment between the end of its lease and that deletion. So a
 * write with the condition "created = token" on the key succeeds only while no other client holds the lock.
 *
 * Every function that writes is safe to repeat: the key keeps its position. After a failure other than CONDITION_FAILED
 * of op_lock_try(), the key may be in the queue. These functions run on the leader, and REQUIRE that no write of the
 * client waits. The client needs the permission to read the prefix and to write its key.
 */
#ifndef BACKEND_LOCK_H
#define BACKEND_LOCK_H

#include "backend/ops.h"
#include "common/arena.h"

typedef struct LockWaiter {
	/* The lock's prefix and the waiter's key, which begins with that prefix. Both are as the client gave them. */
	Slice prefix, key;
	uint64_t lease;
	Slice value;
	/*
	 * The timeout and the session of the writes. With a session, a late copy of a request does not join the queue
	 * again.
	 */
	WriteOptions write;
	/* The fencing token that the key must have. If it is 0, a function that finds the key sets it. */
	uint64_t token;
	/* True if `key` holds the lock. This is set together with `token`. */
	bool holds;
} LockWaiter;

/* Puts the waiter's key at the end of the lock's queue, unless it is there. Returns LEASE_GONE if its lease is over. */
KV_CHECK Status op_lock_join(Client *c, LockWaiter *w);
/*
 * Joins the lock's queue unless the token is known, and waits until the key is first. Returns TIMEOUT after
 * write.timeout_ms, and the key then keeps its position. Returns LEASE_GONE if the lease is over, and NOT_FOUND if the
 * key was deleted. Otherwise it fails as client_sleep() does.
 */
KV_CHECK Status op_lock_acquire(Client *c, LockWaiter *w);
/*
 * Takes the lock if no other key is ahead in its queue. Otherwise returns CONDITION_FAILED, and the key is not queued.
 */
KV_CHECK Status op_lock_try(Client *c, LockWaiter *w);
/* Removes the waiter's key from the lock's queue. It also returns OK if the key is absent or has another token. */
KV_CHECK Status op_lock_release(Client *c, const LockWaiter *w);
/*
 * Gives the holder's key a new value. Returns CONDITION_FAILED if this key does not hold the lock, LEASE_GONE if its
 * lease is over, and NOT_FOUND if the key is absent.
 */
KV_CHECK Status op_lock_proclaim(Client *c, LockWaiter *w);

/* ---- reading. These REQUIRE op_begin_read() */

/* A LockLine keeps this many bytes of each value, and nothing of a value that is in a value file. */
#define LOCK_PREVIEW 100

typedef struct LockPosition {
	Slice key, preview;
	uint64_t lease, token;
} LockPosition;

/* The queue of a lock, with the holder first. Initialize it with zeros. */
typedef struct LockLine {
	ARRAY_OF(LockPosition) positions;
	Arena memory;
} LockLine;

static inline const LockPosition *
lock_positions(const LockLine *line, size_t *n)
{
	*n = ARRAY_COUNT(line->positions);
	return line->positions.items;
}

/* Reads the queue of the lock with this prefix into `line`, replacing its contents. It is empty if the lock is free. */
KV_CHECK Status op_lock_line(Client *c, Slice prefix, LockLine *line);
/* Like op_lock_line(), and also gets the holder's entry. Returns NOT_FOUND if the lock is free. */
KV_CHECK Status op_lock_holder(Client *c, Slice prefix, LockLine *line, Entry *e);
void lock_line_free(LockLine *line);

/* Called for each lock. The visitor sets *stop to see no further locks, and must not read the store. */
typedef Status (*LockVisit)(void *arg, Slice name, const LockLine *line, bool *stop);
/*
 * Visits this shard's locks whose names begin with `beginning`, after the lock `after`, or from the first if that is
 * empty. Locks that the client may not read are left out. *more is set if the visitor has stopped before the end.
 */
KV_CHECK Status op_lock_list(Client *c, Slice beginning, Slice after, LockVisit visit, void *arg, bool *more);

#endif
