/*
 * route_target.c - which shard a request belongs to, by the map and the keys in the request's own bytes.
 *
 * The *map* assigns ranges of keys, or of their hash *slots*, to shards (common/shard_map.h). Reading the keys from
 * the encoded request lets single calls and pipelines share this code.
 *
 * Pure functions. What one request does at once has to be in one shard. With hashed keys it even has to be in one
 * slot: keys of two slots may share a shard today and be parted by the next move.
 */
#include "common/lock_key.h"
#include "common/proto_lease.h"
#include "route.h"

#define OP_FLAG_TTL 1

bool
route_has_key(int command)
{
	return command == PROTO_GET || command == PROTO_PUT || command == PROTO_DELETE || command == PROTO_INCR ||
		   command == PROTO_BATCH || command == PROTO_HISTORY || command == PROTO_LEASE ||
		   command == PROTO_LOCK || command == PROTO_ELEMENTS;
}

bool
route_has_data(int command)
{
	return route_has_key(command) || command == PROTO_MGET || command == PROTO_SCAN ||
		   command == PROTO_COUNT || command == PROTO_ESTIMATE || command == PROTO_DELETE_RANGE;
}

uint32_t
route_first_slot(const ShardRange *r)
{
	return r->start.len < SHARD_SORT_KEY_PREFIX ? 0 : (uint32_t) r->start.data[0] << 8 | r->start.data[1];
}

static size_t
range_of_key(const ShardMap *m, Slice key)
{
	uint8_t prefix[SHARD_SORT_KEY_PREFIX];
	size_t n = shard_sort_key_prefix(m->placement, key, prefix);

	return shard_map_find(m, slice_of(prefix, n), key);
}

RouteTarget
route_owner(const ShardMap *m, Slice key)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n) + range_of_key(m, key);

	return (RouteTarget){ .shard = r->shard, .move = r->move };
}

RouteTarget
route_last_owner(const ShardMap *m)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);

	return (RouteTarget){ .shard = r[n - 1].shard, .move = r[n - 1].move };
}

const ShardMap *
route_scanned_map(const Router *r, int database)
{
	if (database == 0)
		return &r->map;
	return r->by_database && r->database == database ? &r->database_map : NULL;
}

RouteTarget
route_owner_in(const Router *r, int database, Slice key)
{
	if (database == 0)
		return route_owner(&r->map, key);
	return route_scanned_map(r, database) != NULL ? route_owner(&r->database_map, key)
												  : route_last_owner(&r->map);
}

typedef struct RoutedOp {
	Slice key;
	bool range;
	/* For a range, its end. It is empty if there is no upper bound. */
	Slice end;
} RoutedOp;

/* Read the keys of the next operation of an encoded request. Returns false if the bytes are too few. */
static bool
next_op(Reader *r, RoutedOp *op)
{
	uint8_t kind = read_u8(r), flags;
	uint32_t key, value, expected;
	Slice v;

	(void) read_u8(r);
	flags = read_u8(r);
	(void) read_u8(r);
	key = read_u32(r);
	value = read_u32(r);
	expected = read_u32(r);
	if ((flags & OP_FLAG_TTL) != 0)
		(void) read_u64(r);
	if ((flags & PROTO_OP_LEASE) != 0)
		(void) read_u64(r);
	op->key = read_bytes(r, key);
	v = read_bytes(r, value);
	(void) read_bytes(r, expected);
	op->range = kind == PROTO_OP_DELETE_RANGE || kind == PROTO_OP_CHECK_RANGE;
	op->end = v;
	return reader_ok(r);
}

/* Does one shard have all of the operation's range, which begins in the map's range number `at`? */
static bool
has_to_the_end(const ShardMap *m, size_t at, const RoutedOp *op)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);
	uint16_t shard = r[at].shard;

	while (++at < n && (op->end.len == 0 || slice_cmp(r[at].start, op->end) < 0))
		if (r[at].shard != shard)
			return false;
	return true;
}

static Status
route_op_ordered(const ShardMap *m, const RoutedOp *op, size_t first, uint64_t number)
{
	size_t n, at = range_of_key(m, op->key);
	const ShardRange *r = shard_map_ranges(m, &n);

	if (r[at].shard == r[first].shard && (!op->range || has_to_the_end(m, at, op)))
		return ST_OK;
	return status_fail(
		ST_CROSS_SHARD,
		"operation %llu is about keys of another shard: an atomic operation must stay within one "
		"shard; nothing was done",
		(unsigned long long) number);
}

static Status
route_op_hashed(const RoutedOp *op, uint16_t first, uint64_t number)
{
	uint16_t slot = 0;

	if (op->range ? shard_range_slot(op->key, op->end, op->end.len == 0, &slot) && slot == first
				  : shard_slot(op->key) == first)
		return ST_OK;
	return status_fail(ST_CROSS_SHARD,
					   "operation %llu is about keys that may lie on another shard: only keys with the same "
					   "{tag} can be written at once; nothing was done",
					   (unsigned long long) number);
}

static Status
target_of_ops(const ShardMap *m, Reader *r, RouteTarget *out, uint64_t *failed)
{
	size_t first = 0;
	uint16_t slot = 0;
	RoutedOp op;

	for (uint64_t i = 0; reader_left(r) > 0; i++) {
		if (!next_op(r, &op))
			return status_fail(ST_INTERNAL, "a request has no keys where they should be");
		if (i == 0) {
			first = range_of_key(m, op.key);
			slot = shard_slot(op.key);
			*out = route_owner(m, op.key);
			if (op.range && m->placement == PLACEMENT_HASHED)
				(void) shard_range_slot(op.key, op.end, op.end.len == 0, &slot);
		}
		*failed = i;
		KV_TRY(m->placement == PLACEMENT_HASHED ? route_op_hashed(&op, slot, i)
												: route_op_ordered(m, &op, first, i));
	}
	*failed = 0;
	return ST_OK;
}

static Status
target_of_lease(const ShardMap *m, Slice payload, RouteTarget *out)
{
	ProtoLease q;

	KV_TRY(proto_lease_decode(payload, &q));
	*out = route_owner(m, q.key);
	return ST_OK;
}

static Status
target_of_lock(const ShardMap *m, Slice payload, RouteTarget *out)
{
	ProtoLock q;
	LockKey key;

	KV_TRY(proto_lock_decode(payload, &q));
	KV_TRY(lock_key_make(&key, q.name, q.lease, q.number));
	*out = route_owner(m, lock_key_prefix(&key));
	return ST_OK;
}

Status
route_destination(const Router *router, int command, Slice payload, RouteTarget *out, uint64_t *failed)
{
	const ShardMap *m = &router->map;
	Reader r = reader_of(payload.data, payload.len);

	if (command == PROTO_LEASE || command == PROTO_LOCK)
		return (command == PROTO_LEASE ? target_of_lease : target_of_lock)(m, payload, out);
	if (payload.data[2] != 0 && (m = route_scanned_map(router, payload.data[2])) == NULL) {
		*out = route_last_owner(&router->map);
		return ST_OK;
	}
	if (command == PROTO_GET || command == PROTO_HISTORY || command == PROTO_ELEMENTS) {
		(void) read_bytes(&r, proto_key_offset(command));
		*out = route_owner(m, slice_of(r.p, reader_left(&r)));
		return ST_OK;
	}
	(void) read_bytes(&r,
					  PROTO_WRITE_PREFIX + ((payload.data[1] & PROTO_WRITE_STAMPED) != 0 ? PROTO_STAMP : 0));
	if (command == PROTO_BATCH)
		(void) read_u64(&r);
	return target_of_ops(m, &r, out, failed);
}
