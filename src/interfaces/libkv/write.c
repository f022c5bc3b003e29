/*
 * write.c - put, delete, incr, ranges, batch, TTLs.
 *
 * Each call: lock, encode into c->out, call_run(), decode, unlock. Runs in the client's threads.
 */
#include <stdlib.h>

#include "libkv_internal.h"
#include "route.h"

enum { KIND_PUT = 1, KIND_DELETE = 2, KIND_INCR = 3, KIND_CHECK = 8, KIND_TOUCH = 9 };

static int
timeout_of(const WriteOptions *o)
{
	return o != NULL ? o->timeout_ms : 0;
}

/* PUT, DELETE and INCR: one operation. *result is set for INCR only. */
static Status
one_op(kv_client *c, ProtoCommand command, int kind, kv_bytes key, kv_bytes value, const WriteOptions *o,
       uint64_t *version, int64_t *result)
{
	Call call = { .command = command, .write = true, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	bool conditional = kind == KIND_INCR || (o != NULL && o->condition != KV_IF_ALWAYS);
	Reader r;
	uint64_t v;
	Status st;

	KV_TRY(encode_write_prefix(c, &c->out, o, conditional));
	KV_TRY(encode_op(&c->out, kind, key, value, o));
	st = call_run(c, &call);
	if (version != NULL && st != ST_OK)
		*version = call.detail;
	KV_TRY(st);
	r = reader_of(call.answer.data, call.answer.len);
	v = read_u64(&r);
	if (kind == KIND_INCR)
		*result = (int64_t) read_u64(&r);
	if (!reader_ok(&r))
		return call_short_write_answer(c, command);
	if (version != NULL)
		*version = v;
	return ST_OK;
}

int
kv_put(kv_client *c, kv_bytes key, kv_bytes value, const kv_write_options *o, uint64_t *version)
{
	KV_TRY(call_begin(c));
	return call_end(c, one_op(c, PROTO_PUT, KIND_PUT, key, value, o, version, NULL));
}

int
kv_delete(kv_client *c, kv_bytes key, const kv_write_options *o, uint64_t *version)
{
	KV_TRY(call_begin(c));
	return call_end(c, one_op(c, PROTO_DELETE, KIND_DELETE, key, (kv_bytes){ NULL, 0 }, o, version, NULL));
}

int
kv_incr(kv_client *c, kv_bytes key, int64_t step, const kv_write_options *o, int64_t *result, uint64_t *version)
{
	uint8_t bytes[8];
	int64_t ignored;

	put_u64(bytes, (uint64_t) step);
	KV_TRY(call_begin(c));
	return call_end(c, one_op(c, PROTO_INCR, KIND_INCR, key, (kv_bytes){ bytes, sizeof bytes }, o, version,
		result != NULL ? result : &ignored));
}

/* One step of DELETE_RANGE; the walk moves on. */
static Status
delete_step(kv_client *c, RouteWalk *w, const WriteOptions *o, uint64_t *deleted, uint64_t *version)
{
	Call call = { .command = PROTO_DELETE_RANGE, .write = true, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	bool again, more;
	Reader r;
	uint64_t n;

	KV_TRY(call_again(c));
	KV_TRY(route_ready(c, deadline_in(c->options.timeout_ms)));
	KV_TRY(walk_part(c, w));
	call.shard = w->shard;
	KV_TRY(encode_write_prefix(c, &c->out, o, false));
	KV_TRY(encode_u32(&c->out, 0));
	KV_TRY(walk_encode(&c->out, w, 0));
	KV_TRY(walk_answered(c, w, call_run(c, &call), &again));
	if (again)
		return ST_OK;
	r = reader_of(call.answer.data, call.answer.len);
	*version = read_u64(&r);
	n = read_u64(&r);
	more = read_u8(&r) == 1;
	(void) read_bytes(&r, 7);
	if (!reader_ok(&r))
		return call_short_write_answer(c, PROTO_DELETE_RANGE);
	*deleted += n;
	c->may_have_written |= n > 0;
	if (!more)
		return walk_next(w);
	/* A start that does not move would go on for ever. */
	if (n == 0 && reader_left(&r) == 0)
		return status_fail(ST_PROTOCOL, "the server sent a wrong position while deleting a range");
	return walk_on(w, slice_of(r.p, reader_left(&r)), false);
}

/* The operation that deletes the part at hand. */
static Status
encode_part(Buf *b, const RouteWalk *w)
{
	Slice start, end;

	(void) walk_bounds(w, &start, &end);
	return encode_drop(b, &(kv_range){ .start = { start.data, start.len }, .end = { end.data, end.len } });
}

static Status
drop_part(kv_client *c, RouteWalk *w, const WriteOptions *o, uint64_t *version)
{
	Call call = { .command = PROTO_DELETE, .write = true, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	uint64_t deleted = 0;
	bool again;

	KV_TRY(call_again(c));
	KV_TRY(route_ready(c, deadline_in(c->options.timeout_ms)));
	KV_TRY(walk_part(c, w));
	call.shard = w->shard;
	if (w->hashed && !w->one_slot) /* its keys lie in all slots, between others: one operation can't name them */
		return delete_step(c, w, o, &deleted, version);
	KV_TRY(encode_write_prefix(c, &c->out, o, false));
	KV_TRY(encode_part(&c->out, w));
	KV_TRY(walk_answered(c, w, call_run(c, &call), &again));
	if (again)
		return ST_OK;
	if (call.answer.len < 8)
		return call_short_write_answer(c, PROTO_DELETE);
	*version = get_u64(call.answer.data);
	c->may_have_written = true;
	return walk_next(w);
}

int
kv_drop_range(kv_client *c, const kv_range *r, const kv_write_options *o, uint64_t *version)
{
	WriteOptions options = drop_options(o);
	uint64_t newest = 0;
	RouteWalk w;
	Status st;

	KV_TRY(call_begin(c));
	st = walk_open(&w, r, false);
	if (st == ST_OK && w.over)
		st = status_fail(ST_USAGE, "the range is empty: no key can be in it");
	while (st == ST_OK && !w.over)
		st = c->cancelled ? status_fail(ST_CLOSED, "cancelled") : drop_part(c, &w, &options, &newest);
	walk_free(&w);
	if (st == ST_OK && version != NULL)
		*version = newest;
	return call_end(c, st);
}

int
kv_delete_range(kv_client *c, const kv_range *r, const kv_write_options *o, uint64_t *deleted)
{
	RouteWalk w;
	uint64_t n = 0, version;
	Status st;

	KV_TRY(call_begin(c));
	st = walk_open(&w, r, false);
	while (st == ST_OK && !w.over)
		st = c->cancelled ? status_fail(ST_CLOSED, "cancelled") : delete_step(c, &w, o, &n, &version);
	walk_free(&w);
	if (deleted != NULL)
		*deleted = n;
	return call_end(c, st);
}

kv_batch *
kv_batch_new(void)
{
	return calloc(1, sizeof(kv_batch));
}

/* An operation was encoded behind `before`, or st says why not. */
static Status
batch_added(kv_batch *b, size_t before, Status st)
{
	if (st == ST_OK && b->count == KV_BATCH_OPS_MAX)
		st = status_fail(ST_BATCH_TOO_LARGE, "a batch holds at most %d operations", KV_BATCH_OPS_MAX);
	if (st == ST_OK && b->ops.len + PROTO_WRITE_PREFIX + PROTO_STAMP + 8 > KV_FRAME_MAX)
		st = status_fail(ST_BATCH_TOO_LARGE, "a batch holds at most %d bytes", KV_FRAME_MAX);
	if (st != ST_OK) {
		b->ops.len = before;
		return st;
	}
	b->count++;
	return ST_OK;
}

static int
batch_add(kv_batch *b, int kind, kv_bytes key, kv_bytes value, const WriteOptions *o)
{
	size_t before = b->ops.len;

	KV_TRY(batch_added(b, before, encode_op(&b->ops, kind, key, value, o)));
	if (kind == KIND_INCR || kind == KIND_TOUCH || (o != NULL && o->condition != KV_IF_ALWAYS))
		b->conditional = true;
	return KV_OK;
}

int
kv_batch_put(kv_batch *b, kv_bytes key, kv_bytes value, const kv_write_options *o)
{
	return batch_add(b, KIND_PUT, key, value, o);
}

int
kv_batch_delete(kv_batch *b, kv_bytes key, const kv_write_options *o)
{
	return batch_add(b, KIND_DELETE, key, (kv_bytes){ NULL, 0 }, o);
}

int
kv_batch_incr(kv_batch *b, kv_bytes key, int64_t step, const kv_write_options *o)
{
	uint8_t bytes[8];

	put_u64(bytes, (uint64_t) step);
	return batch_add(b, KIND_INCR, key, (kv_bytes){ bytes, sizeof bytes }, o);
}

int
kv_batch_check(kv_batch *b, kv_bytes key, const kv_write_options *o)
{
	if (o == NULL || o->condition == KV_IF_ALWAYS)
		return status_fail(ST_USAGE, "a check needs a condition");
	return batch_add(b, KIND_CHECK, key, (kv_bytes){ NULL, 0 }, &(WriteOptions){ .condition = o->condition,
		.if_version = o->if_version, .if_value = o->if_value });
}

int
kv_batch_drop_range(kv_batch *b, const kv_range *r)
{
	size_t before = b->ops.len;

	if (b->ranges == KV_BATCH_RANGES_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a batch deletes at most %d ranges", KV_BATCH_RANGES_MAX);
	KV_TRY(batch_added(b, before, encode_drop(&b->ops, r)));
	b->ranges++;
	return KV_OK;
}

static Status
encode_range_check(Buf *b, Slice start, Slice end, uint64_t snapshot, uint64_t keys)
{
	KV_TRY(encode_u32(b, PROTO_OP_CHECK_RANGE));
	KV_TRY(encode_u32(b, (uint32_t) start.len));
	KV_TRY(encode_u32(b, (uint32_t) end.len));
	KV_TRY(encode_u32(b, PROTO_CHECK_RANGE_EXPECTED));
	KV_TRY(buf_append_slice(b, start));
	KV_TRY(buf_append_slice(b, end));
	KV_TRY(encode_u64(b, snapshot));
	return encode_u64(b, keys);
}

Status
batch_check_range(kv_batch *b, Slice start, Slice end, uint64_t snapshot, uint64_t keys)
{
	size_t before = b->ops.len;

	KV_TRY(batch_added(b, before, encode_range_check(&b->ops, start, end, snapshot, keys)));
	b->checked_ranges++;
	b->conditional = true;
	return ST_OK;
}

size_t
kv_batch_count(const kv_batch *b)
{
	return b->count;
}

size_t
kv_batch_bytes(const kv_batch *b)
{
	return b->ops.len;
}

void
kv_batch_clear(kv_batch *b)
{
	buf_clear(&b->ops);
	b->count = b->ranges = b->checked_ranges = 0;
	b->conditional = false;
}

void
kv_batch_free(kv_batch *b)
{
	if (b == NULL)
		return;
	buf_free(&b->ops);
	free(b);
}

static Status
batch_write(kv_client *c, const kv_batch *b, const WriteOptions *o, uint64_t *version, uint64_t *failed)
{
	Call call = { .command = PROTO_BATCH, .write = true, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	Status st;

	KV_TRY(encode_write_prefix(c, &c->out, o, b->conditional));
	KV_TRY(encode_batch(&c->out, b));
	st = call_run(c, &call);
	if (st != ST_OK && failed != NULL)
		*failed = call.detail;
	KV_TRY(st);
	if (call.answer.len < 8)
		return call_short_write_answer(c, PROTO_BATCH);
	if (version != NULL)
		*version = get_u64(call.answer.data);
	return ST_OK;
}

int
kv_batch_write(kv_client *c, const kv_batch *b, const kv_write_options *o, uint64_t *version, uint64_t *failed)
{
	KV_TRY(call_begin(c));
	return call_end(c, batch_write(c, b, o, version, failed));
}

Status
batch_write_once(kv_client *c, int database, const kv_batch *b, uint64_t *version)
{
	bool retry;
	Status st;

	KV_TRY(call_begin(c));
	retry = c->options.retry;
	c->options.retry = true;
	st = database_check_same(c, database);
	if (st == ST_OK)
		st = batch_write(c, b, NULL, version, NULL);
	c->options.retry = retry;
	return call_end(c, st);
}

/* Only a batch can carry this operation. ttl_ms 0: none. */
static int
touch(kv_client *c, kv_bytes key, uint64_t ttl_ms, const WriteOptions *given, uint64_t *version)
{
	WriteOptions o = given != NULL ? *given : (WriteOptions){ 0 };
	kv_batch b = { 0 };
	int code;

	o.ttl_ms = ttl_ms;
	o.keep_ttl = 0;
	o.ack = KV_ACK_QUORUM;
	code = batch_add(&b, KIND_TOUCH, key, (kv_bytes){ NULL, 0 }, &o);
	if (code == KV_OK)
		code = kv_batch_write(c, &b, &o, version, NULL);
	buf_free(&b.ops);
	return code == KV_NOT_FOUND ? (int) status_fail(ST_NOT_FOUND, "no such key") : code;
}

int
kv_expire(kv_client *c, kv_bytes key, uint64_t ttl_ms, const kv_write_options *o, uint64_t *version)
{
	if (ttl_ms == 0)
		return status_fail(ST_USAGE, "a TTL must be longer than 0: kv_persist() removes one");
	return touch(c, key, ttl_ms, o, version);
}

int
kv_persist(kv_client *c, kv_bytes key, const kv_write_options *o, uint64_t *version)
{
	return touch(c, key, 0, o, version);
}
