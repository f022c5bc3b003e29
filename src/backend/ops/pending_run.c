/*
 * pending_run.c - a run of writes that its backend does not wait for (backend/pending_run.h).
 */
#include "backend/pending_run.h"

#include "ipc/delegate.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "txn_turn.h"

#define MS_NS UINT64_C(1000000)
/* Until a delegated answer has left, the connection gets no other. So none is delegated while syncs take so long. */
#define DELEGATE_SYNC_MS 10
#define ANSWER_BYTES 256

static const WriteRequest *
request_of(const PendingRun *p, size_t i)
{
	return (const WriteRequest *) (const void *) p->run.requests.data + i;
}

Status
pending_add_record(Client *c, Slice body, uint32_t count, uint64_t tag)
{
	KV_TRY(buf_append_slice(&c->run.body, body));
	KV_TRY(op_write_end(c, &(WriteOptions){ .ack = ACK_QUORUM }, tag));
	c->run.ops = count;
	return ST_OK;
}

void
pending_take(Client *c, uint32_t generation, PendingRun *p)
{
	WriteRun spare = p->run;

	range_check_free(&p->check);
	*p = (PendingRun){ .run = c->run };
	p->run.body.len = p->run.whole;
	p->run.generation = generation;
	c->run = spare;
	write_run_reset(&c->run);
}

void
pending_free(PendingRun *p)
{
	write_run_free(&p->run);
	range_check_free(&p->check);
}

/* As write_heed_turns(), without a sleep. The run waits as long as one turn may last. */
static bool
yields_to_turn(PendingRun *p)
{
	Reader reader = reader_of(p->run.body.data, p->run.whole);
	uint64_t now_ns = clock_mono_ns();
	Op op;

	if (p->yields_until_ns == 0)
		p->yields_until_ns = now_ns + TURN_MS * MS_NS;
	while (now_ns < p->yields_until_ns && reader_left(&reader) > 0 && op_decode(&reader, &op) == ST_OK)
		if (op.kind != OP_CHECK && turn_is_against(op.key, op.kind == OP_DELETE_RANGE ? op.value : op.key))
			return true;
	return false;
}

static Status
prepare(PendingRun *p)
{
	if (turns_insisted() && yields_to_turn(p))
		return status_fail(ST_BUSY, "another client has its turn to write these keys");
	p->prepared = true;
	if (p->run.conditional)
		write_warm_up(&p->run);
	return range_check_is_empty(&p->check) ? ST_OK : range_check_applied(&p->check, p->run.generation);
}

Status
pending_insert(PendingRun *p)
{
	const PendingWrite w = { .generation = p->run.generation,
							 .body = slice_buf(&p->run.body),
							 .count = p->run.ops,
							 .deletes_only = p->run.sum.deletes_only,
							 .urgent = p->urgent,
							 .check = range_check_is_empty(&p->check) ? NULL : &p->check };
	Status st;

	if (!replstate_may_lead() || wal_generation() != w.generation)
		return replstate_not_leader();
	if (!p->prepared)
		KV_TRY(prepare(p));
	wal_fence = (WalFence){ JUDGED ? judged_word : NULL, p->run.looked };
	st = kvstore_insert_now(&w, &p->record);
	wal_fence.word = NULL;
	return st;
}

void
pending_outcome(const PendingRun *p, size_t i, Status st, WriteOutcome *out)
{
	const WriteRequest *w = request_of(p, i);

	*out = (WriteOutcome){ .status = st };
	if (st == ST_OK)
		write_outcome(&p->run, w, p->record.start + w->first, out);
	if (audit_keys_on())
		write_audit(&p->run, w, out->status);
}

bool
pending_may_delegate(Client *c, const PendingRun *p)
{
	return !p->run.conditional && kvstore_sync_ms() < DELEGATE_SYNC_MS &&
		   write_may_delegate(c, c->out.len + ANSWER_BYTES);
}

Status
pending_delegate(Client *c, const Pending *record, bool all_of_it)
{
	const AheadMark mark = { record->end, record->term, record->generation };

	if (all_of_it && c->out.len > 0 && conn_sealed_most(&c->conn, c->out.len) <= DELEGATE_REPLY_MAX)
		return write_delegate(c, record->end, record->generation);
	if (ahead_wait(&mark, 0) == ST_OK)
		return ST_OK;
	buf_clear(&c->out);
	return status_fail(ST_CLOSED, "the outcome of a write is unknown, and its answer was made already");
}

static Status
add_keys(PendingRun *p, const WriteRequest *w)
{
	Reader reader = reader_of(p->run.body.data + w->body_at, p->run.body.len - w->body_at);
	Op op;

	for (uint32_t n = 0; n < w->count; n++) {
		KV_TRY(op_decode(&reader, &op));
		KV_TRY(range_check_add(&p->check, op.key, op.kind == OP_DELETE_RANGE ? op.value : op.key, true));
	}
	return ST_OK;
}

bool
pending_insist(PendingRun *p, size_t i)
{
	const CheckedRange *ranges;
	size_t n;

	if (add_keys(p, request_of(p, i)) != ST_OK)
		return false;
	ranges = range_check_ranges(&p->check, &n);
	return n > 0 && turn_take_ranges(ranges, n, TURN_MS * MS_NS, clock_mono_ns() + MS_NS) != 0;
}

void
pending_relent(void)
{
	turn_release_ranges();
}
