/*
 * task_each.c - streams in which each message is a request of its own (CALL_EACH), such as renewals of leases.
 *
 * A client of etcd's API may renew many leases on one gRPC stream. If the messages were handled one by one, each would
 * wait for the commit of the one before. So each becomes a child *task*, which the connection's scheduler runs like a
 * call with one request and one reply, and many are under way at once. Replies leave in the order of the requests.
 */
#include <stdlib.h>

#include "calls_internal.h"

#define CHILDREN_MAX 1024

static Task *
first_child(Task *t)
{
	return list_node_is_alone(&t->children) ? NULL : task_at(t->children.next, offsetof(Task, sibling));
}

static void
close_child(Task *t, Task *child)
{
	t->nchildren--;
	call_close(&child->call);
}

void
each_close_children(Task *t)
{
	for (Task *child; (child = first_child(t)) != NULL;)
		close_child(t, child);
}

/*
 * Moves a new child to the front of the ready queue, after the link *after, which is then advanced. The child's message
 * came before the calls that are ready now, and a revocation must not overtake a renewal.
 */
static void
put_in_front(Task *child, ListNode **after)
{
	if (child->state != TASK_READY)
		return;
	list_node_remove(&child->queue);
	list_node_append((*after)->next, &child->queue);
	*after = &child->queue;
}

static Status
add_child(Task *t, Slice request, ListNode **after)
{
	const CallStart start = { .method = t->call.method,
							  .token = slice_buf(&t->token),
							  .gateway = t->call.gateway };
	Task *child = task_new(&start, true);

	if (child != NULL) {
		child->parent = t;
		list_node_append(&t->children, &child->sibling);
		t->nchildren++;
		child->who = t->who != NULL ? malloc(sizeof *t->who) : NULL;
	}
	if (child == NULL || (t->who != NULL && child->who == NULL))
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a call");
	if (t->who != NULL)
		*child->who = *t->who;
	call_receive(&child->call, slice_of(request.data - CALL_PREFIX, CALL_PREFIX + request.len));
	call_end_requests(&child->call);
	put_in_front(child, after);
	return ST_OK;
}

/* May the stream start another child? It may always have one, or it would wait for ever among many calls. */
static bool
takes_more(const Task *t)
{
	return call_has_room(&t->call) &&
		   (t->nchildren == 0 || (t->nchildren < CHILDREN_MAX && loop.tasks < CALLS_MAX));
}

static Status
take_replies(Task *t)
{
	for (Task *child; (child = first_child(t)) != NULL && child->finished; close_child(t, child)) {
		if (child->result.code != CALL_OK) {
			CallResult failure = child->result;

			failure.refused = false;
			task_finish(t, failure);
			return ST_BAD_REQUEST;
		}
		KV_TRY(task_add_replies(t, call_output(&child->call)));
	}
	return ST_OK;
}

Status
each_step(Call *call)
{
	Task *t = task_of(call);
	ListNode *after = &loop.queue[TASK_READY];
	Slice request;

	KV_TRY(take_replies(t));
	while (takes_more(t) && call_peek(call, &request)) {
		KV_TRY(add_child(t, request, &after));
		call_take(call);
	}
	if (t->nchildren == 0)
		return call_requests_ended(call) ? ST_OK : call_wait(call, WAIT_FOREVER, 0);
	return first_child(t)->finished ? call_pause(call) : call_wait(call, WAIT_FOREVER, 0);
}
