/*
 * task_time.c - times the requests (*calls*) of etcd's API for the slow log, and shows them to MONITOR.
 *
 * The slow log says where a request's time went: to the CPU, the sync of the log, or other waits. The calls of a
 * connection overlap in one process, so the process' one stopwatch cannot time them. Instead each call (a Task) has its
 * own sums, a Lap. Whenever the scheduler changes the call's state, the time since the last change is added to the sum
 * for the old state.
 */
#include "backend/monitor.h"
#include "calls_internal.h"

static const SpentKind kind_of_state[TASK_STATES] = {
	[TASK_RECEIVING] = SPENT_ON_PURPOSE, [TASK_READY] = SPENT_CPU,          [TASK_RUNNING] = SPENT_CPU,
	[TASK_PAUSED] = SPENT_CPU,           [TASK_WAITING] = SPENT_ON_PURPOSE, [TASK_HELD] = SPENT_OTHER,
	[TASK_WRITING] = SPENT_SYNC,         [TASK_UNSENT] = SPENT_OTHER,       [TASK_FORWARDED] = SPENT_OTHER,
	[TASK_DONE] = SPENT_ON_PURPOSE,
};

/*
 * Describes the task for the slow log or MONITOR. Returns false for an internal task, which has no method of the API.
 */
static bool
describe_task(const Task *t, RequestSummary *summary)
{
	const CallMethod *m = t->call.method;

	if (m->path[0] == '\0')
		return false;
	summary_begin(summary, SLOW_ETCD, strrchr(m->path, '/') + 1);
	if (m->kind != CALL_STREAM)
		summary_set_key(summary, loop.service->key_of(m, t->call.request));
	return true;
}

static void
charge_time(Task *t)
{
	uint64_t now = ticks_now();

	if (t->state == TASK_RUNNING) {
		Lap step = stopwatch_lap();

		lap_add(&t->lap, &step);
	} else if (t->state == TASK_WAITING) {
		t->lap = (Lap){ 0 };
	} else if (t->state != TASK_HELD || !t->awaits_login) {
		t->lap.ticks[kind_of_state[t->state]] += ticks_between(t->state_since, now);
	}
	if (t->call.rounds != t->lap_rounds)
		lap_conflict(&t->lap);
	t->lap_rounds = t->call.rounds;
	t->state_since = now;
}

static void
record_if_slow(Task *t)
{
	const Identity *who = t->who != NULL ? t->who : &loop.identity;
	RequestSummary summary;

	if (t->call.method->waits)
		lap_move(&t->lap, SPENT_OTHER, SPENT_ON_PURPOSE);
	if (t->answered_ahead && describe_task(t, &summary))
		slow_answer_ahead(&summary, &t->lap, who, &t->trace);
	else if (lap_total(&t->lap) >= atomic_load_explicit(slow_limit, memory_order_relaxed) &&
			 describe_task(t, &summary))
		slow_record_lap(&summary, &t->lap, who, &t->trace);
}

void
task_time_move(Task *t, TaskState next)
{
	RequestSummary summary;

	charge_time(t);
	if (next == TASK_DONE && t->state != TASK_DONE && t->unary)
		record_if_slow(t);
	if (next != TASK_RUNNING)
		return;
	if (!t->shown && t->parent == NULL && monitor_wants() && describe_task(t, &summary))
		monitor_show(&summary, NULL, 0, false);
	t->shown = true;
	stopwatch.began = t->state_since;
}
