/*
 * resp_multi_queue.c - lets other files look at the requests that a MULTI has queued (resp_multi.h). Runs in a backend.
 *
 * Client tracking, CLIENT PAUSE and a gateway have to know what an EXEC will run, before it runs.
 */
#include "resp_commands.h"
#include "resp_multi_state.h"

#include "common/kv_assert.h"

/* The search begins at the end, so that a long transaction of such commands takes linear time. */
bool
resp_queue_has_access(const RespClient *k, Access access)
{
	size_t n = ARRAY_COUNT(k->multi->queue);
	const Queued *q = k->multi->queue.items;

	KV_DEBUG_ASSERT(resp_queueing(k));
	while (n > 0 && q[n - 1].command->access != access)
		n--;
	return n > 0;
}

void
resp_queue_visit(RespClient *k, QueuedVisit visit)
{
	Slice *args = k->multi->args.items;
	int database = k->database;
	size_t n = ARRAY_COUNT(k->multi->queue);
	const Queued *q = k->multi->queue.items;

	for (size_t i = 0; i < n; args += q[i++].n) {
		RespRequest r = { q[i].command, q[i].n, args };

		database = multi_selected_by(&r, database);
		visit(k, &r, database);
	}
}

void
resp_visit_running(RespClient *k, const RespRequest *r, QueuedVisit visit)
{
	if (!resp_queueing(k))
		visit(k, r, k->database);
	else if ((r->command->flags & RESP_EXECUTES) != 0)
		resp_queue_visit(k, visit);
}
