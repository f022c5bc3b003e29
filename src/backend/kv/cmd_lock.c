/*
 * cmd_lock.c - LOCK: the actions of backend/lock.h.
 *
 * A lock is a queue of keys on *leases*, which delete their keys unless the client renews them. So a client
 * that dies loses its position in the queue. The first key holds the lock, and its creation version is the fencing
 * *token*. HTTP offers the same locks, so this file has only their form in the binary protocol.
 */
#include "backend/lock.h"
#include "common/lock_key.h"
#include "common/proto_lease.h"
#include "kv_client.h"

/* The fixed part of an entry of a lock's queue: token, lease, position, the lengths of key and value, and zeros. */
#define QUEUE_ENTRY_HEAD 32
/* The bytes with which the answer to a LIST begins: a flag that more locks follow, and zeros. */
#define LIST_HEAD 8

/* Appends one entry of a lock's queue to the answer. `position` is 0 for the holder of the lock. */
static Status
put_queue_entry(Buf *out, const LockPosition *entry, size_t position, Slice value)
{
	uint8_t head[QUEUE_ENTRY_HEAD] = { 0 };

	put_u64(head, entry->token);
	put_u64(head + 8, entry->lease);
	put_u32(head + 16, (uint32_t) position);
	put_u32(head + 20, (uint32_t) entry->key.len);
	put_u32(head + 24, (uint32_t) value.len);
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, entry->key));
	return buf_append_slice(out, value);
}

/* ---- reads */

typedef struct Reading {
	const ProtoLock *request;
	Buf *out;
	/* The offset in `out` at which the payload of the answer begins. */
	size_t from;
} Reading;

/* An OpRead that appends the holder of the requested lock. */
static Status
read_holder(Client *c, void *arg)
{
	const Reading *r = arg;
	LockLine line = { 0 };
	LockKey key;
	Entry e;
	size_t n;
	Status st;

	KV_TRY(lock_key_make(&key, r->request->name, 0, 0));
	st = op_lock_holder(c, lock_key_prefix(&key), &line, &e);
	if (st == ST_OK)
		st = put_queue_entry(r->out, lock_positions(&line, &n), 0, e.value);
	lock_line_free(&line);
	return st;
}

/* A LockVisit that appends the queue of one lock, and stops the walk when the page is full. */
static Status
put_line(void *arg, Slice name, const LockLine *line, bool *stop)
{
	const Reading *r = arg;
	size_t n;
	const LockPosition *position = lock_positions(line, &n);

	(void) name;
	for (size_t i = 0; i < n && r->out->len - r->from < PROTO_PAGE_MAX; i++)
		KV_TRY(put_queue_entry(r->out, &position[i], i, position[i].preview));
	*stop = r->out->len - r->from >= PROTO_PAGE_DEFAULT;
	return ST_OK;
}

/* An OpRead that appends a page of locks with their queues. */
static Status
read_list(Client *c, void *arg)
{
	static const uint8_t head[LIST_HEAD];
	const Reading *r = arg;
	bool more = false;

	KV_TRY(buf_append(r->out, head, sizeof head));
	KV_TRY(op_lock_list(c, r->request->name, r->request->value, put_line, arg, &more));
	r->out->data[r->from] = more;
	return ST_OK;
}

static Status
answer_reading(Client *c, const Request *r, const ProtoLock *q)
{
	Reading reading = { .request = q, .out = &c->out };
	ReadOptions o = { .timeout_ms = deadline_of(q->deadline_ms) };
	size_t at;

	KV_TRY(answer_begin(c, &at));
	reading.from = c->out.len;
	return answer_done(c, r, at,
					   op_read_with(c, &o, q->action == PROTO_LOCK_LIST ? read_list : read_holder, &reading));
}

/* ---- writes */

static Status
run_action(Client *c, ProtoLockAction action, LockWaiter *w)
{
	switch (action) {
	case PROTO_LOCK_ACQUIRE:
		return op_lock_acquire(c, w);
	case PROTO_LOCK_TRY:
		return op_lock_try(c, w);
	case PROTO_LOCK_RELEASE:
		return op_lock_release(c, w);
	case PROTO_LOCK_PROCLAIM:
		return op_lock_proclaim(c, w);
	default:
		return op_lock_join(c, w);
	}
}

static Status
decode_waiter(const Request *r, const ProtoLock *q, LockKey *key, LockWaiter *w)
{
	Reader session = reader_of(r->payload + PROTO_WRITE_PREFIX, r->header.length - PROTO_WRITE_PREFIX);

	KV_TRY(lock_key_make(key, q->name, q->lease, q->number));
	*w = (LockWaiter){ .prefix = lock_key_prefix(key),
					   .key = lock_key_whole(key),
					   .lease = q->lease,
					   .value = q->value,
					   .write = { .ack = ACK_QUORUM,
								  .timeout_ms = deadline_of(q->deadline_ms),
								  .has_session = q->has_session },
					   .token = q->token };
	return q->has_session ? decode_session_serial(&session, &w->write) : ST_OK;
}

Status
cmd_lock(Client *c, const Request *r)
{
	LockWaiter w = { 0 };
	ProtoLock q;
	LockKey key;
	size_t at;
	Status st = proto_lock_decode(slice_of(r->payload, r->header.length), &q);

	/* A list omits forbidden keys instead of failing. */
	if (st == ST_OK && q.action == PROTO_LOCK_LIST)
		st = permissions_login_valid();
	if (st == ST_OK && (q.action == PROTO_LOCK_HOLDER || q.action == PROTO_LOCK_LIST))
		return answer_reading(c, r, &q);
	if (st == ST_OK)
		st = decode_waiter(r, &q, &key, &w);
	if (st == ST_OK)
		st = run_action(c, q.action, &w);
	if (st != ST_OK)
		return answer_error(c, r, st, st == ST_TIMEOUT ? w.token : 0);
	KV_TRY(answer_begin(c, &at));
	if (q.action != PROTO_LOCK_RELEASE)
		KV_TRY(put_queue_entry(&c->out, &(LockPosition){ .key = w.key, .lease = w.lease, .token = w.token },
							   !w.holds, slice_of(NULL, 0)));
	answer_end(c, r, at);
	return ST_OK;
}
