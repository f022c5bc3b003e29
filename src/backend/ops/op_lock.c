/*
 * op_lock.c - acquires and releases the distributed locks of clients. Runs in a backend on the leader.
 *
 * A lock is a queue (*line*) of keys, one for each waiter, so it is fair (backend/lock.h). Each key is on a *lease*,
 * which deletes it unless the client renews it in time, so a client that dies loses its place. The line is ordered by
 * `created`, the version at which a key was created.
 *
 * 1. A waiter puts its key on its lease, if the key is absent. The log gives it a `created` above all others.
 * 2. One linearizable read shows the line and the lease. The waiter holds the lock if its key is first and the lease
 *    lives.
 * 3. Otherwise it sleeps until its predecessor's key or its own changes, and repeats step 2. So a release wakes one
 *    waiter.
 *
 * The waiter does not watch its lease's key, or each renewal would make it read the line. The end of the lease deletes
 * the waiter's own key, and that wakes it.
 */
#include "backend/lease.h"
#include "backend/lock.h"
#include "backend/sleep.h"
#include "backend/value_size.h"
#include "common/config.h"
#include "port/clock.h"

/* The result of reading a lock's queue for one waiter. */
typedef struct Look {
	LockWaiter *waiter;
	LockLine line;
	/* The waiter's position in the queue, or NULL if its key is not in the queue. */
	const LockPosition *own;
} Look;

/* ---- reading the queue (step 2) */

/* An OpRead that reads the lock's queue and the waiter's lease, and finds the waiter's position. */
static Status
read_line(Client *c, void *arg)
{
	Look *look = arg;
	LockWaiter *w = look->waiter;
	const LockPosition *position;
	LeaseInfo lease;
	size_t n;

	look->own = NULL;
	/* The queue is read before the lease, because that read tells if another shard has the lock. */
	KV_TRY(op_lock_line(c, w->prefix, &look->line));
	KV_TRY(op_lease_get(c, w->lease, &lease));
	position = lock_positions(&look->line, &n);
	for (size_t i = 0; i < n && look->own == NULL; i++)
		if (position[i].lease == w->lease && slice_eq(position[i].key, w->key) &&
			(w->token == 0 || w->token == position[i].token))
			look->own = &position[i];
	w->holds = look->own != NULL && look->own == position;
	if (look->own != NULL)
		w->token = look->own->token;
	return ST_OK;
}

static Status
look_at_line(Client *c, Look *look)
{
	return op_read_with(c, &(ReadOptions){ .timeout_ms = look->waiter->write.timeout_ms }, read_line, look);
}

static Status
find_own_position(Client *c, Look *look)
{
	KV_TRY(look_at_line(c, look));
	if (look->own != NULL)
		return ST_OK;
	return status_fail(ST_NOT_FOUND,
					   "this waiter is not in the lock's line: its key was released, deleted or overwritten");
}

/* ---- writes of the waiter's key */

static Status
write_op(Client *c, const WriteOptions *o, Op *op)
{
	WriteOutcome out = { 0 };

	op_end_read(c);
	KV_TRY(op_write_begin(c, o));
	KV_TRY(op_write_add(c, op));
	KV_TRY(op_write_end(c, o, 0));
	KV_TRY(op_write_one(c, &out, NULL, NULL));
	return out.status;
}

/* Writes, deletes or checks the waiter's key. `token` is the creation version that COND_CREATED expects. */
static Status
write_key(Client *c, const LockWaiter *w, OpKind kind, OpCondition condition, uint64_t token)
{
	Op op = { .kind = kind, .condition = condition };
	uint8_t expected[8];
	Buf memory = { 0 };
	Status st;

	KV_TRY(value_size_check(w->value.len));
	if (kind == OP_PUT) {
		op.value = w->value;
		op_set_lease(&op, w->lease);
	}
	put_u64(expected, token);
	if (condition == COND_CREATED)
		op.expected = slice_of(expected, sizeof expected);
	st = op_key_copy(w->key, &memory, &op.key);
	if (st == ST_OK)
		st = write_op(c, &w->write, &op);
	buf_free(&memory);
	return st;
}

static Status
whatever_the_condition(Status st)
{
	return st == ST_CONDITION_FAILED || st == ST_NOT_FOUND ? ST_OK : st;
}

Status
op_lock_release(Client *c, const LockWaiter *w)
{
	return whatever_the_condition(
		write_key(c, w, OP_DELETE, w->token != 0 ? COND_CREATED : COND_NONE, w->token));
}

/*
 * Puts the waiter's key into the queue, unless it is there already, or `queues` is false and the lock is taken. A
 * request of a session then writes a check that cannot hold. That uses up its serial, so a copy of the request that is
 * still on its way does nothing either.
 */
static Status
join_queue(Client *c, Look *look, bool queues)
{
	LockWaiter *w = look->waiter;

	KV_TRY(look_at_line(c, look));
	if (look->own == NULL && (queues || look->line.positions.buf.len == 0))
		KV_TRY(whatever_the_condition(write_key(c, w, OP_PUT, COND_ABSENT, 0)));
	else if (w->write.has_session)
		KV_TRY(whatever_the_condition(write_key(c, w, OP_CHECK, COND_CREATED, 0)));
	else
		return ST_OK;
	return queues ? find_own_position(c, look) : look_at_line(c, look);
}

Status
op_lock_join(Client *c, LockWaiter *w)
{
	Look look = { .waiter = w };
	Status st = join_queue(c, &look, true);

	lock_line_free(&look.line);
	return st;
}

Status
op_lock_try(Client *c, LockWaiter *w)
{
	Look look = { .waiter = w };
	Status st = join_queue(c, &look, false);
	bool queued = look.own != NULL;

	lock_line_free(&look.line);
	if (st != ST_OK || w->holds)
		return st;
	if (queued) {
		LockWaiter leaving = *w;

		/* join_queue() has already used the session's serial. */
		leaving.write.has_session = false;
		KV_TRY(op_lock_release(c, &leaving));
	}
	w->token = 0;
	return status_fail(ST_CONDITION_FAILED, "another client holds the lock");
}

/* A key that is first in a lock's queue stays first until it is deleted, so a condition on its token suffices. */
Status
op_lock_proclaim(Client *c, LockWaiter *w)
{
	Look look = { .waiter = w };
	Status st = find_own_position(c, &look);

	lock_line_free(&look.line);
	KV_TRY(st);
	if (!w->holds)
		return status_fail(ST_CONDITION_FAILED, "another client holds the lock");
	return write_key(c, w, OP_PUT, COND_CREATED, w->token);
}

/* ---- waiting (step 3) */

/* One key whose changes wake the waiter. */
typedef struct Watched {
	Buf memory;
	/* The internal key, or an empty slice if none is watched. */
	Slice key;
} Watched;

static void
unwatch_key(Watched *watched)
{
	if (watched->key.len > 0)
		wait_remove(interest_key(watched->key));
	buf_free(&watched->memory);
	watched->key = slice_of(NULL, 0);
}

static Status
watch_key(Watched *watched, Slice key)
{
	unwatch_key(watched);
	KV_TRY(op_key_copy(key, &watched->memory, &watched->key));
	wait_add(interest_key(watched->key));
	return ST_OK;
}

/*
 * Sleeps until a watched key changes, or until the deadline. The answers to earlier requests stay unsent, because a
 * caller that may have to follow the lock to another shard knows them by their offsets.
 */
static Status
sleep_until(Client *c, uint64_t deadline_ns)
{
	Buf answers = c->out;
	unsigned woken;
	Status st;

	c->out = (Buf){ 0 };
	st = client_sleep(c, &(ClientSleep){ .deadline_ns = deadline_ns }, &woken);
	buf_free(&c->out);
	c->out = answers;
	return st;
}

static Status
wait_until_first(Client *c, Look *look, uint64_t deadline_ns, Watched *own, Watched *predecessor)
{
	while (!look->waiter->holds) {
		Slice before = look->own[-1].key;

		if (clock_mono_ns() >= deadline_ns)
			return status_fail(ST_TIMEOUT,
							   "another client still holds the lock. This waiter keeps its place: "
							   "ask again, or release it");
		if (own->key.len == 0)
			KV_TRY(watch_key(own, look->waiter->key));
		/* After a new key is watched, the queue is read again, because it may have changed before the watch began. */
		if (predecessor->key.len == 0 || !slice_eq(op_key_given(predecessor->key), before))
			KV_TRY(watch_key(predecessor, before));
		else
			KV_TRY(sleep_until(c, deadline_ns));
		KV_TRY(find_own_position(c, look));
	}
	return ST_OK;
}

Status
op_lock_acquire(Client *c, LockWaiter *w)
{
	uint64_t deadline_ns = clock_mono_ns() + UINT64_C(1000000) * (uint64_t) w->write.timeout_ms;
	Watched own = { 0 }, predecessor = { 0 };
	Look look = { .waiter = w };
	Status st = w->token == 0 ? join_queue(c, &look, true) : find_own_position(c, &look);

	if (st == ST_OK)
		st = wait_until_first(c, &look, deadline_ns, &own, &predecessor);
	unwatch_key(&own);
	unwatch_key(&predecessor);
	lock_line_free(&look.line);
	return st;
}
