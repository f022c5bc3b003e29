/*
 * lease.h - clients' leases as replicated state.
 *
 * A lease has an id, a TTL and a user. It ends when it is not renewed within its TTL, and the keys that were put on it
 * are deleted then. Grant, renewal and revocation are operations of the log, and apply decides them (rule E1). So an
 * old leader can neither end nor renew a lease, and a new one knows what is left of it.
 *
 * Deadlines of leases are in *steady time*: the time stamps of the log, less their jumps at an election or at the
 * arrival of a range from another shard (storage/history.h). It passes only under a leader, since nobody can renew a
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

/* What an operation's index key takes of a memtable. It counts like a value that is touched (storage/op.h). */
static inline size_t
lease_index_cost(const Op *op)
{
	return op->lease != 0 ? LEASE_KEY_SIZE + op->key.len + MEMTABLE_ENTRY_OVERHEAD : 0;
}

/* ---- lease_read.c: within a read */
/* NOT_FOUND: it has ended, or never was. */
KV_CHECK Status lease_get(Snapshot *s, uint64_t id, Lease *out);
/* What is left of it, ms; 0: it is over. Sets s->time_behind as a read of a key does (rule T3). */
KV_CHECK Status lease_left(Snapshot *s, const Lease *lease, uint64_t *left_ms);

/* A walk over leases, or over index keys, that goes on through several reads. Zero it first; lease_walk_free(). */
typedef struct LeaseWalk {
	Buf next, end;
	bool done;
} LeaseWalk;
/* Over the leases with ids above `after`. OUT_OF_MEMORY. */
KV_CHECK Status lease_walk_leases(LeaseWalk *w, uint64_t after);
/* Over the index keys of one lease, from behind this internal key on; empty: from the first. */
KV_CHECK Status lease_walk_keys(LeaseWalk *w, uint64_t id, Slice after);
/* Over the index keys of all leases. */
KV_CHECK Status lease_walk_index(LeaseWalk *w);
/* As far as one read may go, or until the visitor sets *stop. The entry at which it stopped comes again. */
typedef Status (*LeaseWalkVisit)(void *arg, const Entry *e, bool *stop);
KV_CHECK Status lease_walk_on(LeaseWalk *w, Snapshot *s, LeaseWalkVisit visit, void *arg);
void lease_walk_free(LeaseWalk *w);
/* For an index key: the entry of the key that it names, as kvstore_peek(). NOT_FOUND: it is not on that lease. */
KV_CHECK Status lease_indexed_entry(Snapshot *s, Slice index_key, Entry *out);

/* ---- lease_end.c: on the leader, without a read under way */
typedef struct LeaseEnded {
	uint64_t version; /* of the last record that was written; 0: none was */
	uint64_t expired; /* leases that have ended without a revocation */
	bool leaving;     /* keys of one lie in a range that is leaving: call again in a moment */
} LeaseEnded;
/*
 * End those of these leases that are over, and settle those whose move has ended. Keys in a range that is still
 * coming stay, and so does their lease. Fails as kvstore_write(); a part may be done then.
 */
KV_CHECK Status lease_end(uint32_t generation, const uint64_t *ids, size_t n, int timeout_ms,
						  LeaseEnded *out);
/*
 * For a caller that does not sleep, without shards: make the next record that lease_end() would write for this lease.
 * *count 0: it has ended, or is not over. The caller frees *body, also after a failure.
 */
KV_CHECK Status lease_end_record(uint64_t id, Buf *body, uint32_t *count);
/* One step of lease_walk_index(): delete the index keys whose keys have left their leases. */
KV_CHECK Status lease_sweep(uint32_t generation, LeaseWalk *w, int timeout_ms);
/* Before a range that had left is served again: delete its keys whose leases have ended meanwhile (rule E3). */
KV_CHECK Status lease_release_orphans(uint32_t generation, const Cut *start, const Cut *end, int timeout_ms);

/* ---- lease_disown.c: on the leader, without a read under way */
/* Take this user's name off its leases. They live on, and only administrators can renew or revoke them. */
KV_CHECK Status lease_disown(uint32_t generation, Slice user, int timeout_ms);

/* ---- reaper.c */
/* Any process, also the postmaster: has this node had a lease or a part since its start? Then it runs a reaper. */
bool reaper_is_needed(void);
/* One turn of the reaper. */
KV_CHECK Status reaper_step(uint64_t *nap_us);

#endif
