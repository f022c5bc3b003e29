/*
 * task_step.c - runs one step of a call of etcd's API, and acts on its result.
 *
 * The calls of a connection share one process, so a method runs in short *steps* that never sleep (backend/call.h).
 * After a step its call is finished, is suspended until an event, or starts again, here or at the leader. A Task is
 * the scheduler's state of a call.
 */
#include "backend/relay.h"
#include "calls_internal.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "storage/history.h"

#define STEP_NS MS_NS

/* ---- for methods */

bool
call_should_pause(const Call *call)
{
	(void) call;
	return clock_mono_ns() - loop.now_ns >= STEP_NS;
}

Status
call_pause(Call *call)
{
	Task *t = task_of(call);

	t->has_snapshot = call->client->read.is_open;
	if (t->has_snapshot) {
		t->snapshot = call->client->snapshot;
		t->keeps = lower_position(t->keeps, t->snapshot.at);
		keep_versions(t->keeps);
	}
	task_move(t, TASK_PAUSED);
	return ST_PARKED;
}

Status
call_wait(Call *call, uint64_t deadline_ns, Lsn position)
{
	Task *t = task_of(call);

	t->wake_ns = deadline_ns;
	call->written = t->keeps = 0;
	t->patience_ns = 0;
	writes_stop_blocking(t);
	task_review_at(loop.stop_ns != 0 ? loop.now_ns : deadline_ns);
	loop.waiting_for = lower_position(loop.waiting_for, position);
	task_move(t, deadline_ns <= loop.now_ns && loop.stop_ns == 0 ? TASK_PAUSED : TASK_WAITING);
	return ST_PARKED;
}

const char *
calls_shard_refusal(void)
{
	if (shard_number() == 0)
		return NULL;
	return "kvd serves etcd's API only without shards. This server is or was one of a set of shards, "
		   "which is permanent: copy the keys to a new server with \"kvctl dump\" and \"kvctl load\", which "
		   "leave out the keys on leases";
}

/* ---- for the loop */

void
task_needs_leader(Task *t)
{
	Status st;

	if (!t->unary) {
		task_fail(t, status_fail(t->needs_leader ? ST_NOT_LEADER : ST_TIMEOUT, "this node has no leader"));
		return;
	}
	task_reset(t);
	writes_stop_blocking(t);
	t->needs_position = 0;
	if (loop.for_follower) {
		task_finish(t, (CallResult){ CALL_UNAVAILABLE, "", "", true });
		return;
	}
	task_take_identity(t);
	st = relay_serves();
	if (st != ST_OK)
		task_fail(t, st);
	else
		(void) task_hold(t, wal_generation_open(wal_generation()) ? TASK_HELD : TASK_UNSENT);
}

static Status
run_method(Task *t)
{
	const CallMethod *m = t->call.method;

	if (t->token_unchecked) {
		task_log_in(t);
		if (t->finished || t->token_unchecked)
			return t->finished ? ST_LOGIN_FAILED : task_await_login(t);
		task_take_identity(t);
	}
	if (!m->any_shards && calls_shard_refusal() != NULL)
		return call_fail(&t->call, CALL_FAILED_PRECONDITION, calls_shard_refusal());
	if (m->kind == CALL_EACH && !t->unary)
		return each_step(&t->call);
	t->begun = true;
	return m->step(&t->call);
}

/* Acts on the status of a step that has neither suspended nor finished its task. */
static void
conclude_step(Task *t, Status st)
{
	if (st == ST_NOT_LEADER)
		task_needs_leader(t);
	else if (st != ST_OK)
		task_fail(t, st);
	else
		task_finish(t, (CallResult){ CALL_OK, "", "", false });
}

void
task_step(Task *t)
{
	bool early, marked = history_knows_etcd();
	Status st;

	if (!loop.client->read.is_open)
		task_take_identity(t);
	if (t->has_snapshot)
		task_resume_read(t);
	loop.now_ns = clock_mono_ns();
	task_move(t, TASK_RUNNING);
	st = run_method(t);
	early = t->state != TASK_WRITING && task_read_too_early(t);
	op_end_read(loop.client);
	if (t->state != TASK_PAUSED)
		t->call.written = t->keeps = 0;
	if (!t->finished && early) {
		task_reset(t);
		task_move(t, TASK_READY);
		return;
	}
	if (!marked)
		st = task_mark_history(t, st);
	if (t->state != TASK_WRITING)
		(void) task_admit_replies(t, 0);
	task_count_bytes(t);
	if (t->state == TASK_RUNNING && !t->finished)
		conclude_step(t, st);
	if (t->finished && t->state != TASK_WRITING)
		task_retire(t);
}
