/*
 * lock.c - the calls for locks and elections.
 *
 * A lock is a queue of keys on the server, and the client with the first key holds it. Each key is on a lease, so a
 * dead client drops out of the queue.
 *
 * Runs in the client's threads. A call joins the queue on the handle's own connection. If it has to wait, it does so on
 * a copy of the handle, because the thread that holds the lock may need the original to release it.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/kv_assert.h"
#include "common/outcome.h"
#include "lease.h"
#include "port/clock.h"

/* A request that waits for a lock gets this much extra time for its answer to arrive. */
#define ANSWER_MS 100
#define RETRY_MS 50

static Status
read_queue_entry(kv_client *c, Reader *r, kv_lock_info *out)
{
	uint32_t key_len, value_len;
	Slice key, value, name = { 0 };

	*out = (kv_lock_info){ .token = read_u64(r) };
	out->lease = read_u64(r);
	out->position = read_u32(r);
	key_len = read_u32(r);
	value_len = read_u32(r);
	(void) read_u32(r);
	key = read_bytes(r, key_len);
	value = read_bytes(r, value_len);
	if (!reader_ok(r) || !lock_key_name(key, &name))
		return call_short_answer(c, PROTO_LOCK);
	out->name = (kv_bytes){ name.data, name.len };
	out->key = (kv_bytes){ key.data, key.len };
	out->value = (kv_bytes){ value.data, value.len };
	return ST_OK;
}

/* ---- waiting */

/*
 * Get a copy of the handle on which no other call waits, and lock it. REQUIRES the handle's lock, which also keeps
 * other threads from adding a copy.
 */
static Status
take_waiter(kv_client *c, LockWaiter **out)
{
	LockWaiter *w = c->waiters;

	KV_DEBUG_ASSERT(handle_is_locked(c));
	while (w != NULL && w->busy)
		w = w->next;
	if (w == NULL) {
		w = calloc(1, sizeof *w);
		if (w == NULL || connect_open_copy(c, &w->twin) != ST_OK) {
			free(w);
			return status_fail(ST_OUT_OF_MEMORY, "out of memory to wait for a lock");
		}
		w->next = c->waiters;
		c->waiters = w;
	}
	KV_TRY(call_begin(w->twin));
	connect_copy_options(w->twin, c);
	w->busy = true;
	if (c->cancelled)
		w->twin->cancelled = true;
	*out = w;
	return ST_OK;
}

/* Is this failure temporary? A waiter stays in the lock's queue through such failures. */
static bool
may_pass(Status st)
{
	return session_may_repeat(st) || st == ST_CLOSED || st == ST_CANNOT_CONNECT || st == ST_WRONG_SHARD ||
		   st == ST_TOO_MANY_CONNECTIONS;
}

/* Renew the lease if that is due and no thread renews it in the background. *next_ns is when to call this again. */
static Status
tend_lease(kv_client *via, const QueueEntry *p, uint64_t *next_ns)
{
	LeaseState state = lease_state(p->owner, p->held.lease);

	*next_ns = deadline_in(via->options.timeout_ms);
	if (state.gone)
		return lease_gone(p->held.lease);
	if (state.sent_ns == 0 || state.keeper != NULL)
		return ST_OK;
	if (clock_mono_ns() >= lease_due_ns(&state)) {
		KV_TRY(lease_renew(p->owner, via, p->held.lease, *next_ns));
		state = lease_state(p->owner, p->held.lease);
	}
	if (lease_due_ns(&state) < *next_ns)
		*next_ns = lease_due_ns(&state);
	return ST_OK;
}

/*
 * Wait until the entry holds the lock, or the deadline passes. No single request waits much longer than the handle's
 * timeout, so the client moves on from a leader that has stopped.
 */
static Status
wait_in_line(kv_client *via, const QueueEntry *p, uint64_t deadline_ns)
{
	for (;;) {
		uint64_t next_ns;
		Status st = tend_lease(via, p, &next_ns);

		if (st == ST_OK) {
			Call call = { .timeout_ms =
							  deadline_left_ms(next_ns < deadline_ns ? next_ns : deadline_ns) + ANSWER_MS };

			st = queue_entry_call(via, p, PROTO_LOCK_ACQUIRE, (kv_bytes){ NULL, 0 }, &call);
		}
		if (via->cancelled)
			return status_fail(ST_CLOSED, "cancelled");
		if (!may_pass(st))
			return st;
		if (clock_mono_ns() >= deadline_ns)
			return st == ST_TIMEOUT ? status_fail(st, "another client still holds the lock") : st;
		if (st != ST_TIMEOUT)
			(void) connect_pause(via, RETRY_MS, deadline_in(2 * RETRY_MS));
	}
}

/* ---- taking and releasing */

static Status
join_once(kv_client *c, QueueEntry *p, ProtoLockAction action, kv_bytes value, bool *holds)
{
	Call call = { 0 };
	kv_lock_info position;
	Reader r;

	KV_TRY(queue_entry_call(c, p, action, value, &call));
	r = reader_of(call.answer.data, call.answer.len);
	KV_TRY(read_queue_entry(c, &r, &position));
	p->held.token = position.token;
	*holds = position.position == 0;
	return ST_OK;
}

static Status
join(kv_client *c, QueueEntry *p, ProtoLockAction action, kv_bytes value, bool *holds)
{
	Status st = lease_state(c, p->held.lease).gone ? lease_gone(p->held.lease)
												   : join_once(c, p, action, value, holds);

	if (st == ST_LEASE_GONE && (st = lease_extend(c, p->held.lease, lock_key_prefix(&p->key))) == ST_OK)
		st = join_once(c, p, action, value, holds);
	return st;
}

/* Release or free the queue entry of a lock that was not acquired. Returns st with its original error text. */
static Status
give_up(kv_client *via, QueueEntry *p, Status st)
{
	char why[STATUS_DETAIL_MAX];

	snprintf(why, sizeof why, "%s", status_detail());
	if (st == ST_CONDITION_FAILED || st == ST_LEASE_GONE ||
		(p->held.token == 0 && !may_pass(st) && outcome_of(st) != OUTCOME_IN_DOUBT)) {
		queue_entry_free(p);
	} else if (p->held.token == 0) {
		/* The server did not answer, and a release would take as long. */
		queue_entry_abandon(p);
	} else {
		via->cancelled = false;
		/* If this fails, a later renewal tries again. */
		(void) !queue_entry_release(via, p, 0);
	}
	return status_fail(st, "%s", why);
}

static int
take(kv_client *c, kv_bytes name, uint64_t lease, kv_bytes value, int wait_ms, kv_held **out)
{
	uint64_t deadline_ns = wait_ms < 0 ? UINT64_MAX : deadline_in(wait_ms);
	kv_client *via = c;
	LockWaiter *waiter = NULL;
	bool holds = false;
	QueueEntry *p;
	Status st;

	*out = NULL;
	KV_TRY(call_begin(c));
	st = queue_entry_open(c, name, lease, &p);
	if (p == NULL)
		return call_end(c, st);
	st = join(c, p, wait_ms == 0 ? PROTO_LOCK_TRY : PROTO_LOCK_JOIN, value, &holds);
	if (st == ST_OK && !holds)
		st = take_waiter(c, &waiter);
	if (waiter != NULL) {
		(void) call_end(c, ST_OK);
		via = waiter->twin;
		st = wait_in_line(via, p, deadline_ns);
	}
	if (st == ST_OK) {
		queue_entry_set_holds(p, true);
		*out = &p->held;
	}
	st = (Status) call_end(via, st == ST_OK ? ST_OK : give_up(via, p, st));
	if (waiter != NULL)
		waiter->busy = false;
	return st;
}

int
kv_lock(kv_client *c, kv_bytes name, uint64_t lease, kv_bytes value, int wait_ms, kv_held **out)
{
	int code = take(c, name, lease, value, wait_ms, out);

	return code == KV_CONDITION_FAILED ? KV_TIMEOUT : code;
}

int
kv_trylock(kv_client *c, kv_bytes name, uint64_t lease, kv_bytes value, kv_held **out)
{
	return take(c, name, lease, value, 0, out);
}

static QueueEntry *
place_of(const kv_held *held)
{
	return (QueueEntry *) (uintptr_t) held;
}

int
kv_unlock(kv_held *held)
{
	kv_client *c;
	Status st;

	if (held == NULL)
		return KV_OK;
	c = place_of(held)->owner;
	queue_entry_set_holds(place_of(held), false);
	st = call_begin(c);
	if (st == ST_OK)
		return call_end(c, queue_entry_release(c, place_of(held), 0));
	queue_entry_abandon(place_of(held));
	return st;
}

int
kv_proclaim(const kv_held *held, kv_bytes value)
{
	kv_client *c = place_of(held)->owner;
	Call call = { 0 };

	KV_TRY(call_begin(c));
	return call_end(c, queue_entry_call(c, place_of(held), PROTO_LOCK_PROCLAIM, value, &call));
}

int
kv_batch_check_lock(kv_batch *b, kv_bytes key, uint64_t token)
{
	return kv_batch_check(b, key, &(kv_write_options){ .condition = KV_IF_CREATED, .if_version = token });
}

/* ---- reading */

static Status
read_call(kv_client *c, uint16_t shard, const ProtoLock *q, Reader *answer)
{
	Call call = { .command = PROTO_LOCK, .repeatable = true, .shard = shard, .deadline_at = 4 };

	KV_TRY(call_again(c));
	KV_TRY(proto_lock_encode(&c->out, q));
	KV_TRY(call_run(c, &call));
	*answer = reader_of(call.answer.data, call.answer.len);
	return ST_OK;
}

static Status
holder(kv_client *c, Slice name, kv_value *out)
{
	kv_lock_info position;
	LockKey key;
	Reader r = { 0 };

	if (lock_key_make(&key, name, 0, 0) != ST_OK)
		return ST_USAGE;
	KV_TRY(read_call(c, 0, &(ProtoLock){ .action = PROTO_LOCK_HOLDER, .name = name }, &r));
	KV_TRY(read_queue_entry(c, &r, &position));
	KV_TRY(value_set(out, slice_of(position.value.data, position.value.len)));
	out->version = position.token;
	out->ttl_ms = 0;
	return ST_OK;
}

int
kv_holder(kv_client *c, kv_bytes name, kv_value *out)
{
	KV_TRY(call_begin(c));
	return call_end(c, holder(c, slice_of(name.data, name.len), out));
}

/* Visit the locks of one shard. `after` is scratch memory for the name of the last lock of a page. */
static Status
list_shard(kv_client *c, uint16_t shard, Slice prefix, Buf *after, kv_lock_visit visit, void *arg)
{
	buf_clear(after);
	for (bool more = true; more;) {
		kv_lock_info position = { 0 };
		Reader r = { 0 };
		Slice last;

		KV_TRY(read_call(c, shard,
						 &(ProtoLock){ .action = PROTO_LOCK_LIST, .name = prefix, .value = slice_buf(after) },
						 &r));
		more = (read_u64(&r) & 1) != 0;
		while (reader_ok(&r) && reader_left(&r) > 0) {
			KV_TRY(read_queue_entry(c, &r, &position));
			KV_TRY((Status) visit(&position, arg));
		}
		last = slice_of(position.name.data, position.name.len);
		if (!reader_ok(&r) || (more && (last.len == 0 || slice_eq(last, slice_buf(after)))))
			return call_short_answer(c, PROTO_LOCK);
		KV_TRY(buf_set(after, last));
	}
	return ST_OK;
}

int
kv_lock_list(kv_client *c, kv_bytes prefix, kv_lock_visit visit, void *arg)
{
	Uint16Array shards = { 0 };
	Buf after = { 0 };
	Status st;

	KV_TRY(call_begin(c));
	st = lease_all_shards(c, deadline_in(c->options.timeout_ms), &shards);
	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(shards); i++)
		st = list_shard(c, (shards.items)[i], slice_of(prefix.data, prefix.len), &after, visit, arg);
	buf_free(&shards.buf);
	buf_free(&after);
	return call_end(c, st);
}
