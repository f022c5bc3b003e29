/*
 * lease.h - grants, renews, revokes and lists leases, for the binary protocol, HTTP and etcd's API.
 *
 * A *lease* deletes the keys that are attached to it unless its client renews it in time, so the keys of a dead client
 * disappear (storage/lease.h). Each change of a lease goes through the log, so it survives a failover. A key on a lease
 * has *attributes*, as in etcd: its lease, the version that created it, and a count of its changes.
 *
 * Keys get onto a lease by ordinary writes (backend/ops.h, backend/txn.h):
 *
 *	Op op = { .kind = OP_PUT, .key = key, .value = value, .condition = COND_ABSENT };
 *
 *	op_set_lease(&op, id);          or, for attributes without a lease: op.flags |= OP_COUNTED
 *	op_write_add(c, &op);           or txn_do()
 *
 * Such a write needs ack QUORUM. Its outcome is LEASE_GONE if the lease is over; that is checked before its condition.
 * It cannot have a deadline, too (BAD_REQUEST), nor a key above LEASE_KEY_MAX (KEY_TOO_LARGE). Every read gives the
 * attributes with the entry: entry_created(), entry_lease() and so on (storage/entry.h). COND_CREATED compares with
 * entry_created(). The key of a lease that is over stays readable until the lease has ended, a moment later.
 *
 * The functions that write run on the leader, and return when their record is applied. They REQUIRE that no read is
 * open and no write of the client waits (op_write_commit()). They all may fail with NOT_LEADER, TIMEOUT,
 * OUTCOME_UNKNOWN, and BUSY (history has not begun yet). A full disk does not refuse them.
 *
 * The command's own permission is the caller's to check: ACCESS_WRITER for those that write, ACCESS_KEYS for the
 * others. These functions check whose lease it is, and the permissions for its keys (ops/lease_access.c).
 */
#ifndef BACKEND_LEASE_H
#define BACKEND_LEASE_H

#include "backend/identity.h"
#include "backend/ops.h"
#include "storage/lease.h"

/* The most leases that one call renews. */
#define LEASE_RENEW_MAX 4096

typedef struct LeaseInfo {
	uint64_t id;
	uint64_t ttl_ms;
	/* The time until the lease expires, which is at least 1 while the lease lives. */
	uint64_t left_ms;
	/*
	 * The user to whom the lease was granted. It is empty if that client had no login, after op_lease_own_at(), and for
	 * another user's lease unless the asking client is an administrator or a monitor.
	 */
	char user[USER_NAME_MAX + 1];
} LeaseInfo;

/*
 * Grants a lease to the client's user. With id 0, it gets a random id below 2^63. This is safe to repeat: a live lease
 * with the same id, user and TTL is renewed. Returns CONDITION_FAILED if another lease has the id, and BAD_REQUEST if
 * the TTL is not between LEASE_TTL_MIN_MS and LEASE_TTL_MAX_MS.
 */
KV_CHECK Status op_lease_grant(uint64_t id, uint64_t ttl_ms, int timeout_ms, LeaseInfo *out);

/*
 * Returns how many ranges this shard has given away. When the number changes, keys of a lease may be at other shards.
 */
uint64_t op_lease_gones(void);

typedef struct LeaseRenewal {
	/* The lease to renew, which the caller sets. */
	uint64_t id;
	/* OK, LEASE_GONE, or DENIED if the lease is another user's and the client is no administrator. */
	Status status;
	/* If `status` is OK, the time that the lease has left after the renewal. */
	uint64_t ttl_ms;
} LeaseRenewal;

/*
 * Renews 1 to LEASE_RENEW_MAX leases with one record. Each gets its own outcome, and repeating is safe. *gones is set
 * to op_lease_gones() after the renewal. Returns BAD_REQUEST if an id is 0.
 */
KV_CHECK Status op_lease_renew(LeaseRenewal *leases, uint32_t n, int timeout_ms, uint64_t *gones);
/*
 * Makes a lease move between shards together with a key or a lock, even while no key is attached to it. Call this after
 * a grant or a renewal, with the client's key or the prefix of the lock. It fails as those do. WRONG_SHARD means that
 * the key has just left, perhaps without the lease, so the request has to be repeated at the new shard.
 */
KV_CHECK Status op_lease_follow(const LeaseRenewal *lease, Slice key, int timeout_ms);

/* Draws a random id for a lease, which is not 0 and is below 2^63. */
KV_CHECK Status op_lease_draw_id(uint64_t *id);
/* Adds a grant, a renewal or a revocation as the only operation of the request that op_write_begin() has begun. */
KV_CHECK Status op_lease_add_change(Client *c, LeaseAction action, uint64_t id, uint64_t ttl_ms);
/*
 * Reads the outcome of the lease change that was written at `version`. The caller has set out->id. REQUIRES an open
 * read, and that all versions since just before the change are kept.
 */
KV_CHECK Status op_lease_outcome(Client *c, LeaseAction action, uint64_t version, LeaseRenewal *out);
/* Returns lease->status, and sets its message for the client. */
KV_CHECK Status op_lease_refusal(const LeaseRenewal *lease);

/*
 * Revokes a lease. After OK its keys are deleted, and a read of *version sees that. Returns LEASE_GONE if the lease is
 * over already, and DENIED if the client may not revoke it. After OUTCOME_UNKNOWN it is safe to repeat.
 */
KV_CHECK Status op_lease_revoke(uint64_t id, int timeout_ms, uint64_t *version);

/*
 * The following REQUIRE op_begin_read(), and see its snapshot. Call op_read_again() after them, as after any read: a
 * lease is reported as over only when the log says so (rule T3).
 */
/* Looks up a lease, which every client may do. Returns LEASE_GONE if the lease is over, or never existed. */
KV_CHECK Status op_lease_get(Client *c, uint64_t id, LeaseInfo *out);
/*
 * Like op_lease_get() for a lease that the client may renew, as of the later log time time_ms. A lease that is over by
 * then is reported with 1 ms left.
 */
KV_CHECK Status op_lease_own_at(Client *c, uint64_t id, uint64_t time_ms, LeaseInfo *out);

/*
 * Visits the keys that are attached to a lease, in order, after the internal key `after`, or from the first if that is
 * empty. Keys that the client may not read, and those of other shards, are left out. The entries have no values, as
 * with keys_only. *end is set as by op_scan(), and after SCAN_PAUSED, Client.key is the next `after`. This does not
 * check that the lease lives.
 */
KV_CHECK Status op_lease_keys(Client *c, uint64_t id, Slice after, ScanVisit visit, void *arg, ScanEnd *end);

/*
 * Visit the live leases with ids above *after, in order. Administrators and monitors see all, other clients their
 * user's. A lease for which the visitor sets *stop is left out. *after is where to continue unless *end is SCAN_DONE.
 */
typedef Status (*LeaseVisit)(Client *c, void *arg, const LeaseInfo *lease, bool *stop);
KV_CHECK Status op_lease_list(Client *c, uint64_t *after, LeaseVisit visit, void *arg, ScanEnd *end);

#endif
