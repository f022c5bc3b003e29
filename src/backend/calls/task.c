/*
 * task.c - the life of a call: it is opened, gets its result, and is freed once its transport has closed it.
 *
 * A *call* is one request or stream of etcd's API, and its *transport*, such as gRPC, carries its bytes. One process
 * serves many calls, so none may sleep. Each is a Task that waits in the scheduler's queue for its state
 * (calls_internal.h). A task whose write is under way is freed only after the outcome, which the audit log needs.
 *
 * Besides its client's deadline, a task has Task.patience_ns, the time at which the server itself gives up. While the
 * request is arriving, that is client_timeout after its last bytes. Later it is CALL_PATIENCE_MS after the task first
 * had to wait or retry, as for a leader. It is 0 while no such limit runs.
 */
#include <stdlib.h>

#include "backend/activity.h"
#include "backend/audit.h"
#include "backend/counters.h"
#include "backend/login.h"
#include "backend/sleep.h"
#include "calls_internal.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "common/config.h"
#include "common/process_local.h"
#include "common/proto.h"

CLIENT_STATE Loop loop;

/* ---- states */

void
task_move(Task *t, TaskState state)
{
	task_time_move(t, state);
	list_node_remove(&t->queue);
	list_node_append(&loop.queue[state], &t->queue);
	t->state = state;
}

void
tasks_move(TaskState from, TaskState to)
{
	for (Task *t; (t = first_task(from)) != NULL;)
		task_move(t, to);
}

void
task_review_at(uint64_t ns)
{
	if (ns != 0 && ns < loop.review_ns)
		loop.review_ns = ns;
}

Status
task_hold(Task *t, TaskState state)
{
	/* A limit that already runs is not extended, so a task that is held again and again still times out. */
	if (t->patience_ns == 0)
		t->patience_ns = loop.now_ns + PATIENCE_NS;
	task_review_at(loop.stop_ns != 0 ? loop.now_ns : t->patience_ns);
	task_move(t, state);
	return ST_PARKED;
}

/* ---- the beginning */

const CallMethod *
calls_method(Slice path)
{
	/* The index of the last match. The search starts there, since clients repeat calls. */
	static CLIENT_STATE size_t last;

	for (size_t n = 0; n < loop.service->count; n++, last++) {
		last %= loop.service->count;
		if (slice_eq(path, slice_str(loop.service->methods[last].path)))
			return &loop.service->methods[last];
	}
	return NULL;
}

Task *
task_new(const CallStart *start, bool unary)
{
	Task *t = malloc(sizeof *t + start->method->state_size);

	if (t == NULL)
		return NULL;
	*t = (Task){ .owner = start->owner,
				 .unary = unary,
				 .needs_leader = start->needs_leader,
				 .among_others = start->among_others };
	t->call =
		(Call){ .client = loop.client, .method = start->method, .state = t + 1, .gateway = start->gateway };
	t->call.member = start->member != 0 ? start->member : kvstore_control()->node_incarnation;
	memset(t->call.state, 0, start->method->state_size);
	list_node_init(&t->queue);
	list_node_init(&t->news);
	list_node_init(&t->children);
	list_node_init(&t->sibling);
	if (buf_set(&t->token, start->token) != ST_OK) {
		free(t);
		return NULL;
	}
	t->began_ns = loop.now_ns;
	t->deadline_ns = start->timeout_ns != 0 ? loop.now_ns + start->timeout_ns : 0;
	t->patience_ns = loop.now_ns + (uint64_t) config.client_timeout * MS_NS;
	task_review_at(t->deadline_ns);
	task_review_at(t->patience_ns);
	task_move(t, TASK_RECEIVING);
	count_etcd_streams(++loop.tasks);
	return t;
}

Call *
call_open(const CallStart *start)
{
	CallKind kind = start->method->kind;
	Task *t;

	/* A follower gets twice the limit: it forwards each message of a CALL_EACH as a call, and asks for positions. */
	if (loop.tasks >=
		(my_client->door.needs_login ? CALLS_BEFORE_LOGIN_MAX : CALLS_MAX * (1U + loop.for_follower)))
		return NULL;
	t = task_new(start, kind == CALL_UNARY || loop.for_follower);
	if (t == NULL)
		return NULL;
	list_node_append(&loop.open, &t->sibling);
	count_command(PROTO_ETCD);
	my_client->activity->method = NULL;
	activity_requests(start->method->path, 1);
	if (t->token.len > 0)
		task_log_in(t);
	if (!t->finished && t->needs_leader && client_check_leader() != ST_OK)
		task_fail(t, status_fail(ST_NOT_LEADER, "this node has no leader"));
	/* A stream of requests starts at once. It may be idle for long, so client_timeout does not apply to it. */
	if (!t->finished && !t->unary && kind != CALL_REPLIES) {
		t->patience_ns = 0;
		t->arrival = ++loop.arrivals;
		task_move(t, TASK_READY);
	}
	return &t->call;
}

/* ---- the list of calls that have something for their transport */

void
call_add_news(Call *call)
{
	Task *t = task_of(call);

	if (t->parent != NULL && t->parent->state == TASK_WAITING)
		task_move(t->parent, TASK_READY);
	else if (t->parent == NULL && !t->closed && list_node_is_alone(&t->news))
		list_node_append(&loop.news, &t->news);
}

bool
calls_have_news(void)
{
	return !list_node_is_alone(&loop.news);
}

Call *
calls_next_news(void)
{
	Task *t;

	if (!calls_have_news())
		return NULL;
	t = task_at(loop.news.next, offsetof(Task, news));
	list_node_remove(&t->news);
	return &t->call;
}

void *
call_owner(const Call *call)
{
	return task_of(call)->owner;
}

/* ---- the end */

/*
 * Ends the open read and the task's method, and clears what the method has held. That includes Task.keeps, the log
 * position from which it needed old versions, and Task.building, the bytes that it held to build a reply.
 */
static void
end_method(Task *t)
{
	op_end_read(loop.client);
	if (t->begun && t->call.method->end != NULL) {
		task_take_identity(t);
		t->call.method->end(&t->call);
		op_end_read(loop.client);
	}
	t->begun = t->has_snapshot = t->has_written = false;
	t->call.written = t->call.confirmed = t->keeps = 0;
	t->building = 0;
}

void
task_reset(Task *t)
{
	end_method(t);
	memset(t->call.state, 0, t->call.method->state_size);
	t->out.len = t->out_whole = 0;
	task_count_bytes(t);
}

void
task_free(Task *t)
{
	KV_DEBUG_ASSERT(t->closed && (t->state == TASK_DONE || !t->begun));
	/* The scheduler must not release the delayed result of a failed login after its task is gone. */
	if (loop.delayed == t)
		loop.delayed = NULL;
	list_node_remove(&t->queue);
	buf_free(&t->in);
	buf_free(&t->out);
	t->in_at = t->in_whole = t->out_at = 0;
	task_count_bytes(t);
	buf_free(&t->token);
	free(t->who);
	free(t->texts);
	free(t);
	count_etcd_streams(--loop.tasks);
}

void
task_retire(Task *t)
{
	writes_stop_blocking(t);
	each_close_children(t);
	task_move(t, TASK_DONE);
	end_method(t);
}

static void
set_result(Task *t, CallResult result)
{
	size_t text = strlen(result.text) + 1, detail = strlen(result.detail) + 1;

	t->result = (CallResult){ result.code, "", "", result.refused };
	if (result.code == CALL_OK || (t->texts = malloc(text + detail)) == NULL)
		return;
	t->result.text = memcpy(t->texts, result.text, text);
	t->result.detail = memcpy(t->texts + text, result.detail, detail);
}

void
task_finish(Task *t, CallResult result)
{
	const CallMethod *m = t->call.method;

	if (t->finished)
		return;
	t->finished = true;
	set_result(t, result);
	if (t->unary && result.code != CALL_OK)
		t->out_whole = 0;
	/* Count only the client's own calls, not forwarded or internal ones. */
	if (!loop.for_follower && t->parent == NULL && m->path[0] != '\0')
		count_etcd_call((size_t) (m - loop.service->methods), m->path, (int) result.code,
						clock_mono_ns() - t->began_ns);
	call_add_news(&t->call);
	if (t->state == TASK_FORWARDED)
		forward_cancel(t);
	if (t->state != TASK_WRITING && t->state != TASK_RUNNING)
		task_retire(t);
}

void
task_fail(Task *t, Status st)
{
	char detail[STATUS_DETAIL_MAX];
	const char *text = NULL;
	CallCode code;

	/* explain() may reword status_detail(), so copy the detail afterwards. */
	code = loop.service->explain(st, &text);
	memcpy(detail, status_detail(), strlen(status_detail()) + 1);
	audit_error(st);
	task_finish(t, (CallResult){ code, text != NULL ? text : detail, text != NULL ? detail : "", false });
}

void
call_refuse(Call *call, Status st)
{
	task_fail(task_of(call), st);
}

Status
call_fail(Call *call, CallCode code, const char *text)
{
	task_finish(task_of(call), (CallResult){ code, text, "", false });
	return ST_BAD_REQUEST;
}

/*
 * loop.delayed is the task whose login has failed last. Its result is hidden until the delay after a failed login is
 * over, which slows down the guessing of passwords without sleeping (task_identity.c).
 */
const CallResult *
call_result(const Call *call)
{
	return task_of(call)->finished && task_of(call) != loop.delayed ? &task_of(call)->result : NULL;
}

void
call_close(Call *call)
{
	Task *t = task_of(call);

	if (!t->finished) {
		call->cancelled = true;
		task_finish(t, (CallResult){ CALL_CANCELLED, "context canceled", "", false });
	}
	t->closed = true;
	t->parent = NULL;
	list_node_remove(&t->news);
	list_node_remove(&t->sibling);
	if (t->state == TASK_DONE)
		task_free(t);
}
