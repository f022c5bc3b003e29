/*
 * decode.c - what requests have in common: the prefix of reads; prefix and stamp of writes.
 *
 * In the binary protocol, reads and writes begin with fixed fields, their *prefix*: the database, a deadline, and how
 * fresh a read or how durable a write has to be. They are decoded here, so that all commands check them alike. A
 * *stamp* is the session and serial number by which a repeated write takes effect once (doc/dev/protocol.md).
 */
#include "kv_client.h"

Status
decode_read_prefix(const Request *r, ReadOptions *o, uint8_t *space)
{
	const uint8_t *p = r->payload;

	if (r->header.length < PROTO_READ_PREFIX || p[0] > READ_LOCAL_TOLD ||
		(p[1] & ~PROTO_READ_ATTRIBUTES) > PROTO_READ_AT_TIME || p[3] != 0)
		return status_fail(ST_BAD_REQUEST, "bad read prefix: freshness is 0, 1 or 2; so are the flags, plus "
										   "4; then a database and a byte 0");
	*space = KEYSPACE_USER;
	if (p[2] != 0)
		KV_TRY(op_space_of(p[2], space));
	*o = (ReadOptions){ .freshness = (ReadFreshness) p[0],
						.timeout_ms = deadline_of(get_u32(p + 4)),
						.at_least = get_u64(p + 8) };
	if ((p[1] & (PROTO_READ_AT_REVISION | PROTO_READ_AT_TIME)) == 0)
		return ST_OK;
	o->at = o->at_least;
	o->at_time = (p[1] & PROTO_READ_AT_TIME) != 0;
	o->at_least = 0;
	return o->at != 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "0 is no revision and no time to read at");
}

Status
decode_write_prefix(Reader *r, WriteOptions *o, uint8_t *space)
{
	const uint8_t *b = reader_take(r, PROTO_WRITE_PREFIX);

	if (b == NULL || b[0] > ACK_NONE || (b[1] & ~PROTO_WRITE_STAMPED) != 0 || b[3] != 0)
		return status_fail(ST_BAD_REQUEST,
						   "bad write prefix: ack is 0, 1 or 2, flags 0 or 1, a database, a byte 0");
	*space = KEYSPACE_USER;
	if (b[2] != 0)
		KV_TRY(op_space_of(b[2], space));
	*o = (WriteOptions){ .ack = (Ack) b[0],
						 .timeout_ms = deadline_of(get_u32(b + 4)),
						 .has_session = b[1] != 0 };
	return o->has_session ? decode_session_serial(r, o) : ST_OK;
}

Status
decode_session_serial(Reader *r, WriteOptions *o)
{
	uint64_t confirmed;

	o->session = read_u64(r);
	o->serial = read_u64(r);
	confirmed = read_u64(r);
	if (!reader_ok(r))
		return status_fail(ST_BAD_REQUEST, "the request ends inside its stamp");
	if (o->ack != ACK_QUORUM)
		return status_fail(ST_BAD_REQUEST, "stamped writes need ack 0 (quorum)");
	if (confirmed > o->serial || o->serial - confirmed >= PROTO_SESSION_WINDOW)
		return status_fail(
			ST_BAD_REQUEST, "serial %llu with all below %llu confirmed: a session has at most %d under way",
			(unsigned long long) o->serial, (unsigned long long) confirmed, PROTO_SESSION_WINDOW);
	return ST_OK;
}

Status
decode_slots(Reader *r, KeyRange *range, bool given)
{
	/* range->from points into this buffer, and so is valid until the next request for a range. */
	static uint8_t from[OP_KEY_ROOM + KV_KEY_MAX];
	const uint8_t *slots = given ? reader_take(r, 4) : NULL;
	uint16_t slot;
	Slice key;

	if (!given)
		return !shard_is_hashed() || shard_range_slot(range->start, range->end, range->unbounded, &slot)
				   ? ST_OK
				   : status_fail(
						 ST_BAD_REQUEST,
						 "keys are hashed: a range without slots lies within one {tag}, and so has one slot");
	if (slots == NULL || !shard_is_hashed())
		return status_fail(ST_BAD_REQUEST,
						   "a range names slots where keys are hashed: first, last, and a key or none");
	range->some_slots = true;
	range->first_slot = get_u16(slots);
	range->last_slot = get_u16(slots + 2);
	key = read_bytes(r, reader_left(r));
	if (range->first_slot > range->last_slot || range->last_slot >= SHARD_SLOTS)
		return status_fail(ST_BAD_REQUEST, "slots are 0 to %d, the first one not after the last",
						   SHARD_SLOTS - 1);
	if (key.len == 0)
		return ST_OK;
	KV_TRY(op_check_key(key));
	memcpy(from + OP_KEY_ROOM, key.data, key.len);
	range->from = op_sort_key(op_key_in_place(slice_of(from + OP_KEY_ROOM, key.len)));
	range->after_from = range->after_start;
	range->after_start = false;
	return ST_OK;
}
