/*
 * lock.h - fair distributed locks and leader elections for clients of the binary protocol and HTTP.
 *
 * A lock has to survive a failover, and become free when its holder dies. So each contender writes a key with the
 * lock's prefix on its *lease*, which deletes the key unless the client renews it in time. These keys form a queue, the
 * *line*, ordered by the version that created each (`created`). The first one holds the lock, and its `created` is the
 * fencing token. An election is a lock whose keys have values. common/lock_key.h names the keys of kvd's own locks;
 * here, only op_lock_list() depends on those names. etcd's API follows the same recipe with code of its own
 * (backend/etcd/election.c).
 *
 * A key holds its place until it is deleted, also in the moment between the end of its lease and that deletion. So a
 * write with the condition "created = token" on the key succeeds only while nobody else holds the lock.
 *
 * Every function that writes is safe to repeat: the key keeps its place. After a failure other than CONDITION_FAILED of
 * op_lock_try(), the key may be in the line. They run on the leader, and REQUIRE that no write of the client waits.
 * The client needs the right to read the prefix and to write its key.
 */
#ifndef BACKEND_LOCK_H
#define BACKEND_LOCK_H

#include "backend/ops.h"
#include "common/arena.h"

typedef struct LockWaiter {
	Slice prefix, key; /* a client's keys; the key begins with the prefix */
	uint64_t lease;
	Slice value;
	WriteOptions write; /* timeout and stamp. A late copy of a stamped request does not join the line again */
	uint64_t token; /* 0: not known; a function that finds the key sets it. Otherwise the key must have it */
	bool holds;     /* set with the token */
} LockWaiter;

/* Put the key at the end of the line, unless it is there. LEASE_GONE. */
KV_CHECK Status op_lock_join(Client *c, LockWaiter *w);
/*
 * Join the line unless the token is known, and wait until the key is first. TIMEOUT, after write.timeout_ms: the key
 * keeps its place. LEASE_GONE. NOT_FOUND: somebody has deleted the key. Otherwise it fails as client_sleep() does.
 */
KV_CHECK Status op_lock_acquire(Client *c, LockWaiter *w);
/* Take the lock if nobody is before this key. CONDITION_FAILED: somebody is, and the key is not in the line. */
KV_CHECK Status op_lock_try(Client *c, LockWaiter *w);
/* Leave the line. It is OK, too, if the key is not there or has another token. */
KV_CHECK Status op_lock_release(Client *c, const LockWaiter *w);
/* Give the holder's key a new value. CONDITION_FAILED: this key does not hold the lock. LEASE_GONE, NOT_FOUND. */
KV_CHECK Status op_lock_proclaim(Client *c, LockWaiter *w);

/* ---- reading. These REQUIRE op_begin_read() */

/* A line keeps so many bytes of each value, and none of a value that is in a value file. */
#define LOCK_PREVIEW 100

typedef struct LockPosition {
	Slice key, preview;
	uint64_t lease, token;
} LockPosition;

/* It begins as zero. */
typedef struct LockLine {
	ARRAY_OF(LockPosition) places;
	Arena memory;
} LockLine;

static inline const LockPosition *
lock_positions(const LockLine *line, size_t *n)
{
	*n = ARRAY_COUNT(line->places);
	return line->places.items;
}

/* Replace the contents of `line`. It is empty if the lock is free. */
KV_CHECK Status op_lock_line(Client *c, Slice prefix, LockLine *line);
/* The same, and the entry of the first key. NOT_FOUND: the lock is free. */
KV_CHECK Status op_lock_holder(Client *c, Slice prefix, LockLine *line, Entry *e);
void lock_line_free(LockLine *line);

/* It sets *stop to see no further locks. It must not read. */
typedef Status (*LockVisit)(void *arg, Slice name, const LockLine *line, bool *stop);
/*
 * Visit this shard's locks whose names begin with `beginning`, after the lock `after` (empty: from the first). Those
 * that the client may not read are left out. *more: the visitor has stopped before the end.
 */
KV_CHECK Status op_lock_list(Client *c, Slice beginning, Slice after, LockVisit visit, void *arg, bool *more);

#endif
