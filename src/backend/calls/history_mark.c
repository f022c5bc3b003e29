/*
 * history_mark.c - records in the log that this cluster has clients of etcd's API.
 *
 * kvd normally discards old versions after some time. etcd's clients expect to resume a watch from its last revision,
 * however long it was quiet. So the leader stores a replicated flag, the *mark*, with the first request (*call*) of
 * that API that it serves. From then on, versions expire by age only if history_retention is set explicitly (rule H7).
 *
 * A refused call must not switch this on, so the mark is stored only once the call has passed its checks. Storing it
 * raises the revision, which the reply reports. So the mark enters the log before the call's own write, and a call that
 * only reads runs again after it.
 */
#include "calls_internal.h"
#include "common/process_local.h"
#include "ipc/stop_point.h"
#include "port/clock.h"
#include "storage/history.h"

/*
 * The longest time that calls wait for the history mark to be applied. Without a majority, local reads then continue.
 */
#define MARK_NS (1000 * MS_NS)

static CLIENT_STATE struct {
	uint32_t generation;
	Lsn end;
	uint64_t until_ns;
} mark;

/*
 * On a leader, inserts the record that marks this cluster as serving etcd's API, unless that was done. Sets *awaited if
 * the record is in this leader's log, and the call should wait until it is applied.
 */
static Status
store_mark(bool *awaited)
{
	uint32_t generation = wal_generation();

	*awaited = false;
	op_end_read(loop.client);
	if (!history_begun() || calls_shard_refusal() != NULL || permissions_login_valid() != ST_OK)
		return ST_OK;
	KV_TRY(history_record_etcd_call());
	if (history_knows_etcd() || !wal_generation_open(generation))
		return ST_OK;
	if (mark.end == 0 || mark.generation != generation) {
		if (wal_out_of_space() || history_insert_etcd(generation, &mark.end) != ST_OK)
			/* The failure is harmless, because the next call tries again. */
			return ST_OK;
		mark.generation = generation;
		mark.until_ns = loop.now_ns + MARK_NS;
	}
	*awaited = loop.now_ns < mark.until_ns;
	return ST_OK;
}

static Status
await_mark(Task *t)
{
	loop.held_for = lower_position(loop.held_for, mark.end);
	return task_hold(t, TASK_HELD);
}

/*
 * A follower serves a stream without its leader. So it asks for the leader's position, which makes the leader store the
 * history mark.
 */
Status
call_mark_history(Call *call)
{
	bool awaited;

	if (history_knows_etcd())
		return ST_OK;
	KV_TRY(store_mark(&awaited));
	if (awaited)
		return await_mark(task_of(call));
	if (!history_knows_etcd() && !wal_generation_open(wal_generation()))
		KV_TRY(call_read(call, CALL_READ_CONFIRMED));
	op_end_read(call->client);
	return ST_OK;
}

Status
task_mark_history(Task *t, Status stepped)
{
	bool awaited;

	if (!t->unary || t->finished || (t->call.method->any_shards && !loop.for_follower))
		return stepped;
	if (t->state == TASK_WRITING || t->has_written) {
		if (t->state == TASK_WRITING || stepped == ST_OK)
			/* A failure is ignored: the write cannot be taken back, and the next call tries again. */
			(void) !store_mark(&awaited);
		return stepped;
	}
	if (t->state != TASK_RUNNING || stepped != ST_OK)
		return stepped;
	stop_point("history-mark");
	KV_TRY(store_mark(&awaited));
	/* The mark of this process has been applied meanwhile, but perhaps only after the step has read. */
	awaited |= history_knows_etcd() && mark.end != 0 && mark.generation == wal_generation();
	if (!awaited)
		return ST_OK;
	task_reset(t);
	return await_mark(t);
}
