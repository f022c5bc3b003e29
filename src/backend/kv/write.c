/*
 * write.c - PUT, DELETE, INCR, BATCH: into the run of writes, and the answers when it is committed.
 *
 * This file decodes the writes of the binary protocol. Consecutive writes of a pipeline gather in a *run*, which
 * becomes one log record, so that they wait for one sync (backend/ops.h). They are answered only afterwards, so each
 * keeps a *tag* with what its answer needs.
 */
#include "backend/joining.h"
#include "backend/value_size.h"
#include "common/config.h"
#include "ipc/logclock.h"
#include "kv_client.h"

/* Returns the tag by which a pending write is later answered: the request's id, and the command in the bits above. */
static uint64_t
tag_of(const Request *r)
{
	return (uint64_t) r->header.type << 32 | r->header.id;
}

/*
 * Decodes the rest of a range deletion whose header is at `p`. The key is its start, and the value its end. An empty
 * value means that the range has no end.
 */
static Status
decode_range(Reader *r, const uint8_t *p, Op *op)
{
	/* op->value may point into this buffer until the operation has been added to the pending writes. */
	static uint8_t end[OP_KEY_ROOM + KV_KEY_MAX];
	uint32_t start_len = get_u32(p + 4), end_len = get_u32(p + 8);
	Slice start, given;

	if (p[1] != COND_NONE || p[2] != 0 || p[3] != 0 || get_u32(p + 12) != 0)
		return status_fail(ST_BAD_REQUEST, "a range is deleted without condition and flags");
	if (start_len > KV_KEY_MAX || end_len > KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes", KV_KEY_MAX);
	start = read_bytes(r, start_len);
	given = read_bytes(r, end_len);
	if (!reader_ok(r))
		return status_fail(ST_BAD_REQUEST, "request ends inside an operation");
	if (end_len > 0 && slice_cmp(start, given) >= 0)
		return status_fail(ST_BAD_REQUEST, "the start of a range has to lie before its end");
	*op = (Op){ .kind = OP_DELETE_RANGE };
	if (end_len > 0)
		memcpy(end + OP_KEY_ROOM, given.data, end_len);
	return op_range_in_place(start, slice_of(end + OP_KEY_ROOM, end_len), end_len == 0, &op->key, &op->value);
}

/* Is an operation of this kind allowed? PUT, DELETE and INCR take only the kind `want`. For a BATCH, `want` is 0. */
static bool
kind_fits(uint8_t kind, OpKind want)
{
	if (want != 0)
		return kind == want;
	return (kind >= OP_PUT && kind <= OP_INCR) || kind == OP_CHECK || kind == OP_TOUCH;
}

_Static_assert(PROTO_OP_COUNTED == OP_COUNTED && PROTO_OP_LEASE == OP_ATTRIBUTES &&
				   PROTO_IF_CREATED == COND_CREATED,
			   "operations have the same numbers in the protocol and in the log");

static bool
flags_fit(const Op *op)
{
	switch (op->flags) {
	case 0:
		return true;
	case OP_TTL:
	case OP_TTL | OP_AT:
		return op->kind == OP_PUT || op->kind == OP_INCR || op->kind == OP_TOUCH;
	case OP_KEEP_TTL:
	case OP_COUNTED:
	case OP_COUNTED | OP_KEEP_TTL:
	case OP_COUNTED | OP_TTL:
	case OP_COUNTED | OP_TTL | OP_AT:
	case OP_COUNTED | OP_ATTRIBUTES:
		return op->kind == OP_PUT;
	default:
		return false;
	}
}

static bool
sizes_fit(const Op *op)
{
	if (op->condition == COND_VERSION || op->condition == COND_CREATED
			? op->expected.len != 8
			: op->condition < COND_VERSION && op->expected.len != 0)
		return false;
	return op->kind == OP_PUT || op->value.len == (op->kind == OP_INCR ? 8 : 0);
}

/* Decodes one operation, and makes its key an internal one in place. `want` is the only kind allowed, or 0 for any. */
static Status
decode_op(Reader *r, OpKind want, uint8_t space, Op *op)
{
	const uint8_t *p = reader_take(r, PROTO_OP_HEADER);

	if (p == NULL)
		return status_fail(ST_BAD_REQUEST, "request ends inside an operation");
	if (space != KEYSPACE_USER && (p[0] == PROTO_OP_DELETE_RANGE || (p[2] & OP_COUNTED) != 0))
		return status_fail(ST_BAD_REQUEST, "only database 0 has leases and deletions of a whole range");
	if (p[0] == PROTO_OP_DELETE_RANGE && (want == 0 || want == OP_DELETE))
		return decode_range(r, p, op);
	if (!kind_fits(p[0], want) || p[1] > COND_CREATED || p[3] != 0)
		return status_fail(ST_BAD_REQUEST, "bad operation: kind %u, condition %u", p[0], p[1]);
	op->kind = (OpKind) p[0];
	op->condition = (OpCondition) p[1];
	op->flags = p[2];
	op->cause = 0;
	op->lease = 0;
	if (!flags_fit(op))
		return status_fail(ST_BAD_REQUEST, "bad flags %u of an operation", op->flags);
	op->ttl_ms = (op->flags & OP_TTL) ? read_u64(r) : 0;
	if (op->ttl_ms > PROTO_TTL_MAX || ((op->flags & (OP_TTL | OP_AT)) == OP_TTL && op->ttl_ms == 0))
		return status_fail(ST_BAD_REQUEST, "a TTL must be 1 to 2^53 ms");
	if ((op->flags & OP_AT) != 0)
		op->ttl_ms = logclock_from_wall(op->ttl_ms);
	if ((op->flags & OP_ATTRIBUTES) != 0) {
		op_set_lease(op, read_u64(r));
		if (op->lease == 0)
			return status_fail(ST_BAD_REQUEST,
							   "flag 64 of an operation needs the id of a lease, which is not 0");
	}
	op->key = read_bytes(r, get_u32(p + 4));
	if (get_u32(p + 4) == 0 || get_u32(p + 4) > KV_KEY_MAX)
		return op_check_key(slice_of(NULL, get_u32(p + 4)));
	KV_TRY(value_size_check(get_u32(p + 8)));
	op->value = read_bytes(r, get_u32(p + 8));
	op->expected = read_bytes(r, get_u32(p + 12));
	if (!reader_ok(r))
		return status_fail(ST_BAD_REQUEST, "request ends inside an operation");
	if (!sizes_fit(op))
		return status_fail(ST_BAD_REQUEST, "sizes do not fit the kind and condition of an operation");
	/* This overwrites the end of the operation's header, which is already decoded. */
	op->key = op_key_in(op->key, space);
	return ST_OK;
}

/* How many operations the payload says it holds, and how many of the last ones check a range. */
static Status
decode_count(const Request *r, Reader *reader, uint32_t *count, uint32_t *checks)
{
	*count = 1;
	if (r->header.type != PROTO_BATCH)
		return ST_OK;
	*count = read_u32(reader);
	*checks = read_u32(reader);
	if (!reader_ok(reader) || *checks >= *count)
		return status_fail(ST_BAD_REQUEST, "a batch begins with its count of operations, at least 1, and the "
										   "smaller count of those that check a range");
	if (*count > KV_BATCH_OPS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a batch has at most %d operations, this one %u",
						   KV_BATCH_OPS_MAX, *count);
	return ST_OK;
}

/* Decodes what precedes the operations of a write: the prefix, the session and serial number, and the counts. */
static Status
decode_head(const Request *r, Reader *reader, WriteOptions *o, uint8_t *space, uint32_t *count,
			uint32_t *checks)
{
	if (r->header.flags != 0 || r->header.status != 0)
		return status_fail(ST_BAD_REQUEST, "flags and status of a request must be 0");
	KV_TRY(decode_write_prefix(reader, o, space));
	return decode_count(r, reader, count, checks);
}

static Status
decode_range_check(Reader *r, SeenRange *seen)
{
	const uint8_t *p = reader_take(r, PROTO_OP_HEADER);
	uint16_t slot;

	if (p == NULL || get_u32(p) != PROTO_OP_CHECK_RANGE || get_u32(p + 12) != PROTO_CHECK_RANGE_EXPECTED)
		return status_fail(ST_BAD_REQUEST,
						   "the check of a range has kind %d, no condition, no flags, and %d "
						   "expected bytes",
						   PROTO_OP_CHECK_RANGE, PROTO_CHECK_RANGE_EXPECTED);
	/* The end may have one more byte, for the range that ends just after the longest key. */
	if (get_u32(p + 4) > KV_KEY_MAX || get_u32(p + 8) > KV_KEY_MAX + 1)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes", KV_KEY_MAX);
	seen->start = read_bytes(r, get_u32(p + 4));
	seen->end = read_bytes(r, get_u32(p + 8));
	seen->snapshot = read_u64(r);
	seen->keys = read_u64(r);
	if (!reader_ok(r))
		return status_fail(ST_BAD_REQUEST, "request ends inside an operation");
	if (seen->end.len > 0 && slice_cmp(seen->start, seen->end) >= 0)
		return status_fail(ST_BAD_REQUEST, "the start of a range has to lie before its end");
	if (shard_is_hashed() && !shard_range_slot(seen->start, seen->end, seen->end.len == 0, &slot))
		return status_fail(ST_CROSS_SHARD, "keys are hashed: a range is checked within one {tag}");
	return ST_OK;
}

/*
 * Decodes a batch that checks ranges. `ops` gets its operations in the log's format, and `ranges` a SeenRange for each
 * check.
 */
static Status
decode_checked_batch(Reader *reader, uint8_t space, uint32_t count, uint32_t checks, Buf *ops,
					 SeenRangeArray *ranges)
{
	for (uint32_t i = 0; i < count - checks; i++) {
		Op op = { 0 };

		KV_TRY(decode_op(reader, 0, space, &op));
		if (!op_is_sound(&op))
			return status_fail(ST_BAD_REQUEST, "an impossible operation (kind %d)", (int) op.kind);
		KV_TRY(op_encode(ops, &op));
	}
	for (uint32_t i = 0; i < checks; i++) {
		SeenRange seen = { .space = space };

		KV_TRY(decode_range_check(reader, &seen));
		KV_TRY(buf_append(&ranges->buf, &seen, sizeof seen));
	}
	return reader_left(reader) == 0 ? ST_OK
									: status_fail(ST_BAD_REQUEST, "bytes left over after the last operation");
}

/*
 * Writes a batch that checks ranges. It gets a record of its own, because the requests before it may write into those
 * ranges.
 */
static Status
write_checked_batch(Client *c, const Request *r, Reader *reader, const WriteOptions *o, uint8_t space,
					uint32_t count, uint32_t checks)
{
	Buf ops = { 0 };
	SeenRangeArray ranges = { 0 };
	WriteOutcome out = { 0 };

	KV_TRY(op_write_commit(c, false));
	out.status = o->ack == ACK_QUORUM ? decode_checked_batch(reader, space, count, checks, &ops, &ranges)
									  : status_fail(ST_BAD_REQUEST, "checks of ranges need ack 0 (quorum)");
	if (out.status == ST_OK)
		op_write_seen(c, o, slice_buf(&ops), ranges.items, checks, &out);
	buf_free(&ops);
	buf_free(&ranges.buf);
	out.tag = tag_of(r);
	return write_answer(c, &out);
}

static Status
add_ops(Client *c, const Request *r, Reader *reader, const WriteOptions *o, uint8_t space, uint32_t count)
{
	static const OpKind kinds[PROTO_COMMANDS] = { [PROTO_PUT] = OP_PUT,
												  [PROTO_DELETE] = OP_DELETE,
												  [PROTO_INCR] = OP_INCR };
	Op op;

	KV_TRY(op_write_begin(c, o));
	for (uint32_t i = 0; i < count; i++) {
		KV_TRY(decode_op(reader, kinds[r->header.type], space, &op));
		KV_TRY(op_write_add(c, &op));
	}
	if (reader_left(reader) != 0)
		return status_fail(ST_BAD_REQUEST, "bytes left over after the last operation");
	op_join_batch(c);
	return op_write_end(c, o, tag_of(r));
}

Status
write_add(Client *c, const Request *r)
{
	Reader reader = reader_of(r->payload, r->header.length);
	char detail[STATUS_DETAIL_MAX];
	WriteOptions o = { 0 };
	uint32_t count = 0, checks = 0;
	uint8_t space = KEYSPACE_USER;
	Status st = decode_head(r, &reader, &o, &space, &count, &checks);

	if (st == ST_OK && checks > 0)
		return write_checked_batch(c, r, &reader, &o, space, count, checks);
	if (st == ST_OK && !op_write_fits(c, &o, count, r->header.length))
		KV_TRY(op_write_commit(c, false));
	if (st == ST_OK)
		st = add_ops(c, r, &reader, &o, space, count);
	if (st == ST_OK)
		return ST_OK;
	/* Answers keep their order, so the earlier writes are committed first. That may overwrite the error's message. */
	memcpy(detail, status_detail(), strlen(status_detail()) + 1);
	KV_TRY(op_write_commit(c, false));
	(void) status_fail(st, "%s", detail);
	return answer_error(c, r, st, 0);
}

Status
write_answer(Client *c, const WriteOutcome *o)
{
	uint8_t command = (uint8_t) (o->tag >> 32);
	size_t at = c->out.len, len = command == PROTO_INCR ? 16 : 8;

	if (o->status != ST_OK) {
		audit_error(o->status);
		return answer_refusal(c, (uint32_t) o->tag, command | PROTO_ANSWER, o->status,
							  command == PROTO_BATCH ? o->failed : o->found_version);
	}
	KV_TRY(buf_reserve(&c->out, PROTO_HEADER_SIZE + len));
	put_u64(c->out.data + at + PROTO_HEADER_SIZE, o->version);
	if (command == PROTO_INCR)
		put_u64(c->out.data + at + PROTO_HEADER_SIZE + 8, o->number);
	c->out.len += PROTO_HEADER_SIZE + len;
	proto_finish(&c->out, at, (uint32_t) o->tag, command | PROTO_ANSWER, ST_OK);
	return ST_OK;
}
