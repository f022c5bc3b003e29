/*
 * op_delete_range.c - deletes a range key by key, one bounded *step* for each request, and counts the deleted keys.
 *
 * A step scans some keys, and logs a deletion of each in one record. So replicas need not read the range when they
 * apply it, and keys that are added meanwhile stay. A range may have more keys than fit into a record, so the answer
 * tells how many were deleted, and where the client has to continue.
 *
 * A retry after a lost answer would find those keys gone, and give another answer. So a request may be *stamped* with a
 * session and a serial number. Its answer is then stored with the deletions, in a *slot* of the session
 * (storage/session.h), and a retry is answered from there.
 */
#include "backend/audit_keys.h"
#include "backend/deletion.h"
#include "ops_internal.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "common/proto.h"
#include "storage/limit_uncached.h"
#include "storage/range.h"
#include "storage/session.h"

/* The most bytes for a step's deletions. The record also needs room for the session's OP_STAMP with the answer. */
#define STEP_BODY_MAX                                                                                        \
	(KV_RECORD_MAX - WAL_HEADER_SIZE - 8 - OP_HEADER_SIZE - SLOT_KEY_SIZE - 8 - SLOT_ANSWER_MAX)
/* The head of an answer in a session's slot: u64 deleted, u8 more, 7 zero bytes. The start of the next step follows. */
#define ANSWER_HEAD 16

typedef struct Step {
	const KeyRange *range;
	const WriteOptions *options;
	uint32_t limit;
	/* How many keys the step deletes. */
	uint32_t count;
	/*
	 * OK, or the refusal if keys of the range belong to another shard and the request has a session of this shard. The
	 * step is then logged as refused, and not done.
	 */
	Status refused;
	Buf ops, answer;
	uint32_t generation;
	/* The access epoch that permissions_refresh() returned before the range was checked. */
	uint64_t checked_epoch;
} Step;

/* Checks that this shard may delete the key now. Returns BUSY while its range is moving, although it can be read. */
static Status
check_deletion(const Op *op)
{
	WriteRun run = { 0 };
	WriteRequest w = { 0 };

	if (shard_number() == 0)
		return ST_OK;
	KV_TRY(shard_check_op(&run, &w, op));
	return run.singly ? status_fail(ST_BUSY, "keys of this range are moving to another shard, try again")
					  : shard_check_request(&w);
}

/*
 * A ScanVisit that encodes a deletion of each key, up to the limits. The first key left over is appended to the answer.
 */
static Status
add_delete(Client *c, void *arg, const Entry *e, bool *stop)
{
	Step *step = arg;
	Op op = { .kind = OP_DELETE, .key = e->key };

	(void) c;
	*stop = step->count == step->limit || step->ops.len + op_encoded_size(&op) > STEP_BODY_MAX;
	if (*stop)
		return buf_append_slice(&step->answer, op_key_given(e->key));
	if (step->count > 0 || step->options->has_session)
		op.flags = OP_GROUPED;
	KV_TRY(check_deletion(&op));
	step->count++;
	return op_encode(&step->ops, &op);
}

/* Scans the keys of one step, and makes its operations and its answer, except for the version. */
static Status
make_step(Client *c, Step *step)
{
	uint8_t head[ANSWER_HEAD] = { 0 };
	KeyRange range = *step->range;
	ScanEnd end;
	Status st;

	range.skips_audit = true;
	KV_TRY(buf_append(&step->answer, head, sizeof head));
	kvstore_begin_read(&c->snapshot, 0);
	c->snapshot.hides_hashes = c->snapshot.joins_chunks = true;
	st = op_scan(c, &range, false, true, add_delete, step, &end);
	kvstore_end_read();
	KV_TRY(st);
	/* The next step begins at the last key that the scan looked at. That key is gone already, or is deleted now. */
	if (end == SCAN_PAUSED)
		KV_TRY(buf_append_slice(&step->answer, op_key_at_sort_key(slice_buf(&c->key))));
	put_u64(step->answer.data, step->count);
	step->answer.data[8] = step->answer.len > ANSWER_HEAD;
	return ST_OK;
}

/* Fills *out from an encoded answer. The step is done by now, so a lack of memory is reported as OUTCOME_UNKNOWN. */
static Status
decode_answer(Client *c, uint64_t version, Slice answer, DeletedRange *out)
{
	if (buf_set(&c->key, slice_of(answer.data + ANSWER_HEAD, answer.len - ANSWER_HEAD)) != ST_OK)
		return status_prefix(ST_OUTCOME_UNKNOWN, "the step is done, but its answer is lost");
	*out = (DeletedRange){ .version = shard_version(version),
						   .deleted = get_u64(answer.data),
						   .more = answer.data[8] != 0,
						   .next = slice_buf(&c->key) };
	return ST_OK;
}

static Status
commit_step(Client *c, const Step *step, const Buf *body, uint64_t *version)
{
	const WriteOptions *o = step->options;
	ClientWrite w = {
		.record = { slice_buf(body), step->count + o->has_session, step->generation, .class = SUBMIT_DELETES,
					.ack = o->has_session ? ACK_QUORUM : write_ack(o->ack), .timeout_ms = o->timeout_ms },
		.checked_epoch = step->checked_epoch,
		.plain = true,
		.holds = o->has_session
	};
	RecordId record;

	KV_TRY(write_submit(&w, &record));
	*version = record.start;
	return write_await(c, &record, w.record.ack, kvstore_deadline(o->timeout_ms));
}

static Status
write_step(Client *c, Step *step, DeletedRange *out)
{
	const WriteOptions *o = step->options;
	uint64_t version = 0;

	if (step->count > 0)
		KV_TRY(commit_step(c, step, &step->ops, &version));
	return decode_answer(c, write_ack(o->ack) == ACK_QUORUM ? version : 0, slice_buf(&step->answer), out);
}

/* Fills *out from the answer in the session's slot, which comes from this step or from an earlier try of it. */
static Status
tell_from_slot(Client *c, const Step *step, uint64_t version, DeletedRange *out)
{
	const WriteOptions *o = step->options;
	Snapshot snapshot;
	SlotValue slot;
	uint64_t done;
	Status st;

	kvstore_begin_own_read(&snapshot);
	st = kvstore_stamp_outcome(o->session, o->serial, version, &slot, &done);
	if (st == ST_OK && slot.status == ST_WRONG_SHARD)
		st = step->refused != ST_OK ? shard_refusal(step->refused) : shard_was_wrong();
	else if (st == ST_OK && slot.answer.len < ANSWER_HEAD)
		st = status_fail(ST_BAD_REQUEST, "serial %llu was used for another command",
						 (unsigned long long) o->serial);
	else if (st != ST_OK && st != ST_SESSION_EXPIRED)
		st = status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
	if (st == ST_OK)
		st = decode_answer(c, get_u64(slot.answer.data) > 0 ? done + 1 : 0, slot.answer, out);
	kvstore_end_read();
	return st;
}

/* Writes a step of a session. It is logged even if it deletes nothing, since it may repeat a try that did. */
static Status
write_session_step(Client *c, Step *step, DeletedRange *out)
{
	const WriteOptions *o = step->options;
	Buf body = { 0 };
	uint64_t version = 0;
	Status st = session_encode_stamp(&body, o->session, o->serial, slice_buf(&step->answer));

	if (st == ST_OK)
		st = buf_append_slice(&body, slice_buf(&step->ops));
	if (st == ST_OK) {
		op_header_refuse(body.data, step->refused != ST_OK);
		st = commit_step(c, step, &body, &version);
		if (st == ST_OK)
			st = tell_from_slot(c, step, version, out);
		kvstore_release();
	}
	buf_free(&body);
	return st;
}

/*
 * Has history keep the rest of the range, for all further steps, unless the range lies in a cache. Where keys are
 * hashed, the range lies in all slots.
 */
static Status
prepare_deletion(Client *c, const Step *step)
{
	Reader reader = reader_of(step->ops.data, step->ops.len);
	Slice last;
	Op first;

	KV_TRY(op_decode(&reader, &first));
	last = range_space_end(first.key.data[0]);
	if (!step->range->unbounded &&
		limit_range_is_cached(first.key.data[0], step->range->start, step->range->end))
		return ST_OK;
	if (!step->range->unbounded && !shard_is_hashed())
		KV_TRY(op_key_copy_in(step->range->end, first.key.data[0], &c->key, &last));
	return deletion_prepare(first.key, last);
}

/* Reports a step in the server's log. If its record is before the position `since`, the request was a repetition. */
static void
log_step(const Step *step, Status st, const DeletedRange *out, Lsn since)
{
	BulkDeletion d = { .start = step->range->start, .end = step->range->end, .ops = slice_buf(&step->ops) };
	uint64_t version = st == ST_OK ? out->version : 0;

	d.database = step->range->space != 0 ? step->range->space - KEYSPACE_USER : 0;
	d.repeated =
		st == ST_OK && step->options->has_session && (version == 0 || shard_position(version) < since);
	deletion_log(&d, st, version);
}

/*
 * Links a step to the earlier ones of its deletion, so that they can be undone together. A step continues a deletion if
 * the client's last step has left keys over, and their ranges have the same end.
 */
static void
link_step(struct UnfinishedDeletion *d, const KeyRange *range, const DeletedRange *done)
{
	uint64_t range_hash = hash64(range->end.data, range->end.len, range->space);

	if (d->range_hash != range_hash)
		*d = (struct UnfinishedDeletion){ .range_hash = range_hash };
	deletion_record_step(&d->first_step, done->version);
	if (!done->more)
		d->first_step = 0;
}

static Status
delete_step(Client *c, const KeyRange *range, uint32_t limit, const WriteOptions *o, DeletedRange *out)
{
	Step step = { .range = range, .options = o, .limit = limit, .generation = wal_generation() };
	Lsn since = kvstore_applied();
	Status st;

	if (limit == 0 || limit > PROTO_DELETE_STEP)
		step.limit = PROTO_DELETE_STEP;
	if (c->pooled)
		return client_require_backend(c);
	KV_TRY(write_admit(step.generation, o->timeout_ms));
	/* The step deletes the keys that it reads, so the read has to be linearizable (rule R5). */
	KV_TRY(replstate_read_barrier(o->timeout_ms));
	/* The step has to see the SETs that were answered before their sync (rule Z4). */
	if (size_limits_had_no_sync())
		KV_TRY(size_limits_await_early(size_limits_early_end(), o->timeout_ms));
	/* The step also has to see what its client has written with a weak ack (rule A7). */
	if (own_version_in_log(c) != 0)
		KV_TRY(kvstore_wait_applied(c->own.version, o->timeout_ms));
	step.checked_epoch = permissions_refresh();
	KV_TRY(permissions_range(range, PERM_WRITE));
	KV_TRY(permissions_flush());
	if (shard_number() != 0) {
		/* The last try may have met a range that is frozen for a move. */
		shard_unfreeze(step.generation);
		step.checked_epoch = permissions_refresh();
		KV_TRY(permissions_range(range, PERM_WRITE));
	}
	st = make_step(c, &step);
	if ((st == ST_WRONG_SHARD || st == ST_CROSS_SHARD) && o->has_session &&
		kvstore_session_is_own(o->session)) {
		/* The refusal is logged in the session, because an earlier try may have done the step (storage/session.h). */
		step.refused = st;
		step.count = 0;
		buf_clear(&step.ops);
		step.answer.len = ANSWER_HEAD;
		st = ST_OK;
	}
	if (st == ST_OK && step.count > 0)
		st = prepare_deletion(c, &step);
	if (st == ST_OK)
		st = o->has_session ? write_session_step(c, &step, out) : write_step(c, &step, out);
	if (step.count > 0)
		log_step(&step, st, out, since);
	if (st == ST_OK)
		link_step(&c->deletion, range, out);
	if (st == ST_WRONG_SHARD && access_epoch() != step.checked_epoch)
		st = status_fail(ST_BUSY, "this shard's ranges or the write permissions are changing, try again");
	buf_free(&step.ops);
	buf_free(&step.answer);
	return st;
}

Status
op_delete_range(Client *c, const KeyRange *range, uint32_t limit, const WriteOptions *o, DeletedRange *out)
{
	WriteOptions checked = *o;
	Status st;

	KV_ASSERT(!op_writes_wait(c) && !kvstore_is_reading());
	st = o->has_session ? op_session_check(&checked.session, o->timeout_ms) : ST_OK;
	if (st == ST_OK)
		st = delete_step(c, range, limit, &checked, out);
	if (audit_keys_on())
		audit_range("delete range", range, st);
	return st;
}
