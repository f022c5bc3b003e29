/*
 * dispatch.c - runs the pipelined requests of a client of the binary protocol, each by its command's handler.
 *
 * A client of the binary protocol may send many requests at once, a *batch*. Consecutive writes or reads form a *run*.
 * The writes of a run share a log record and so one sync, and the reads share a snapshot.
 *
 * Answers have to be in the order of the requests, and a client has to see its own writes (rule A7). So a run of writes
 * is committed and answered before the next other command runs. A snapshot is released before a commit or a send,
 * because those may wait, and it keeps memtables and files from being freed.
 */
#include "backend/activity.h"
#include "backend/monitor.h"
#include "backend/ops.h"
#include "backend/users.h"
#include "backend/work.h"
#include "cmd_cluster_data.h"
#include "common/kv_assert.h"
#include "kv_client.h"
#include "storage/kvstore.h"
#include "storage/shard.h"

typedef enum CommandClass { CLASS_WRITE, CLASS_READ, CLASS_OTHER } CommandClass;

/* The class and the handler of each command. Writes have no handler, because write_add() takes them all. */
static const struct {
	CommandClass class;
	CommandFn handle;
} commands[PROTO_COMMANDS] = {
	[PROTO_HELLO] = { CLASS_OTHER, cmd_hello },
	[PROTO_PING] = { CLASS_OTHER, cmd_ping },
	[PROTO_PUT] = { CLASS_WRITE, NULL },
	[PROTO_GET] = { CLASS_READ, cmd_get },
	[PROTO_MGET] = { CLASS_READ, cmd_mget },
	[PROTO_DELETE] = { CLASS_WRITE, NULL },
	[PROTO_DELETE_RANGE] = { CLASS_OTHER, cmd_delete_range },
	[PROTO_SCAN] = { CLASS_OTHER, cmd_scan },
	[PROTO_COUNT] = { CLASS_OTHER, cmd_count },
	[PROTO_WATCH] = { CLASS_OTHER, cmd_watch },
	[PROTO_BATCH] = { CLASS_WRITE, NULL },
	[PROTO_INCR] = { CLASS_WRITE, NULL },
	[PROTO_STATS] = { CLASS_OTHER, cmd_stats },
	[PROTO_CONFIG] = { CLASS_OTHER, cmd_config },
	[PROTO_CHECKPOINT] = { CLASS_OTHER, cmd_checkpoint },
	[PROTO_SESSION] = { CLASS_OTHER, cmd_session },
	[PROTO_LEASE] = { CLASS_OTHER, cmd_lease },
	[PROTO_LOCK] = { CLASS_OTHER, cmd_lock },
	[PROTO_CLUSTER] = { CLASS_OTHER, cmd_cluster },
	[PROTO_LOG_READ] = { CLASS_OTHER, cmd_log_read },
	[PROTO_SNAPSHOT_OPEN] = { CLASS_OTHER, cmd_snapshot_open },
	[PROTO_SNAPSHOT_READ] = { CLASS_OTHER, cmd_snapshot_read },
	[PROTO_HISTORY] = { CLASS_OTHER, cmd_history },
	[PROTO_COMPACT] = { CLASS_OTHER, cmd_compact },
	[PROTO_ESTIMATE] = { CLASS_OTHER, cmd_estimate },
	[PROTO_SHARDS] = { CLASS_OTHER, cmd_shards },
	[PROTO_AUTH] = { CLASS_OTHER, cmd_auth },
	[PROTO_SHARD_STEP] = { CLASS_OTHER, cmd_shard_step },
	[PROTO_SHARD_READ] = { CLASS_OTHER, cmd_shard_read },
	[PROTO_SHARD_MAP] = { CLASS_OTHER, cmd_shard_map },
	[PROTO_USER] = { CLASS_OTHER, cmd_user },
	[PROTO_HOLD] = { CLASS_OTHER, cmd_hold },
	[PROTO_ETCD] = { CLASS_OTHER, cmd_etcd },
	[PROTO_CALL] = { CLASS_OTHER, cmd_call },
	[PROTO_ELEMENTS] = { CLASS_OTHER, cmd_elements },
};

/* Answers a read, and runs it once more if it met a key that has expired by the clock but not yet by log time. */
static Status
answer_read(Client *c, const Request *r, CommandFn handle)
{
	size_t out_start = c->out.len;
	Status st;

	KV_TRY(handle(c, r));
	if (!op_read_again(c, out_start, &st))
		return ST_OK;
	return st == ST_OK ? handle(c, r) : answer_error(c, r, st, 0);
}

/* The router uses this for a request that runs alone, such as one that was to be forwarded before this node led. */
Status
dispatch_here(Client *c, const Request *r)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	KV_DEBUG_ASSERT(!op_writes_wait(c));
	if (commands[r->header.type].class == CLASS_WRITE) {
		KV_TRY(write_add(c, r));
		return op_write_commit(c, false);
	}
	KV_TRY(answer_read(c, r, commands[r->header.type].handle));
	op_end_read(c);
	return ST_OK;
}

static inline Status
forwarded_answers(Client *c)
{
	return route_finish(&kv_client(c)->router);
}

/*
 * Hands the request to the router, for the leader or another shard. With ROUTE_HERE it runs on this node by itself, and
 * is forwarded if its key turns out to have moved.
 */
static Status
forward_request(Client *c, const Request *r, RouteDestination destination)
{
	Router *router = &kv_client(c)->router;
	RouteRequest q = routing_request(r);
	Status may;

	KV_TRY(op_write_commit(c, false));
	op_end_read(c);
	may = relay_serves();
	if (may == ST_OK && destination != ROUTE_HERE)
		return route_add(router, destination, &q);
	KV_TRY(route_finish(router));
	return may == ST_OK ? route_run(router, &q) : answer_error(c, r, users_refuse(), 0);
}

static Status
dispatch_frame(Client *c, const Request *r)
{
	KvClient *k = kv_client(c);
	int command = r->header.type;
	bool known = command > 0 && command < PROTO_COMMANDS;
	RouteDestination destination;

	/* A CALL with a request id is counted by cmd_call(), which knows which of its tries counts. */
	if (!call_has_id(r))
		count_command(known ? command : 0);
	activity_requests(known ? proto_command_name(command) : "unknown", 1);
	if (!k->hello_done && command != PROTO_HELLO) {
		c->closing = true;
		(void) status_fail(ST_BAD_REQUEST, "the first request must be HELLO");
		return answer_error(c, r, ST_BAD_REQUEST, 0);
	}
	if (monitor_wants())
		request_show(r);
	if (!route_all_here() && !routing_stays(k, r, &destination))
		return forward_request(c, r, destination);
	if (route_gathers(&k->router) && (command != PROTO_GET || !route_lets_reads_pass(&k->router)))
		KV_TRY(forwarded_answers(c));
	if (known && commands[command].class == CLASS_WRITE) {
		op_end_read(c);
		return write_add(c, r);
	}
	KV_TRY(op_write_commit(c, false));
	if (!known || commands[command].handle == NULL) {
		(void) status_fail(ST_UNKNOWN_COMMAND, "no command has the number %d", command);
		return answer_error(c, r, ST_UNKNOWN_COMMAND, 0);
	}
	if (r->header.flags != 0 || r->header.status != 0) {
		(void) status_fail(ST_BAD_REQUEST, "flags and status of a request must be 0");
		return answer_error(c, r, ST_BAD_REQUEST, 0);
	}
	if (commands[command].class == CLASS_OTHER) {
		Status st = permissions_command(access_of_kv(command, r->header.length > 0 ? r->payload[0] : -1),
										proto_command_name(command));

		if (st != ST_OK)
			return answer_error(c, r, st, 0);
	}
	if (command == PROTO_GET) {
		bool taken;

		KV_TRY(get_run(c, r, &taken));
		if (taken)
			return ST_OK;
	}
	if (commands[command].class == CLASS_READ)
		return answer_read(c, r, commands[command].handle);
	op_end_read(c);
	return answer_read(c, r, commands[command].handle);
}

/*
 * Answers a request that cannot be served, after those before it. close_after is set if its length cannot be trusted.
 */
static Status
refuse_frame(Client *c, const Request *r, Status code, bool close_after)
{
	char detail[STATUS_DETAIL_MAX];

	memcpy(detail, status_detail(), strlen(status_detail()) + 1);
	/* The commit may fail with a detail of its own, which is why this one was saved. */
	KV_TRY(op_write_commit(c, false));
	KV_TRY(forwarded_answers(c));
	(void) status_fail(code, "%s", detail);
	op_end_read(c);
	c->closing = close_after;
	return answer_error(c, r, code, 0);
}

/* Sends the answers so far, although requests are left. The read ends first, since a slow client must pin nothing. */
static Status
flush_answers(Client *c)
{
	KV_TRY(op_write_commit(c, false));
	op_end_read(c);
	KV_TRY(forwarded_answers(c));
	return client_send(c);
}

/* Keeps the timing for the slow log after request `r` has run, while more input follows. */
static inline void
time_request(Client *c, const Request *r, SlowBatch *batch)
{
	if (slow_is_due())
		request_end_lap(batch, r, kv_client(c)->together);
	if (!op_writes_wait(c) && !route_gathers(&kv_client(c)->router))
		batch->waiting = 0;
	else if (batch->waiting > 0 || request_describe(r, &batch->first))
		batch->waiting++;
}

Status
kv_handle(Client *c)
{
	Request r;
	Status why, st = ST_OK;
	uint64_t since_ns = 0;
	bool first = true, untimed = false;
	SlowBatch batch;

	batch.waiting = 0;
	for (; st == ST_OK && !c->closing && c->in_at < c->in.len; first = false) {
		bool usual = next_frame_at_once(kv_client(c), &r);
		FrameState frame = usual ? FRAME_WHOLE : next_frame(kv_client(c), &r, &why);

		if (frame == FRAME_NONE)
			break;
		if (usual && first && r.header.type == PROTO_GET && c->in_at == c->in.len &&
			get_at_once(c, &r, &st)) {
			if (slow_is_due_at_end())
				request_end_lap_alone(&r);
			return st;
		}
		kv_client(c)->together = 1;
		st = frame == FRAME_WHOLE ? dispatch_frame(c, &r) : refuse_frame(c, &r, why, frame == FRAME_BROKEN);
		/* The time of the batch's last request includes its commit, so it is taken later. */
		untimed = frame == FRAME_WHOLE && c->in_at == c->in.len;
		if (frame == FRAME_WHOLE && !untimed)
			time_request(c, &r, &batch);
		if (st == ST_OK &&
			(c->out.len >= OUT_FLUSH_BYTES || (r.header.type != PROTO_GET && r.header.type != PROTO_PUT &&
											   c->in_at < c->in.len && work_answers_are_due(&since_ns))))
			st = flush_answers(c);
	}
	if (st == ST_OK)
		st = forwarded_answers(c);
	if (st == ST_OK)
		st = op_write_commit(c, true);
	op_end_read(c);
	if (slow_is_due_at_end())
		request_end_lap(&batch, untimed ? &r : NULL, kv_client(c)->together);
	return st;
}
