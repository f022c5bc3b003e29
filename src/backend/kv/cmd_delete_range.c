/*
 * cmd_delete_range.c - DELETE_RANGE: one bounded step.
 *
 * A range may have more keys than one log record can delete. So this command of the binary protocol deletes some, and
 * tells how many and where the client has to continue. This file has the wire format, and ops/op_delete_range.c does
 * the work.
 */
#include "kv_client.h"

/* The fixed part of the answer: u64 version, u64 deleted, u8 more, 7 zero bytes. The start of the next step follows. */
#define ANSWER_HEAD 24

static Status
decode_step(const Request *r, WriteOptions *o, uint32_t *limit, KeyRange *range)
{
	Reader reader = reader_of(r->payload, r->header.length);
	uint32_t flags, start_len, end_len;
	uint8_t space;

	KV_TRY(decode_write_prefix(&reader, o, &space));
	*limit = read_u32(&reader);
	flags = read_u32(&reader);
	start_len = read_u32(&reader);
	end_len = read_u32(&reader);
	*range = (KeyRange){ .space = space, .unbounded = (flags & PROTO_RANGE_UNBOUNDED) != 0 };
	range->start = read_bytes(&reader, start_len);
	range->end = read_bytes(&reader, end_len);
	if (reader_ok(&reader))
		KV_TRY(decode_slots(&reader, range, (flags & PROTO_RANGE_SLOTS) != 0));
	if (!reader_ok(&reader) || reader_left(&reader) != 0)
		return status_fail(ST_BAD_REQUEST, "the sizes of start and end do not fit the request");
	if ((flags & ~(uint32_t) (PROTO_RANGE_UNBOUNDED | PROTO_RANGE_SLOTS)) != 0 ||
		(range->unbounded && end_len != 0))
		return status_fail(ST_BAD_REQUEST, "bad flags %u of a range", flags);
	if (start_len > KV_KEY_MAX || end_len > KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes", KV_KEY_MAX);
	return ST_OK;
}

Status
cmd_delete_range(Client *c, const Request *r)
{
	uint8_t head[ANSWER_HEAD] = { 0 };
	WriteOptions o = { 0 };
	DeletedRange d = { 0 };
	KeyRange range;
	uint32_t limit;
	size_t at;
	Status st = decode_step(r, &o, &limit, &range);

	if (st == ST_OK)
		st = op_delete_range(c, &range, limit, &o, &d);
	/* The step is done by now. So a lack of memory for its answer must not be reported as a failure without effect. */
	if (st == ST_OK && buf_reserve(&c->out, PROTO_HEADER_SIZE + ANSWER_HEAD + d.next.len) != ST_OK)
		st = status_prefix(ST_OUTCOME_UNKNOWN, "the step is done, but its answer is lost");
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	put_u64(head, d.version);
	put_u64(head + 8, d.deleted);
	head[16] = d.more;
	KV_TRY(answer_begin(c, &at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	KV_TRY(buf_append_slice(&c->out, d.next));
	answer_end(c, r, at);
	return ST_OK;
}
