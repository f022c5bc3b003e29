/*
 * proto_lease.c - the requests LEASE and LOCK as bytes. Pure.
 *
 * A *lease* expires unless its client renews it, and takes its keys with it. A *lock* is a queue of such keys. libkv
 * encodes these requests and the server decodes them, so both directions stand together here (common/proto_lease.h).
 * Decoding refuses fields that do not suit the action.
 */
#include "common/proto_lease.h"

#define LEASE_HEAD 32
#define LOCK_FIELDS                                                                                          \
	24 /* The size of the fixed fields of LOCK, which follow the write prefix and any session stamp. */

Status
proto_lease_encode(Buf *out, const ProtoLease *q)
{
	uint8_t head[LEASE_HEAD] = { (uint8_t) q->action };

	put_u32(head + 4, q->deadline_ms);
	put_u64(head + 8, q->id);
	put_u64(head + 16, q->ttl_ms);
	put_u32(head + 24, (uint32_t) q->key.len);
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, q->key));
	return buf_append_slice(out, q->rest);
}

static bool
lease_fields_fit(const ProtoLease *q)
{
	if (q->action != PROTO_LEASE_GRANT && q->ttl_ms != 0)
		return false;
	if (q->action == PROTO_LEASE_RENEW)
		return q->rest.len % 8 == 0;
	return q->action == PROTO_LEASE_SHOW || q->rest.len == 0;
}

Status
proto_lease_decode(Slice payload, ProtoLease *q)
{
	Reader r = reader_of(payload.data, payload.len);
	uint32_t action = read_u32(&r), key_len, zero;

	*q = (ProtoLease){ .deadline_ms = read_u32(&r) };
	q->id = read_u64(&r);
	q->ttl_ms = read_u64(&r);
	key_len = read_u32(&r);
	zero = read_u32(&r);
	q->key = read_bytes(&r, key_len);
	if (!reader_ok(&r) || action > PROTO_LEASE_LIST || zero != 0)
		return status_fail(ST_BAD_REQUEST,
						   "LEASE begins with %d bytes, whose first is an action from 0 to %d, and its key",
						   LEASE_HEAD, PROTO_LEASE_LIST);
	q->action = (ProtoLeaseAction) action;
	q->rest = read_bytes(&r, reader_left(&r));
	if (!lease_fields_fit(q))
		return status_fail(ST_BAD_REQUEST, "action %u of LEASE has no TTL, or no such bytes after the key",
						   action);
	return ST_OK;
}

Status
proto_lock_encode(Buf *out, const ProtoLock *q)
{
	uint8_t head[PROTO_WRITE_PREFIX + PROTO_STAMP + LOCK_FIELDS] = { (uint8_t) q->action, q->has_session };
	size_t at = PROTO_WRITE_PREFIX + (q->has_session ? PROTO_STAMP : 0);

	put_u32(head + 4, q->deadline_ms);
	put_u64(head + at, q->lease);
	put_u64(head + at + 8, q->token);
	put_u32(head + at + 16, q->number);
	put_u32(head + at + 20, (uint32_t) q->name.len);
	KV_TRY(buf_append(out, head, at + LOCK_FIELDS));
	KV_TRY(buf_append_slice(out, q->name));
	return buf_append_slice(out, q->value);
}

/* Returns what is wrong with the fields of a LOCK request for its action, or NULL if nothing is. */
static const char *
lock_mistake(const ProtoLock *q)
{
	if (q->action == PROTO_LOCK_HOLDER || q->action == PROTO_LOCK_LIST) {
		if (q->has_session || q->lease != 0 || q->token != 0 || q->number != 0)
			return "takes no stamp, lease, token or number";
	} else if (q->lease == 0) {
		return "needs a lease";
	}
	if ((q->action == PROTO_LOCK_TRY || q->action == PROTO_LOCK_JOIN) && q->token != 0)
		return "takes no token";
	if ((q->action == PROTO_LOCK_RELEASE || q->action == PROTO_LOCK_HOLDER) && q->value.len > 0)
		return "takes no value";
	return NULL;
}

Status
proto_lock_decode(Slice payload, ProtoLock *q)
{
	Reader r = reader_of(payload.data, payload.len);
	uint8_t action = read_u8(&r), flags = read_u8(&r);
	uint16_t zero = read_u16(&r);

	*q = (ProtoLock){ .has_session = flags == PROTO_WRITE_STAMPED, .deadline_ms = read_u32(&r) };
	(void) read_bytes(&r, q->has_session ? PROTO_STAMP : 0);
	q->lease = read_u64(&r);
	q->token = read_u64(&r);
	q->number = read_u32(&r);
	q->name = read_bytes(&r, read_u32(&r));
	if (!reader_ok(&r) || action > PROTO_LOCK_JOIN || flags > PROTO_WRITE_STAMPED || zero != 0)
		return status_fail(ST_BAD_REQUEST,
						   "LOCK has an action from 0 to %d, flags 0 or 1, its fields and its name",
						   PROTO_LOCK_JOIN);
	q->action = (ProtoLockAction) action;
	q->value = read_bytes(&r, reader_left(&r));
	if (lock_mistake(q) != NULL)
		return status_fail(ST_BAD_REQUEST, "action %u of LOCK %s", action, lock_mistake(q));
	return ST_OK;
}
