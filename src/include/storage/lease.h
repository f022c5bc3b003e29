/*
 * lease.h - clients' leases as replicated state.
 *
 * A lease has an id, a TTL and a user. It ends when it is not renewed within its TTL, and the keys that were put on it
 * are deleted then. Grant, renewal and revocation are operations of the log, and apply decides them (rule E1). So an
 * old leader can neither end nor renew a lease, and a new one knows what is left of it.
 *
 * Deadlines of leases are in *steady time*: the time stamps of the log, less their jumps at an election or at the
 * arrival of a range from another shard (storage/history.h). It passes only under a leader, since no client can renew a
 * lease without one.
 *
 * State, in the system keyspace (doc/dev/formats-leases.md):
 *
 *   lease   key 0 'l' id:8        value: ttl:8 deadline:8 move:8 user
 *   index   key 0 'k' id:8 key    value: none. The internal key was put on this lease; it may have left it since
 *
 * A lease is *over* once steady time has reached its deadline. It cannot be renewed then, and it takes no more keys.
 * It has *ended* when its keys and its own key are deleted, which follows at once.
 *
 * A lease exists at each shard by itself. When its keys move to another shard, it is copied there and marked with the
 * number of that move. Such a lease is *arriving*: it can be renewed whatever its deadline, and it gets its whole TTL
 * when the move has ended.
 */
#ifndef STORAGE_LEASE_H
#define STORAGE_LEASE_H

#include "common/cut.h"
#include "storage/kvstore.h"
#include "storage/lease_format.h"
#include "storage/memtable.h"

/*
 * Returns the bytes of memtable that an operation's lease index key takes. They count like the value of an OP_TOUCH
 * (storage/op.h).
 */
static inline size_t
lease_index_cost(const Op *op)
{
	return op->lease != 0 ? LEASE_KEY_SIZE + op->key.len + MEMTABLE_ENTRY_OVERHEAD : 0;
}

/* ---- lease_read.c: within a read */
/* Reads a lease. Returns NOT_FOUND if the lease has ended, or never existed. */
KV_CHECK Status lease_get(Snapshot *s, uint64_t id, Lease *out);
/*
 * Sets *left_ms to the lease's remaining time, or to 0 if it has expired. Sets s->time_behind if only the clock, and
 * not yet log time, has passed the deadline (rule T3).
 */
KV_CHECK Status lease_left(Snapshot *s, const Lease *lease, uint64_t *left_ms);

/*
 * A scan over leases or their index keys, which may span several reads. Zero it first, and free it with
 * lease_walk_free().
 */
typedef struct LeaseWalk {
	Buf next, end;
	bool done;
} LeaseWalk;
/* Begins a scan over the leases with ids above `after`. May return OUT_OF_MEMORY. */
KV_CHECK Status lease_walk_leases(LeaseWalk *w, uint64_t after);
/* Begins a scan over the index keys of one lease, after the internal key `after`. An empty key starts at the first. */
KV_CHECK Status lease_walk_keys(LeaseWalk *w, uint64_t id, Slice after);
/* Begins a scan over the index keys of all leases. */
KV_CHECK Status lease_walk_index(LeaseWalk *w);
/*
 * The visitor of lease_walk_on(), which continues a scan as far as one read may go, or until the visitor sets *stop.
 * The entry at which the visitor stopped comes again in the next call.
 */
typedef Status (*LeaseWalkVisit)(void *arg, const Entry *e, bool *stop);
KV_CHECK Status lease_walk_on(LeaseWalk *w, Snapshot *s, LeaseWalkVisit visit, void *arg);
void lease_walk_free(LeaseWalk *w);
/*
 * Looks up the key that a lease's index key names, like kvstore_peek(). Returns NOT_FOUND if that key is no longer on
 * the lease.
 */
KV_CHECK Status lease_indexed_entry(Snapshot *s, Slice index_key, Entry *out);

/* ---- lease_end.c: on the leader, without a read under way */
typedef struct LeaseEnded {
	/* The version of the last record that was written, or 0 if none was. */
	uint64_t version;
	/* The number of leases that have ended without a revocation. */
	uint64_t expired;
	/* True if a lease has keys in a range that is leaving this shard. The caller should try again shortly. */
	bool leaving;
} LeaseEnded;
/*
 * Deletes those of these leases that have expired or were revoked, with their keys. Leases whose move has ended get
 * their whole TTL. Keys in a range that is still coming stay, and so does their lease. Fails as kvstore_write() does,
 * and some of the work may be done then.
 */
KV_CHECK Status lease_end(uint32_t generation, const uint64_t *ids, size_t n, int timeout_ms,
						  LeaseEnded *out);
/*
 * Builds the next record that lease_end() would write for this lease, for a caller that must not sleep, on a server
 * without shards. *count is 0 if the lease has ended, or is still alive. The caller frees *body, also after a failure.
 */
KV_CHECK Status lease_end_record(uint64_t id, Buf *body, uint32_t *count);
/* Does one step of a scan from lease_walk_index(), and deletes the index keys whose keys have left their leases. */
KV_CHECK Status lease_sweep(uint32_t generation, LeaseWalk *w, int timeout_ms);
/*
 * Deletes the keys of a range whose leases have ended while the range was away. Call this before the range is served
 * again (rule E3).
 */
KV_CHECK Status lease_release_orphans(uint32_t generation, const Cut *start, const Cut *end, int timeout_ms);

/* ---- lease_disown.c: on the leader, without a read under way */
/* Removes this user's name from its leases. They live on, and only administrators can renew or revoke them. */
KV_CHECK Status lease_disown(uint32_t generation, Slice user, int timeout_ms);

/* ---- reaper.c */
/*
 * Returns true if this node needs a reaper process: it has had a lease or a collection's part since its start, has size
 * limits, or has to store which keys are used together. Any process may call this, also the postmaster.
 */
bool reaper_is_needed(void);
/* Does one iteration of the reaper's work on leases, and sets *nap_us to the time until the next one. */
KV_CHECK Status reaper_step(uint64_t *nap_us);

#endif
