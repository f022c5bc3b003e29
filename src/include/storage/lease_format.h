/*
 * lease_format.h - the bytes of leases (storage/lease.h): their keys, their values and their operations. Pure.
 *
 * A client's *lease* has a TTL, and its keys are deleted unless it is renewed in time. It is stored as a system key and
 * changed by logged operations, so it survives a failover. An *index key* records each key that was put on it. A *move*
 * takes a range of keys to another shard, and brings their leases along.
 */
#ifndef STORAGE_LEASE_FORMAT_H
#define STORAGE_LEASE_FORMAT_H

#include "common/scram.h"
#include "storage/op.h"

#define LEASE_TAG 'l'
#define LEASE_INDEX_TAG 'k'
#define LEASE_KEY_SIZE 10

#define LEASE_TTL_MIN_MS 1000
#define LEASE_TTL_MAX_MS UINT64_C(9000000000000)
/* The longest client's key that may be put on a lease. Its index key is longer, and has to be a valid key. */
#define LEASE_KEY_MAX 65000
#define LEASE_INTERNAL_KEY_MAX (LEASE_KEY_MAX + 3)

/* The deadline that marks a lease as revoked. */
#define LEASE_REVOKED 0

typedef struct Lease {
	uint64_t id;
	uint64_t ttl_ms;
	uint64_t deadline;
	/* The number of the move that brings keys of this lease from another shard, or 0 if there is none. */
	uint64_t move;
	/* The version of the lease's stored entry, as a log position. */
	uint64_t version;
	char user[SCRAM_USER_MAX + 1];
} Lease;

/* What an OP_LEASE does. The numbers are in the log: never renumber. */
typedef enum LeaseAction {
	/* Grants a lease with `ttl_ms` to `user`. If that lease exists already, this renews it. */
	LEASE_GRANT = 1,
	/* Renews a lease that belongs to `user`, or any lease with `any_user`. */
	LEASE_RENEW = 2,
	/* Revokes a lease that belongs to `user`, or any lease with `any_user`. */
	LEASE_REVOKE = 3,
	/* Copies a lease with `ttl_ms` and `user` to this shard, in a page of the move `move`. */
	LEASE_BRING = 4,
	/* Gives a lease its whole TTL, because the move `move` that brought it has ended. */
	LEASE_SETTLE = 5
} LeaseAction;

/* The contents of an OP_LEASE. */
typedef struct LeaseChange {
	LeaseAction action;
	uint64_t id, ttl_ms, move;
	/* True if an administrator asks, who may change the leases of all users. */
	bool any_user;
	Slice user;
} LeaseChange;

/*
 * Returns the internal key of a lease. A waiter that wants to learn of the lease's end watches this key: each operation
 * that revokes or ends the lease names it. Renewals name it, too.
 */
Slice lease_key(uint64_t id, uint8_t out[LEASE_KEY_SIZE]);
/*
 * Returns the index key which records that the internal key `key` is on the lease `id`. `out` needs LEASE_KEY_SIZE +
 * key.len bytes.
 */
Slice lease_index_key(uint64_t id, Slice key, uint8_t *out);
/* Returns the lease's id from the key of a lease, or from an index key. */
uint64_t lease_id_of(Slice key);
#define LEASE_VALUE_MAX (24 + SCRAM_USER_MAX)
Slice lease_encode(const Lease *lease, uint8_t out[LEASE_VALUE_MAX]);
/* Decodes a stored lease. Returns CORRUPT if the entry is malformed. */
KV_CHECK Status lease_decode(const Entry *e, Lease *out);
/* Appends an OP_LEASE to a record's body. `flags` is 0 or OP_GROUPED. May return OUT_OF_MEMORY. */
KV_CHECK Status lease_encode_change(Buf *body, const LeaseChange *change, uint8_t flags);
/* Decodes an OP_LEASE. REQUIRES that lease_op_is_sound() accepts it. */
LeaseChange lease_change_of(const Op *op);
/* Returns true if an OP_LEASE or an OP_RELEASE is well formed. op_decode() calls this. */
bool lease_op_is_sound(const Op *op);

#endif
