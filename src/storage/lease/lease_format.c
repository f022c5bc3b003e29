/*
 * lease_format.c - the bytes of leases: their keys, their values and their operations (doc/dev/formats-leases.md).
 *
 * A client's *lease* has a TTL, and its keys are deleted unless it is renewed in time (storage/lease.h). It is stored
 * as a system key, so it is replicated like data. Each of its keys has an *index key* that begins with the lease's id,
 * so one scan finds them all.
 *
 * Pure; any process.
 */
#include "storage/lease_format.h"
#include "common/kv_assert.h"

/* The offsets in a lease's value, and in that of an OP_LEASE. The user's name comes last. */
enum { VALUE_TTL = 0, VALUE_DEADLINE = 8, VALUE_MOVE = 16, VALUE_USER = 24 };
enum { CHANGE_ACTION = 0, CHANGE_ANY_USER = 1, CHANGE_TTL = 2, CHANGE_MOVE = 10, CHANGE_USER = 18 };

_Static_assert(LEASE_KEY_SIZE + LEASE_INTERNAL_KEY_MAX <= INTERNAL_KEY_MAX, "an index key is a valid key");

/* Writes the beginning of a lease's key or index key. The id is big-endian, so that keys are in the order of ids. */
static void
put_tag_and_id(uint8_t tag, uint64_t id, uint8_t *out)
{
	out[0] = KEYSPACE_SYSTEM;
	out[1] = tag;
	for (int i = 0; i < 8; i++)
		out[2 + i] = (uint8_t) (id >> (56 - 8 * i));
}

Slice
lease_key(uint64_t id, uint8_t out[LEASE_KEY_SIZE])
{
	put_tag_and_id(LEASE_TAG, id, out);
	return slice_of(out, LEASE_KEY_SIZE);
}

Slice
lease_index_key(uint64_t id, Slice key, uint8_t *out)
{
	put_tag_and_id(LEASE_INDEX_TAG, id, out);
	if (key.len > 0)
		memcpy(out + LEASE_KEY_SIZE, key.data, key.len);
	return slice_of(out, LEASE_KEY_SIZE + key.len);
}

uint64_t
lease_id_of(Slice key)
{
	uint64_t id = 0;

	for (int i = 2; i < LEASE_KEY_SIZE; i++)
		id = id << 8 | key.data[i];
	return id;
}

Slice
lease_encode(const Lease *lease, uint8_t out[LEASE_VALUE_MAX])
{
	Slice user = slice_str(lease->user);

	put_u64(out + VALUE_TTL, lease->ttl_ms);
	put_u64(out + VALUE_DEADLINE, lease->deadline);
	put_u64(out + VALUE_MOVE, lease->move);
	memcpy(out + VALUE_USER, user.data, user.len);
	return slice_of(out, VALUE_USER + user.len);
}

Status
lease_decode(const Entry *e, Lease *out)
{
	const uint8_t *p = e->value.data;

	if (e->key.len != LEASE_KEY_SIZE || e->value.len < VALUE_USER || e->value.len > LEASE_VALUE_MAX)
		return status_fail(ST_CORRUPT, "the lease that was stored at version %llu is malformed",
						   (unsigned long long) e->version);
	out->id = lease_id_of(e->key);
	out->ttl_ms = get_u64(p + VALUE_TTL);
	out->deadline = get_u64(p + VALUE_DEADLINE);
	out->move = get_u64(p + VALUE_MOVE);
	out->version = e->version;
	memcpy(out->user, p + VALUE_USER, e->value.len - VALUE_USER);
	out->user[e->value.len - VALUE_USER] = '\0';
	return ST_OK;
}

Status
lease_encode_change(Buf *body, const LeaseChange *change, uint8_t flags)
{
	uint8_t key[LEASE_KEY_SIZE], value[CHANGE_USER + SCRAM_USER_MAX];
	Op op = { .kind = OP_LEASE, .flags = flags, .key = lease_key(change->id, key) };

	value[CHANGE_ACTION] = (uint8_t) change->action;
	value[CHANGE_ANY_USER] = change->any_user;
	put_u64(value + CHANGE_TTL, change->ttl_ms);
	put_u64(value + CHANGE_MOVE, change->move);
	if (change->user.len > 0)
		memcpy(value + CHANGE_USER, change->user.data, change->user.len);
	op.value = slice_of(value, CHANGE_USER + change->user.len);
	return op_encode(body, &op);
}

LeaseChange
lease_change_of(const Op *op)
{
	const uint8_t *p = op->value.data;

	KV_DEBUG_ASSERT(op->kind == OP_LEASE);
	return (LeaseChange){ .action = (LeaseAction) p[CHANGE_ACTION],
						  .id = lease_id_of(op->key),
						  .ttl_ms = get_u64(p + CHANGE_TTL),
						  .move = get_u64(p + CHANGE_MOVE),
						  .any_user = p[CHANGE_ANY_USER] != 0,
						  .user = slice_of(p + CHANGE_USER, op->value.len - CHANGE_USER) };
}

static bool
change_is_sound(const Op *op)
{
	LeaseChange c = lease_change_of(op);
	bool has_ttl = c.action == LEASE_GRANT || c.action == LEASE_BRING;
	bool has_move = c.action == LEASE_BRING || c.action == LEASE_SETTLE;

	if (c.action < LEASE_GRANT || c.action > LEASE_SETTLE || op->value.data[CHANGE_ANY_USER] > 1 || c.id == 0)
		return false;
	if (has_ttl ? c.ttl_ms < LEASE_TTL_MIN_MS || c.ttl_ms > LEASE_TTL_MAX_MS : c.ttl_ms != 0)
		return false;
	return has_move == (c.move != 0);
}

bool
lease_op_is_sound(const Op *op)
{
	if (op->condition != COND_NONE || (op->flags & ~OP_GROUPED) != 0)
		return false;
	if (op->kind == OP_RELEASE)
		return op->key.data[0] != KEYSPACE_SYSTEM && op->value.len == 8 && get_u64(op->value.data) != 0;
	return op->key.len == LEASE_KEY_SIZE && op->key.data[0] == KEYSPACE_SYSTEM &&
		   op->key.data[1] == LEASE_TAG && op->value.len >= CHANGE_USER &&
		   op->value.len <= CHANGE_USER + SCRAM_USER_MAX && change_is_sound(op);
}
