/*
 * loop.c - the scheduler for the concurrent calls of one connection of etcd's API (backend/calls.h).
 *
 * One process serves all calls of a connection, so no call may block the others. Each call is a Task that advances in
 * short steps. An iteration of the loop gives steps to the ready tasks for a bounded time, so that the
 * socket is served in between. This file also checks the tasks' deadlines, and sleeps when none is ready.
 */
#include "backend/activity.h"
#include "backend/counters.h"
#include "backend/login.h"
#include "backend/sleep.h"
#include "calls_internal.h"
#include "common/config.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/clock.h"

/* After this time an iteration gives no further steps, so that the socket is served. */
#define ITERATION_NS (4 * MS_NS)
/* The least time between two checks of the tasks' deadlines, each of which walks over all tasks. */
#define REVIEW_GAP_NS (2 * MS_NS)
/* The most time between two such checks while there are tasks. They also find out that the node has no leader. */
#define REVIEW_NS (1000 * MS_NS)
/* The time that calls under way still get when the backend is to retire, and when it is to stop. */
#define RETIRE_NS (3000 * MS_NS)
#define STOP_NS (1000 * MS_NS)

void
calls_begin(Client *c, const CallService *service)
{
	if (loop.client == NULL) {
		loop = (Loop){ .client = c, .service = service, .review_ns = WAIT_FOREVER };
		for (int state = 0; state < TASK_STATES; state++)
			list_node_init(&loop.queue[state]);
		list_node_init(&loop.news);
		list_node_init(&loop.open);
		count_etcd_client(true);
	} else if (!identity_is(&loop.identity)) {
		/* Close the connection to the leader, because the leader was told another identity. */
		forward_end();
		tokens_forget();
	}
	loop.identity = *identity();
	loop.now_ns = clock_mono_ns();
}

/* ---- times */

static bool
has_passed(uint64_t ns)
{
	return ns != 0 && loop.now_ns >= ns;
}

static bool
is_stalled(const Task *t)
{
	return t->state == TASK_HELD || t->state == TASK_UNSENT;
}

static void
end_at_stop(Task *t)
{
	/* Refuse the call, so that the follower asks the next leader. */
	if (loop.for_follower && t->state != TASK_WRITING)
		task_finish(t, (CallResult){ CALL_UNAVAILABLE, "", "", true });
	else
		task_fail(t, status_fail(ST_SHUTTING_DOWN, "the server is shutting down"));
}

static void
review_task(Task *t, bool leaderless)
{
	if (has_passed(t->deadline_ns)) {
		t->call.cancelled = true;
		task_finish(t, (CallResult){ CALL_DEADLINE_EXCEEDED, "context deadline exceeded", "", false });
	} else if (has_passed(loop.stop_ns) ||
			   (loop.stop_ns != 0 && (!t->unary || is_stalled(t) || t->state == TASK_WAITING))) {
		end_at_stop(t);
	} else if (leaderless && !t->unary) {
		task_needs_leader(t);
	} else if (is_stalled(t) && t->awaits_login && has_passed(t->patience_ns)) {
		task_fail(t, status_fail(ST_TOO_MANY_CONNECTIONS, "too many logins are being checked: try again"));
	} else if (is_stalled(t) && (has_passed(t->patience_ns) || (leaderless && t->needs_leader))) {
		task_fail(t, forward_failure());
	} else if (t->state == TASK_RECEIVING && has_passed(t->patience_ns)) {
		task_fail(t, status_fail(ST_TIMEOUT, "the rest of the request has not come within client_timeout"));
	} else if (t->state == TASK_WAITING && loop.now_ns >= t->wake_ns) {
		task_move(t, TASK_READY);
		task_review_at(t->deadline_ns);
	} else {
		task_review_at(t->deadline_ns);
		task_review_at(t->state == TASK_WAITING ? t->wake_ns : 0);
		task_review_at(is_stalled(t) || t->state == TASK_RECEIVING ? t->patience_ns : 0);
	}
}

/*
 * Checks the deadlines of all tasks in one state. Checking one task may move any other out of the queue. So the queue
 * is set aside, and each task returns to it just before it is checked.
 */
static void
review_queue(TaskState state, bool leaderless)
{
	ListNode *head = &loop.queue[state], unseen;

	if (list_node_is_alone(head))
		return;
	list_node_append(head, &unseen);
	list_node_remove(head);
	while (!list_node_is_alone(&unseen)) {
		Task *t = task_at(unseen.next, offsetof(Task, queue));

		task_move(t, state);
		if (!t->finished)
			review_task(t, leaderless);
	}
}

/*
 * Keeps Loop.unread_ns, the time since which the client has taken none of its replies. A follower's connection has no
 * flow control windows, so there the socket shows that instead. With plain HTTP, an error is a body too, and may wait
 * for the client.
 */
static void
review_unread(void)
{
	const ListNode *head = &loop.queue[TASK_DONE];
	bool unread = false;

	for (ListNode *l = head->next; l != head && !unread && !loop.for_follower; l = l->next) {
		const Task *t = task_at(l, offsetof(Task, queue));

		unread = t->parent == NULL && t != loop.delayed && (t->among_others || call_output(&t->call).len > 0);
	}
	if (!unread)
		loop.unread_ns = 0;
	else if (loop.unread_ns == 0)
		loop.unread_ns = loop.now_ns;
}

static void
review_all(void)
{
	bool leaderless = client_check_leader() != ST_OK;

	loop.review_ns = loop.now_ns + REVIEW_NS;
	task_review_at(loop.stop_ns);
	for (int state = 0; state < TASK_DONE; state++)
		review_queue((TaskState) state, leaderless);
	if (loop.review_ns < loop.now_ns + REVIEW_GAP_NS)
		loop.review_ns = loop.now_ns + REVIEW_GAP_NS;
	review_unread();
	count_cpu();
}

/* ---- one iteration */

static void
run_iteration(void)
{
	uint64_t until_ns = loop.now_ns + ITERATION_NS;
	Task *t;

	forward_receive();
	reads_look();
	writes_settle(false);
	if (loop.now_ns >= loop.review_ns)
		review_all();
	if (loop.login_ns != 0)
		logins_look();
	while ((t = first_task(TASK_READY)) != NULL) {
		task_step(t);
		if (loop.now_ns >= until_ns)
			break;
	}
	writes_insert();
	forward_send();
	t = first_task(TASK_PAUSED);
	if (t != NULL)
		task_step(t);
	release_versions();
}

/* ---- between iterations */

static bool
has_work(void)
{
	return first_task(TASK_READY) != NULL || first_task(TASK_PAUSED) != NULL;
}

static WaitSleep
plan_sleep(void)
{
	WaitSleep how = { .deadline_ns = loop.review_ns };

	if (first_task(TASK_HELD) != NULL) {
		how.position = loop.held_for;
		if (loop.now_ns + RETRY_NS < how.deadline_ns)
			how.deadline_ns = loop.now_ns + RETRY_NS;
	}
	if (first_task(TASK_WAITING) != NULL)
		how.position = lower_position(how.position, loop.waiting_for);
	(void) writes_await(&how);
	forward_await(&how);
	if (loop.more_output || has_work())
		how.deadline_ns = 0;
	return how;
}

static void
after_sleep(unsigned woken)
{
	loop.now_ns = clock_mono_ns();
	if ((woken & (WOKEN_CHANGE | WOKEN_ROLE)) != 0 ||
		(loop.waiting_for != 0 && kvstore_applied() >= loop.waiting_for)) {
		loop.waiting_for = 0;
		tasks_move(TASK_WAITING, TASK_READY);
	}
	/* While other tasks are ready, held ones are retried only now and then, or they would use up each iteration. */
	if (first_task(TASK_READY) == NULL || loop.now_ns >= loop.retry_ns) {
		loop.held_for = 0;
		loop.retry_ns = loop.now_ns + RETRY_NS;
		tasks_move(TASK_HELD, TASK_READY);
	}
}

static Status
look_for_stop(Client *c, const CallTransport *t)
{
	uint64_t by_ns = loop.now_ns + (child_stop ? STOP_NS : RETIRE_NS);
	bool first = loop.stop_ns == 0;

	if ((!child_stop && !child_retire) || (!first && loop.stop_ns <= by_ns))
		return ST_OK;
	loop.stop_ns = by_ns;
	loop.review_ns = 0;
	c->closing = true;
	return first && t->stop != NULL ? t->stop(c) : ST_OK;
}

/*
 * May calls_serve() return? With a transport for many calls it stays while the connection to the leader is open, in
 * order to close that connection when it is idle.
 */
static bool
may_leave(const CallTransport *t)
{
	if (loop.stop_ns != 0 && loop.now_ns >= loop.stop_ns + REVIEW_NS)
		/* Give up after the grace period of a stop, because the client does not take its replies. */
		return true;
	if (t->receive == NULL)
		return loop.tasks == 0 && !forward_is_connecting();
	return loop.tasks == 0 && (loop.stop_ns != 0 || (!forward_is_busy() && loop.login_ns == 0));
}

static Status
serve_once(Client *c, const CallTransport *t)
{
	if (t->receive != NULL)
		KV_TRY(t->receive(c));
	KV_TRY(look_for_stop(c, t));
	run_iteration();
	loop.more_output = false;
	KV_TRY(writes_guard_output(t->send(c, &loop.more_output)));
	if (loop.unread_ns != 0 && loop.now_ns >= loop.unread_ns + (uint64_t) config.client_timeout * MS_NS)
		return status_fail(ST_CLOSED, "the client has taken no reply within client_timeout");
	return ST_OK;
}

/* Returns the wait that the list of connections shows while the loop of calls sleeps. */
static WaitsFor
what_calls_wait_for(void)
{
	if (first_task(TASK_WRITING) != NULL)
		return WAITS_FOR_LOG;
	if (first_task(TASK_FORWARDED) != NULL || first_task(TASK_UNSENT) != NULL)
		return WAITS_FOR_NODE;
	if (first_task(TASK_HELD) != NULL)
		return WAITS_FOR_SERVER;
	return first_task(TASK_WAITING) != NULL ? WAITS_FOR_CHANGE : WAITS_FOR_REQUEST;
}

/* Sleeps until the scheduler has something to do. */
static Status
sleep_once(Client *c, const CallTransport *t)
{
	unsigned woken;
	WaitSleep how;

	task_review_at(loop.now_ns + REVIEW_NS);
	how = plan_sleep();
	(void) activity_wait(what_calls_wait_for());
	KV_TRY(client_await(c, &how, t->receive != NULL, &woken));
	(void) activity_wait(WAITS_FOR_NOTHING);
	after_sleep(woken);
	return ST_OK;
}

Status
calls_serve(Client *c, const CallTransport *t)
{
	loop.now_ns = clock_mono_ns();
	for (;;) {
		KV_TRY(serve_once(c, t));
		if (may_leave(t))
			return ST_OK;
		KV_TRY(sleep_once(c, t));
	}
}

/* ---- the end */

static void
close_all(void)
{
	while (!list_node_is_alone(&loop.open)) {
		Task *t = task_at(loop.open.next, offsetof(Task, sibling));

		/* A forwarded call ends as unavailable instead of cancelled, so that the follower may send it again. */
		if (loop.for_follower)
			task_finish(t, (CallResult){ CALL_UNAVAILABLE, "", "", false });
		call_close(&t->call);
	}
}

/* Waits for the writes that are under way, because the audit log and the methods' end functions need their outcomes. */
static void
await_writes(void)
{
	uint64_t until_ns = clock_mono_ns() + PATIENCE_NS;

	for (;;) {
		WaitSleep how = { .deadline_ns = until_ns };

		loop.now_ns = clock_mono_ns();
		writes_insert();
		writes_settle(loop.now_ns >= until_ns || child_stop);
		if (!writes_await(&how))
			return;
		/* wait_sleep() would return at once until the signal is handled, so pause here instead of spinning. */
		if ((wait_sleep(&how) & WOKEN_SIGNAL) != 0)
			procslot_sleep(procslot_prepare_sleep(), RETRY_NS / 1000);
	}
}

void
calls_end(void)
{
	if (loop.client == NULL)
		return;
	close_all();
	await_writes();
	KV_ASSERT(loop.tasks == 0);
	release_versions();
	forward_end();
	follower_forget();
	writes_forget();
	reads_forget();
	tokens_forget();
	count_etcd_client(false);
	loop.client = NULL;
}
