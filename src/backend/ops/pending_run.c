/*
 * pending_run.c - inserts writes into the log without waiting for their commit (backend/pending_run.h).
 *
 * In etcd's API, one connection has many concurrent requests. The process that serves it would delay them all if it
 * waited for the commit of one. So a *run*, the write requests that share a log record, moves from the Client into a
 * PendingRun, and the Client is free for the next run. The caller asks for the outcomes later. An answer that is known
 * beforehand may be *delegated* to the WAL writer, which sends it after the sync.
 */
#include "backend/pending_run.h"

#include "common/kv_assert.h"
#include "ipc/delegate.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "contention_lock.h"
#include "storage/kvstore.h"

/*
 * No answer is left to the WAL writer while syncs take this long, because the connection gets no other one meanwhile.
 */
#define DELEGATE_SYNC_MS 10
#define ANSWER_BYTES 256

static const WriteRequest *
request_of(const PendingRun *p, size_t i)
{
	return p->run.requests.items + i;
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

Status
pending_insert(PendingRun *p)
{
	ClientWrite w = write_of_run(&p->run, p->run.generation);

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	w.record.no_sleep = true;
	w.record.waited_ms = p->waited_ms;
	w.record.class = p->urgent ? SUBMIT_URGENT : w.record.class;
	w.record.ranges = range_check_is_empty(&p->check) ? NULL : &p->check;
	w.yields_until_ns = &p->yields_until_ns;
	if (!p->warm && (p->run.conditional || p->run.inherits) && kvstore_applied() >= wal_gate_from()) {
		KV_TRY(write_warm_up(&p->run, &w.record, NULL));
		p->warm = true;
	}
	if (w.record.ranges != NULL && wal_generation() == p->run.generation)
		KV_TRY(range_check_applied(&p->check, p->run.generation));
	return write_submit(&w, &p->record);
}

void
pending_outcome(const PendingRun *p, size_t i, Status st, WriteOutcome *out)
{
	const WriteRequest *w = request_of(p, i);

	KV_DEBUG_ASSERT(kvstore_is_reading());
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
pending_delegate(Client *c, const RecordId *record, bool all_of_it)
{
	if (all_of_it && c->out.len > 0 && conn_sealed_most(&c->conn, c->out.len) <= DELEGATE_REPLY_MAX)
		return write_delegate(c, record);
	if (write_await(c, record, ACK_QUORUM, 0) == ST_OK)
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
pending_block_other_writes(PendingRun *p, size_t i)
{
	const CheckedRange *ranges;
	size_t n;

	if (add_keys(p, request_of(p, i)) != ST_OK)
		return false;
	ranges = range_check_ranges(&p->check, &n);
	return n > 0 &&
		   range_lock_acquire(ranges, n, NULL, CONTENTION_LOCK_MS * MS_NS, clock_mono_ns() + MS_NS) != 0;
}

void
pending_relent(void)
{
	range_lock_release();
}
