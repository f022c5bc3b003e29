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
 * OUTCOME_UNKNOWN, and BUSY (the cluster does not have level 3 yet). A full disk does not refuse them.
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
	uint64_t left_ms;             /* at least 1 while the lease lives */
	char user[USER_NAME_MAX + 1]; /* who was granted it; empty: a client without a login */
} LeaseInfo;

/*
 * Grant a lease to the client's user. id 0 asks for a random one below 2^63. It is safe to repeat: if a lease with
 * this id, user and TTL lives, that is renewed. CONDITION_FAILED: another lease has the id.
 * BAD_REQUEST: the TTL is not within LEASE_TTL_MIN_MS and LEASE_TTL_MAX_MS.
 */
KV_CHECK Status op_lease_grant(uint64_t id, uint64_t ttl_ms, int timeout_ms, LeaseInfo *out);

/* How many ranges this shard has given away. When it changes, keys of a lease may be at other shards. */
uint64_t op_lease_gones(void);

typedef struct LeaseRenewal {
	uint64_t id;     /* set by the caller */
	Status status;   /* OK, LEASE_GONE, or DENIED: it is another user's, and the client is no administrator */
	uint64_t ttl_ms; /* with OK: the lease has this much left again */
} LeaseRenewal;

/*
 * Renew 1 to LEASE_RENEW_MAX leases with one record; each has its own outcome. It is safe to repeat.
 * *gones: op_lease_gones() after the renewal. BAD_REQUEST: an id is 0.
 */
KV_CHECK Status op_lease_renew(LeaseRenewal *leases, uint32_t n, int timeout_ms, uint64_t *gones);
/*
 * Has a lease move with a key or a lock, even while no key is on it. Call it after a grant or a renewal, with the
 * client's key or the prefix of the lock. It fails as they do. WRONG_SHARD: the key has just left, perhaps without the
 * lease. So the request has to be repeated there.
 */
KV_CHECK Status op_lease_follow(const LeaseRenewal *lease, Slice key, int timeout_ms);

/* A random id: not 0, and below 2^63. */
KV_CHECK Status op_lease_draw_id(uint64_t *id);
/* A grant, a renewal or a revocation as the only operation of a request of a run, after op_write_begin(). */
KV_CHECK Status op_lease_add_change(Client *c, LeaseAction action, uint64_t id, uint64_t ttl_ms);
/* REQUIRES a read, and versions from before it on. What became of it; the caller has set out->id. */
KV_CHECK Status op_lease_outcome(Client *c, LeaseAction action, uint64_t version, LeaseRenewal *out);
/* LeaseRenewal.status, with a message for the client. */
KV_CHECK Status op_lease_refusal(const LeaseRenewal *lease);

/*
 * End a lease now. With OK its keys are deleted, and a read of *version sees that. LEASE_GONE,
 * DENIED. After OUTCOME_UNKNOWN it is safe to repeat.
 */
KV_CHECK Status op_lease_revoke(uint64_t id, int timeout_ms, uint64_t *version);

/*
 * The following REQUIRE op_begin_read(), and see its snapshot. Call op_read_again() after them, as after any read: a
 * lease is reported as over only when the log says so (rule T3).
 */
/* LEASE_GONE: it is over, or never was. Every client may ask for every lease. */
KV_CHECK Status op_lease_get(Client *c, uint64_t id, LeaseInfo *out);
/* The same for a lease that the client may renew, as of a later log time. It has 1 ms left if it is over by then. */
KV_CHECK Status op_lease_own_at(Client *c, uint64_t id, uint64_t time_ms, LeaseInfo *out);

/*
 * Visit the keys that are on a lease, in order, from behind the internal key `after` (empty: from the first). Keys
 * that the client may not read, and those of other shards, are left out. The entries have no values, as with
 * keys_only. *end as with op_scan(); after SCAN_PAUSED, Client.key is the next `after`. It does not check that the
 * lease lives.
 */
KV_CHECK Status op_lease_keys(Client *c, uint64_t id, Slice after, ScanVisit visit, void *arg, ScanEnd *end);

/*
 * Visit the live leases with ids above *after, in order. Administrators and monitors see all, other clients their
 * user's. A lease for which the visitor sets *stop is left out. *after is where to go on unless *end is SCAN_DONE.
 */
typedef Status (*LeaseVisit)(Client *c, void *arg, const LeaseInfo *lease, bool *stop);
KV_CHECK Status op_lease_list(Client *c, uint64_t *after, LeaseVisit visit, void *arg, ScanEnd *end);

#endif
