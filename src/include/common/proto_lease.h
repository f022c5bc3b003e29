/*
 * proto_lease.h - constants and encoding of the binary protocol's LEASE and LOCK (doc/dev/protocol-leases.md).
 *
 * A *lease* expires unless its client renews it, and takes its keys with it. A *lock* is a queue of such keys. Both
 * requests have several actions, such as grant and renew. libkv and the server share this encoding, so that they cannot
 * disagree. A *stamp*, a session id with a serial number, lets the server recognise a repeated request.
 */
#ifndef COMMON_PROTO_LEASE_H
#define COMMON_PROTO_LEASE_H

#include "common/proto.h"

/* Flags of an operation. With PROTO_OP_LEASE, a u64 lease id follows the operation's header. */
#define PROTO_OP_COUNTED 32
#define PROTO_OP_LEASE 64
#define PROTO_IF_CREATED 5

/* A flag of the read prefix: each entry of the answer has u64 revision, created, counter and lease after its TTL. */
#define PROTO_READ_ATTRIBUTES 4
#define PROTO_ATTRIBUTES_SIZE 32

typedef enum ProtoLeaseAction {
	PROTO_LEASE_GRANT,
	PROTO_LEASE_RENEW,
	PROTO_LEASE_REVOKE,
	PROTO_LEASE_SHOW,
	PROTO_LEASE_LIST
} ProtoLeaseAction;

/* A request LEASE, decoded in place. */
typedef struct ProtoLease {
	ProtoLeaseAction action;
	uint32_t deadline_ms;
	/* The id of the lease. For LIST, the listing continues after this id. */
	uint64_t id;
	uint64_t ttl_ms;
	/* The request is for the shard that has this key. If it is empty, the request is for the shard that receives it. */
	Slice key;
	/* For RENEW, these are further lease ids of 8 bytes each. For SHOW, the list of keys continues after this key. */
	Slice rest;
} ProtoLease;

typedef enum ProtoLockAction {
	PROTO_LOCK_ACQUIRE,
	PROTO_LOCK_TRY,
	PROTO_LOCK_RELEASE,
	PROTO_LOCK_PROCLAIM,
	PROTO_LOCK_HOLDER,
	PROTO_LOCK_LIST,
	PROTO_LOCK_JOIN
} ProtoLockAction;

/* A request LOCK, decoded in place. It begins like a write prefix, but has the action where that has the ack. */
typedef struct ProtoLock {
	ProtoLockAction action;
	bool has_session;
	uint32_t deadline_ms;
	uint64_t lease, token;
	uint32_t number;
	/* The name of the lock. For LIST, this is the prefix of the names to list. */
	Slice name;
	/* The value for the lock's key. For LIST, the listing continues after this name. */
	Slice value;
} ProtoLock;

/*
 * These two append the payload of a request. The session id and serial number of a request that has them are left zero.
 */
KV_CHECK Status proto_lease_encode(Buf *out, const ProtoLease *q);
KV_CHECK Status proto_lock_encode(Buf *out, const ProtoLock *q);
/*
 * These two decode a request, which then points into `payload`. They return BAD_REQUEST if it is malformed, or has
 * fields that do not suit its action.
 */
KV_CHECK Status proto_lease_decode(Slice payload, ProtoLease *q);
KV_CHECK Status proto_lock_decode(Slice payload, ProtoLock *q);

#endif
