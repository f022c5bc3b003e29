/*
 * resp_barrier.c - withholds the answer to a write until its invalidations are known (resp_barrier.h). Runs in a
 * backend.
 *
 * A client that caches values (CLIENT TRACKING) would read its old value after its own write, if the answer came
 * before the invalidation. The *barrier* is the wait for those invalidations.
 *
 * The write has taken effect by then, so a failure here is no error of the request. If the invalidations are not
 * known within a second, the client's whole cache is invalidated, as always where a change may be missed (rule S3).
 */
#include "resp_barrier.h"

#include "backend/shards.h"
#include "resp_commands.h"
#include "resp_feed.h"
#include "resp_multi.h"
#include "resp_source.h"
#include "resp_tracking.h"
#include "storage/size_limit.h"

#define PATIENCE_MS 1000
/* The most requests that share one barrier. This many short answers and the first invalidation fit into one packet. */
#define REQUESTS_MAX 256
/*
 * The most bytes of answers that wait for their invalidations. More are sent without them, so that a pipeline cannot
 * fill the memory.
 */
#define WITHHELD_BYTES_MAX ((size_t) 32 << 20)
/* The most bytes that UnawaitedWrites.names takes. After more writes, the next read waits whatever its keys are. */
#define UNAWAITED_BYTES_MAX 4096

static bool
writes_keys(const RespCommand *c)
{
	return (c->flags & (RESP_WRITE | RESP_ATOMIC)) != 0 && (c->flags & RESP_PUBSUB) == 0;
}

/* Sets whether the client's answers are withheld. With CLIENT REPLY OFF there is no answer to withhold. */
static void
withhold_answers(RespClient *k, bool wanted)
{
	k->client.withholds = wanted && k->reply == REPLY_ON ? WITHHELD_BYTES_MAX : 0;
}

/* ---- which writes need it */

static void
make_due(RespClient *k, bool own_shard, bool other_shards)
{
	Barrier *b = &k->tracking->barrier;

	if (b->step == BARRIER_NONE)
		*b = (Barrier){ .step = BARRIER_DUE, .shard_table = shard_number() };
	b->write_end = k->client.in_at;
	b->own_shard |= own_shard && !change_source()->is_polled;
	b->other_shards |= other_shards || change_source()->is_polled;
	b->at_follower |= route_to_leader(&k->router, false);
	withhold_answers(k, true);
}

/*
 * A QueuedVisit that makes a barrier due if the request may change a tracked key. A script, or a command without keys
 * such as FLUSHDB, may change any key.
 */
static void
require_barrier_for(RespClient *k, const RespRequest *r, int database)
{
	bool has_shards = shard_number() != 0;
	RespKeys keys;

	if (!writes_keys(r->command))
		return;
	keys = resp_keys(r);
	if (keys.span == 0 || resp_runs_script(r->command)) {
		make_due(k, true, has_shards);
		return;
	}
	for (size_t i = 0; i < keys.span; i += keys.step) {
		bool is_here;

		if (!resp_tracking_has_name(k, keys.first[i]))
			continue;
		is_here = !has_shards || op_check_keys(&keys.first[i], 1, 1, database) == ST_OK;
		/* While ranges move, the write may follow its key to another shard. */
		if (has_shards && shards_move())
			make_due(k, true, true);
		else
			make_due(k, is_here, !is_here);
	}
}

/* A QueuedVisit that adds the request's keys to the client's UnawaitedWrites, if it writes them. */
static void
remember_write(RespClient *k, const RespRequest *r, int database)
{
	UnawaitedWrites *w = &k->tracking->unawaited;
	RespKeys keys = resp_keys(r);

	(void) database;
	if (!writes_keys(r->command))
		return;
	w->has_unnamed |= keys.span == 0;
	for (size_t i = 0; i < keys.span && !w->has_unnamed; i += keys.step)
		w->has_unnamed = key_table_bytes(&w->names) + keys.first[i].len > UNAWAITED_BYTES_MAX ||
						 key_table_entry(&w->names, keys.first[i]) == NULL;
}

void
resp_barrier_record_request(RespClient *k, const RespRequest *r)
{
	const TrackingOptions *o = &k->tracking->o;

	if (change_source()->is_polled && !o->bcast && !o->noloop)
		resp_visit_running(k, r, remember_write);
	if (resp_tracking_tells_own_writes(k))
		resp_visit_running(k, r, require_barrier_for);
}

void
resp_barrier_record_read(RespClient *k, const RespRequest *r, int database)
{
	const UnawaitedWrites *w = &k->tracking->unawaited;
	RespKeys keys = resp_keys(r);

	(void) database;
	for (size_t i = 0; i < keys.span; i += keys.step) {
		if (!w->has_unnamed && key_table_find(&w->names, keys.first[i]) == NULL)
			continue;
		make_due(k, false, true);
		k->tracking->barrier.write_end = k->request_at;
		return;
	}
}

/* ---- passing it */

static Status
find_position(RespClient *k, Barrier *b)
{
	uint64_t newest = 0;
	OwnWrites unused;
	Status st;

	if (!b->own_shard)
		return ST_OK;
	if (!b->at_follower && !route_is_asking(&k->router) && !route_to_leader(&k->router, false))
		/* Only early answers matter here, because all other writes are applied before they are answered. */
		b->position = size_limits_early_end();
	else if ((st = resp_ask_own_writes_within(k, PATIENCE_MS, &unused, &newest)) == ST_OK)
		b->position = shard_position(newest) + 1;
	else if (st == ST_PARKED)
		return ST_PARKED;
	else
		resp_tracking_lose(k);
	return ST_OK;
}

/* Appends the invalidations up to `position`, in such a way that they survive if a later request is parsed again. */
static Status
read_log(RespClient *k, Lsn position)
{
	Status st = resp_feed_put_invalidations(k, position);

	k->answered = k->client.out.len;
	route_checkpoint(&k->router, k->request_at, k->answered);
	return st;
}

Status
resp_barrier_pass(RespClient *k)
{
	Barrier *b = &k->tracking->barrier;

	if (b->step == BARRIER_NONE)
		return ST_OK;
	withhold_answers(k, true);
	if (b->step == BARRIER_DUE) {
		KV_TRY(resp_commit(k));
		op_end_read(&k->client);
		if (b->shard_table != shard_number())
			b->own_shard = b->other_shards = true;
		b->step = BARRIER_ASKS_LEADER;
	}
	if (b->step == BARRIER_ASKS_LEADER) {
		KV_TRY(find_position(k, b));
		b->step = BARRIER_AWAITS_SHARDS;
	}
	if (b->step == BARRIER_AWAITS_SHARDS) {
		/* After a failure the client has a gap, which read_log() turns into an invalidation. */
		if (b->other_shards && remote_await_within(&k->tracking->remote, PATIENCE_MS * MS_NS) == ST_PARKED)
			return ST_PARKED;
		b->step = BARRIER_READS_LOG;
	}
	KV_TRY(read_log(k, b->position));
	*b = (Barrier){ 0 };
	key_table_free(&k->tracking->unawaited.names);
	k->tracking->unawaited.has_unnamed = false;
	withhold_answers(k, false);
	return ST_OK;
}

static bool
may_share_barrier(const RespCommand *c)
{
	return (c->flags & (RESP_WRITE | RESP_ATOMIC)) != 0 && (c->flags & RESP_BLOCKS) == 0 &&
		   !resp_runs_script(c);
}

Status
resp_barrier_before(RespClient *k, const RespRequest *r)
{
	const Barrier *b = &k->tracking->barrier;

	/* The write itself may run again. With CLIENT REPLY OFF, the invalidations would be dropped with the answer. */
	if (b->step == BARRIER_NONE || k->request_at < b->write_end || k->reply != REPLY_ON ||
		(may_share_barrier(r->command) && b->requests < REQUESTS_MAX))
		return ST_OK;
	return resp_barrier_pass(k);
}

Status
resp_barrier_resume(RespClient *k)
{
	return k->tracking->barrier.step > BARRIER_DUE ? resp_barrier_pass(k) : ST_OK;
}

/* While a command blocks, earlier answers and the invalidations for other clients' writes still have to be sent. */
void
resp_barrier_leave(RespClient *k, bool is_parked)
{
	withhold_answers(k, k->tracking->barrier.step != BARRIER_NONE && is_parked && k->block == NULL);
}
