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

#define LEASE_REVOKED 0 /* as a deadline */

typedef struct Lease {
	uint64_t id;
	uint64_t ttl_ms;
	uint64_t deadline;
	uint64_t move;    /* that brings keys of it; 0: it is not arriving */
	uint64_t version; /* of its entry: a position */
	char user[SCRAM_USER_MAX + 1];
} Lease;

/* In the log: never renumber. */
typedef enum LeaseAction {
	LEASE_GRANT = 1,  /* ttl_ms, user. If that lease is there already, this renews it */
	LEASE_RENEW = 2,  /* user or any_user */
	LEASE_REVOKE = 3, /* the same */
	LEASE_BRING = 4,  /* ttl_ms, user, move: in a page of a move */
	LEASE_SETTLE = 5  /* move: it has ended */
} LeaseAction;

/* The contents of an OP_LEASE. */
typedef struct LeaseChange {
	LeaseAction action;
	uint64_t id, ttl_ms, move;
	bool any_user; /* an administrator asks */
	Slice user;
} LeaseChange;

/*
 * The internal key of a lease. A waiter that wants to learn of the lease's end watches this key: each operation that
 * revokes or ends the lease names it. Renewals name it, too.
 */
Slice lease_key(uint64_t id, uint8_t out[LEASE_KEY_SIZE]);
/* The index key of an internal key. out: LEASE_KEY_SIZE + key.len bytes. */
Slice lease_index_key(uint64_t id, Slice key, uint8_t *out);
/* The id in a key of either kind. */
uint64_t lease_id_of(Slice key);
#define LEASE_VALUE_MAX (24 + SCRAM_USER_MAX)
Slice lease_encode(const Lease *lease, uint8_t out[LEASE_VALUE_MAX]);
/* CORRUPT. */
KV_CHECK Status lease_decode(const Entry *e, Lease *out);
/* Append the operation to a record's body. flags: 0 or OP_GROUPED. OUT_OF_MEMORY. */
KV_CHECK Status lease_encode_change(Buf *body, const LeaseChange *change, uint8_t flags);
/* REQUIRES a sound OP_LEASE. */
LeaseChange lease_change_of(const Op *op);
/* For op_decode(): of an OP_LEASE or an OP_RELEASE. */
bool lease_op_is_sound(const Op *op);

#endif
