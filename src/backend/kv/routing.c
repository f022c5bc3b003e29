/*
 * routing.c - describes a request of the binary protocol to backend/route.h.
 *
 * The router, which the Redis protocol and HTTP also use, decides whether a request runs here, at the leader or on
 * another shard, and knows no wire format. So this file finds the request's key, and tells whether it writes and
 * whether it may be sent twice. A *stamped* write has a session and a serial number, by which a repeat is recognized.
 *
 * A stamped write is not forwarded to another shard: its session belongs to this one, so the other one could not
 * recognise a copy. It is refused with WRONG_SHARD.
 */
#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "common/lock_key.h"
#include "kv_client.h"
#include "shard/coordinator.h"

#define OP_FLAG_TTL 1

static bool
key_of_lease(const Request *r, Slice *key)
{
	ProtoLease q;

	if (proto_lease_decode(slice_of(r->payload, r->header.length), &q) != ST_OK)
		return false;
	*key = q.key;
	return key->len > 0;
}

static bool
key_of_lock(const Request *r, Slice *key)
{
	/* *key points into this, and so is valid until the next request. */
	static LockKey made;
	ProtoLock q;

	if (proto_lock_decode(slice_of(r->payload, r->header.length), &q) != ST_OK || q.has_session ||
		q.action == PROTO_LOCK_LIST || lock_key_make(&made, q.name, q.lease, q.number) != ST_OK)
		return false;
	*key = lock_key_prefix(&made);
	return true;
}

bool
routing_key(const Request *r, Slice *key)
{
	Reader reader = reader_of(r->payload, r->header.length);
	const uint8_t *op;
	uint32_t len;

	switch (r->header.type) {
	case PROTO_GET:
	case PROTO_HISTORY:
	case PROTO_ELEMENTS:
		(void) reader_take(&reader, proto_key_offset(r->header.type));
		*key = slice_of(reader.p, reader_left(&reader));
		return reader_ok(&reader) && key->len > 0;
	case PROTO_MGET:
		(void) reader_take(&reader, PROTO_READ_PREFIX + 8);
		*key = read_bytes(&reader, read_u32(&reader));
		return reader_ok(&reader) && key->len > 0;
	case PROTO_PUT:
	case PROTO_DELETE:
	case PROTO_INCR:
	case PROTO_BATCH:
		(void) reader_take(&reader, PROTO_WRITE_PREFIX + (r->header.type == PROTO_BATCH ? 8 : 0));
		op = reader_take(&reader, PROTO_OP_HEADER);
		if (op == NULL || (r->payload[1] & PROTO_WRITE_STAMPED) != 0 || op[0] == PROTO_OP_DELETE_RANGE)
			return false;
		len = get_u32(op + 4);
		(void) reader_take(&reader, (op[2] & OP_FLAG_TTL) != 0 ? 8 : 0);
		(void) reader_take(&reader, (op[2] & PROTO_OP_LEASE) != 0 ? 8 : 0);
		*key = read_bytes(&reader, len);
		return reader_ok(&reader) && key->len > 0;
	case PROTO_LEASE:
		return key_of_lease(r, key);
	case PROTO_LOCK:
		return key_of_lock(r, key);
	default:
		return false;
	}
}

int
routing_database(const Request *r)
{
	static const bool has_prefix[PROTO_COMMANDS] = {
		[PROTO_GET] = true,      [PROTO_MGET] = true,    [PROTO_SCAN] = true,         [PROTO_COUNT] = true,
		[PROTO_ESTIMATE] = true, [PROTO_HISTORY] = true, [PROTO_ELEMENTS] = true,     [PROTO_PUT] = true,
		[PROTO_DELETE] = true,   [PROTO_INCR] = true,    [PROTO_DELETE_RANGE] = true, [PROTO_BATCH] = true,
	};
	bool has_one = r->header.type < PROTO_COMMANDS && has_prefix[r->header.type] && r->header.length > 2;

	return has_one && r->payload[2] < CUT_DATABASES ? r->payload[2] : 0;
}

/*
 * Returns the database by which the request is routed. A request without a key gets 0, because it is for this shard
 * whatever its database.
 */
static int
database_of(const Request *r)
{
	Slice key;
	int database = routing_database(r);

	return database != 0 && routing_key(r, &key) ? database : 0;
}

static bool
changes_map(const Request *r)
{
	return r->header.type == PROTO_SHARD_MAP && r->header.length > 0 &&
		   proto_map_is_for_coordinator(r->payload[0]);
}

static bool
is_write(const Request *r)
{
	switch (r->header.type) {
	case PROTO_PUT:
	case PROTO_DELETE:
	case PROTO_DELETE_RANGE:
	case PROTO_BATCH:
	case PROTO_COMPACT:
	case PROTO_INCR:
	case PROTO_SESSION:
	/* USER goes to the leader even to read, so that an administrator sees the latest change. */
	case PROTO_USER:
		return true;
	case PROTO_CLUSTER:
		return r->header.length > 0 && r->payload[0] != PROTO_CLUSTER_STATUS;
	case PROTO_SHARD_MAP:
		return changes_map(r);
	case PROTO_LEASE:
		return r->header.length > 0 && r->payload[0] <= PROTO_LEASE_REVOKE;
	case PROTO_LOCK:
		return r->header.length > 0 && r->payload[0] != PROTO_LOCK_HOLDER && r->payload[0] != PROTO_LOCK_LIST;
	default:
		return false;
	}
}

static bool
is_linearizable_read(const Request *r)
{
	switch (r->header.type) {
	case PROTO_GET:
	case PROTO_MGET:
	case PROTO_SCAN:
	case PROTO_HISTORY:
	case PROTO_ELEMENTS:
	case PROTO_COUNT:
	case PROTO_ESTIMATE:
		return r->header.length > 0 && r->payload[0] == READ_LINEARIZABLE;
	case PROTO_LEASE:
	case PROTO_LOCK:
		return true;
	default:
		return false;
	}
}

/* May the request be sent twice? That is so if it takes effect at most once, or if a repetition does no harm. */
static bool
is_repeatable(const Request *r)
{
	if (!is_write(r) || r->header.type == PROTO_SESSION)
		return true;
	/* A revocation is not repeatable: a second one would say that nothing was done. */
	if (r->header.type == PROTO_LEASE)
		return r->payload[0] != PROTO_LEASE_REVOKE;
	return r->header.type != PROTO_CLUSTER && r->header.type != PROTO_SHARD_MAP &&
		   r->header.type != PROTO_USER && r->header.length > 1 && (r->payload[1] & PROTO_WRITE_STAMPED) != 0;
}

/* Returns the shard that a request without keys is for, or 0 for this one. */
static uint16_t
named_shard(const Request *r)
{
	if (changes_map(r))
		return shards_self() != 0 && shards_serves() == ST_OK ? coordinator_id(shards_map()) : 0;
	/* The admin key is valid only on its own node, so its user cannot ask the other shards directly. */
	if (r->header.type == PROTO_USER && r->header.length >= PROTO_USER_SHARD_AT + 2 &&
		identity()->login == LOGIN_ADMIN_KEY)
		return get_u16(r->payload + PROTO_USER_SHARD_AT);
	return 0;
}

bool
routing_stays(const KvClient *k, const Request *r, RouteDestination *destination)
{
	RouteRequest q;

	if (r->header.flags != 0 || r->header.status != 0)
		/* A request with such a header is refused on this node. */
		return true;
	q = (RouteRequest){ .write = is_write(r), .database = database_of(r) };
	if (!routing_key(r, &q.key)) {
		q.key = slice_of(NULL, 0);
		q.shard = named_shard(r);
	}
	q.needs_leader = q.write || is_linearizable_read(r);
	/* The admin key is valid only on its own node, so its user is not redirected to another one. */
	q.tells = identity()->login != LOGIN_ADMIN_KEY;
	/* A follower would refuse this write, but the leader may know of a newer grant. */
	if (q.write && route_to_leader(&k->router, false) && seen_key_is_hidden(q.key))
		q.tells = false;
	(void) !route_await_switch(&k->router, &q); /* A client of this protocol sleeps, and never parks. */
	*destination = route_destination(&k->router, &q);
	/* A LOCK may wait until after a move that is yet to begin. */
	if (r->header.type == PROTO_LOCK && q.key.data != NULL)
		return false;
	return *destination == ROUTE_HERE && (q.key.data == NULL || !shards_move() ||
										  !route_may_follow(&k->router, q.key, q.database, q.write));
}

RouteRequest
routing_request(const Request *r)
{
	uint8_t type = r->header.type;
	RouteRequest q = {
		.write = is_write(r),
		.database = database_of(r),
		.once = !is_repeatable(r),
		.many_keys = type == PROTO_MGET || type == PROTO_BATCH || type == PROTO_LEASE || type == PROTO_LOCK,
		.timeout_ms = PROTO_DEADLINE_MS,
		.slow = true,
		.bytes = slice_of(r->payload - PROTO_HEADER_SIZE, PROTO_HEADER_SIZE + (size_t) r->header.length)
	};
	/* The other node tells the version of these writes whatever their ack is. */
	bool has_ack =
		type == PROTO_PUT || type == PROTO_DELETE || type == PROTO_DELETE_RANGE || type == PROTO_BATCH;
	bool has_version = q.write && r->header.length > 0 && (has_ack || r->payload[0] == ACK_QUORUM) &&
					   type != PROTO_SESSION && type != PROTO_CLUSTER && type != PROTO_SHARD_MAP &&
					   type != PROTO_LEASE && type != PROTO_LOCK;

	if (!routing_key(r, &q.key))
		q.key = slice_of(NULL, 0);
	/* Read and write prefixes, CLUSTER and SHARD_MAP all have the deadline at offset 4. */
	if (r->header.length >= 8)
		q.timeout_ms = request_deadline(r, get_u32(r->payload + 4));
	q.tag = ROUTING_TAG(type, has_version, r->header.id);
	return q;
}
