/*
 * cmd_shard.c - SHARD_STEP and SHARD_READ, the commands of the binary protocol by which keys move between shards.
 *
 * Each shard is a Raft group of its own, with a replicated *table* of the key ranges that it owns. So a move is a
 * series of *steps*, each of which one of the two shards has to log. SHARD_STEP asks a leader to log such a step, or to
 * *found* its shard by logging the first table. SHARD_READ fetches a page of the moving data from any node.
 *
 * The sender may lose an answer and ask again. So a late or repeated step does nothing, and the answer reports the
 * range's present state whether or not the step has changed it.
 */
#include "backend/shards.h"
#include "cmd_cluster_data.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "kv_client.h"
#include "replication/mapper.h"
#include "storage/level.h"
#include "storage/shard.h"
#include "storage/shard_copy.h"

/* The fixed part of the request: the action, three zero bytes, and a u32 deadline. The table or the step follows. */
#define HEAD 8

static Status
found_shard(uint32_t generation, Slice table, int timeout_ms)
{
	static Ownership o;

	KV_TRY(ownership_decode(&o, table));
	return kvstore_shard_found(generation, &o, timeout_ms);
}

/* Logs a step COPY. `rest` has the length and the bytes of the progress, and then a page as SHARD_READ returns it. */
static Status
log_copy_step(uint32_t generation, MoveStep *s, Slice rest, int timeout_ms, uint64_t *position)
{
	Reader r = reader_of(rest.data, rest.len);
	Slice progress = read_bytes(&r, read_u32(&r));
	CopyProgress then = { 0 };
	CopyPage page;
	Status st;

	if (!reader_ok(&r) || s->kind != STEP_COPY)
		return status_fail(ST_BAD_REQUEST, "a page comes with a step COPY and the progress");
	KV_TRY(copy_page_decode(&page, read_bytes(&r, reader_left(&r))));
	st = copy_progress_decode(&then, progress);
	if (st == ST_OK)
		st = kvstore_shard_copy(generation, s, &then, &page, timeout_ms, NULL, position);
	copy_free(&then);
	return st;
}

/*
 * Returns BUSY if a move may not begin yet. Its target has to be in this shard's map, because requests are sent there
 * once it has the range. The map is in the log before the step, so any node that has applied the step knows the target.
 */
static Status
check_target(const MoveStep *s)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	size_t ranges;

	if (s->kind != STEP_OUT)
		return ST_OK;
	if (o != NULL && range_is_salvaged(o, &o->range[ownership_at(o, &s->start)]))
		return status_fail(ST_BUSY, "this shard is still getting the range back after a loss");
	shards_look();
	(void) shard_map_ranges(shards_map(), &ranges);
	if (ranges == 0 || shard_map_shard(shards_map(), s->other) != NULL)
		return ST_OK;
	mapper_hurry();
	return status_fail(ST_BUSY, "this shard has not heard of shard %u yet, try again", (unsigned) s->other);
}

/* Decodes the request into *s, and logs the step. If the request founds the shard instead, *s stays empty. */
static Status
log_step(const Client *c, const Request *r, uint32_t generation, MoveStep *s, uint64_t *position)
{
	const uint8_t *p = r->payload;
	size_t used;
	int timeout_ms;
	Slice what;

	KV_TRY(check_proved(c));
	KV_TRY(shards_serves());
	if (r->header.length < HEAD || p[1] != 0 || p[2] != 0 || p[3] != 0 || p[0] > PROTO_SHARD_COPY)
		return status_fail(ST_BAD_REQUEST, "SHARD_STEP begins with an action and a deadline");
	if (!replstate_may_lead())
		return replstate_not_leader();
	KV_TRY(shards_take_writes(0));
	timeout_ms = deadline_of(get_u32(p + 4));
	what = slice_of(p + HEAD, r->header.length - HEAD);
	KV_TRY(kvstore_wait_gate(generation, timeout_ms));
	if (p[0] == PROTO_SHARD_FOUND)
		return found_shard(generation, what, timeout_ms);
	KV_TRY(move_step_decode(s, what, &used));
	if (p[0] == PROTO_SHARD_COPY)
		return log_copy_step(generation, s, slice_of(what.data + used, what.len - used), timeout_ms,
							 position);
	if (used != what.len || s->kind == STEP_COPY)
		return status_fail(ST_BAD_REQUEST, "this step cannot be sent alone");
	KV_TRY(check_target(s));
	return kvstore_shard_step(generation, s, timeout_ms, position);
}

/* The size of the answer to SHARD_STEP. It ends with the clock offset. */
#define STEP_ANSWER (PROTO_SHARD_STEP_ANSWER + sizeof(int64_t))

/* Writes the state of the range at the step's start into the answer, as of one snapshot after the step. */
static Status
put_range_state(const MoveStep *s, uint8_t answer[STEP_ANSWER])
{
	const OwnedRange *range;
	const Ownership *o;
	bool has_left;
	Snapshot now;
	Status st;

	kvstore_begin_read(&now, 0);
	st = shard_table_at(&now, &o);
	kvstore_end_read();
	KV_TRY(st);
	if (o == NULL)
		return status_fail(ST_CONDITION_FAILED, "this server is not one of several shards");
	range = &o->range[ownership_find(o, slice_of(NULL, 0), slice_of(s->start.bytes, s->start.len))];
	/* The target's OWN has to repeat exactly where the range has left (rule F6). A salvage needs the present time. */
	has_left = range->gone_version != 0 && !(s->kind == STEP_KEEP && s->attempt == ATTEMPT_OVER);
	put_u64(answer + 8, has_left ? range->gone_version : ownership_version(o, now.at));
	put_u64(answer + 16, has_left ? range->gone_time : now.log_time);
	answer[24] = (uint8_t) range->state;
	answer[25] = (uint8_t) (range->rising | range->dropped << 1);
	put_u16(answer + 26, range->other);
	put_u32(answer + 28, (uint32_t) procslot_count_duty(DUTY_SERVING));
	put_u64(answer + 32, range->move);
	put_u64(answer + 40, range->attempt);
	put_u64(answer + 48, range->freeze);
	put_u64(answer + 56, range->keep);
	put_u64(answer + PROTO_SHARD_STEP_ANSWER, (uint64_t) logclock_offset());
	return ST_OK;
}

Status
cmd_shard_step(Client *c, const Request *r)
{
	uint8_t answer[STEP_ANSWER] = { 0 };
	uint32_t generation = wal_generation();
	uint64_t position = 0, fence = 0;
	MoveStep s = { 0 };
	Status st = log_step(c, r, generation, &s, &position);

	/* The request is damaged, not the stored data. */
	if (st == ST_CORRUPT)
		st = status_fail(ST_BAD_REQUEST, "%s", status_detail());
	if (st == ST_OK)
		st = put_range_state(&s, answer);
	/* The fence must be set after put_range_state(). */
	if (st == ST_OK && s.kind == STEP_FREEZE)
		st = kvstore_shard_fence(generation, deadline_of(get_u32(r->payload + 4)), &fence);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	put_u64(answer, position);
	put_u64(answer + 64, fence);
	return answer_bytes(c, r, answer, sizeof answer);
}

static Status
read_page(Client *c, const Request *r)
{
	CopyAsk ask;

	KV_TRY(check_proved(c));
	KV_TRY(shards_serves());
	if (copy_ask_decode(&ask, slice_of(r->payload, r->header.length)) != ST_OK)
		return status_fail(ST_BAD_REQUEST, "%s", status_detail());
	if (!ask.lazy_zsets)
		return status_fail(ST_BAD_VERSION,
						   "a range cannot move to a shard below feature level %d: upgrade that shard",
						   LEVEL_OLDEST);
	ask.wait_ms = (uint32_t) deadline_of(ask.wait_ms);
	return shard_read_page(&ask, &c->out);
}

Status
cmd_shard_read(Client *c, const Request *r)
{
	size_t at;

	c->peer.copies = true;
	KV_TRY(answer_begin(c, &at));
	return answer_done(c, r, at, read_page(c, r));
}
