/*
 * chain_submit.c - inserts the records of a chain one after the other, while other writers wait.
 *
 * An atomic write that is too large for one log record is split into a *chain* of records, which must be adjacent
 * (storage/chain.h). So its writer *holds* the log: it makes the other writers wait.
 *
 * A backend of the leader runs this. Correctness does not depend on the hold: each record goes exactly where the last
 * one ended or not at all, and a chain that another record interrupts has no effect. So the WAL writer process can
 * safely end the hold of a writer that has died or hangs (rule V4).
 */
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "ipc/scaled_bound.h"
#include "ipc/stop_point.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* Small records keep each step of apply short, and let heartbeats travel between them. */
#define RECORD_OPS scaled_bound(8192)
#define RECORD_WEIGHT ((size_t) 1 << 20)
/* The most log that a chain inserts ahead of apply. The ring always has room for that, and for a further record. */
#define AHEAD_BYTES (UINT64_C(2) * WAL_FLUSH_PIECE)
/* How long the log stays free between two chains that compete for it. Waiting writers check at least twice as often. */
#define GAP_MS 200
#define LOOK_US 1000
#define GENERATION_SHIFT 48

typedef struct Writer {
	const Submission *s;
	const ChainCut *cut;
	size_t records;
	ChainSpan span;
	uint64_t log_time;
	Lsn at; /* The end of the last inserted record, or 0 before the first. */
	Buf body;
	/* The bytes of values with new TTLs since the writer last waited for their apply. */
	size_t touched;
} Writer;

Status
chain_plan_add(ChainPlan *plan, size_t bytes, size_t touched)
{
	ChainCut *last = plan->cuts.buf.len > 0 ? ARRAY_END(plan->cuts) - 1 : NULL;
	ChainCut next = { (last != NULL ? last->end : 0) + bytes, 1, bytes + touched };

	if (last == NULL || last->ops >= RECORD_OPS || last->weight + next.weight > RECORD_WEIGHT)
		return buf_append(&plan->cuts.buf, &next, sizeof next);
	*last = (ChainCut){ next.end, last->ops + 1, last->weight + next.weight };
	return ST_OK;
}

/* ---- what reads need not wait for */

static uint64_t
with_generation(Lsn position, uint32_t generation)
{
	return (uint64_t) generation << GENERATION_SHIFT | position >> 3;
}

/*
 * Raises a shared position of this generation. A writer that was stopped here for long must not lower what a later one
 * has stored.
 */
static void
raise_position(_Atomic uint64_t *word, Lsn position, uint32_t generation)
{
	uint64_t old = atomic_load(word), next = with_generation(position, generation);

	while ((old < next || old >> GENERATION_SHIFT != generation) && wal_generation() == generation &&
		   !atomic_compare_exchange_weak(word, &old, next))
		;
}

/* A writer raises `unseen_from` first. So a reader that mixes the bounds of two chains gets an empty range. */
Lsn
chain_visible_end(Lsn commit)
{
	uint64_t until = atomic_load(&kvs->chain.unseen_until), from = atomic_load(&kvs->chain.unseen_from);
	uint64_t at = with_generation(commit, wal_generation());

	if (commit > WAL_LSN_MAX || from >> GENERATION_SHIFT != until >> GENERATION_SHIFT || at <= from ||
		at > until)
		return commit;
	return commit - ((at - from) << 3);
}

/* ---- waiting */

static Status
interrupted(void)
{
	return status_fail(ST_BUSY, "a large write was interrupted: nothing was changed, try again");
}

static Status
check_gate(const Submission *s)
{
	if (wal_generation() != s->generation)
		return status_fail(ST_NOT_LEADER, "the log is closed to new writes, or is in another term");
	if (wal_out_of_space() || kvs->chain.lacks_space)
		return status_fail(ST_NO_SPACE,
						   "no disk space for a large write: nothing was changed, free some and try again");
	return ST_OK;
}

/* Helps to sync and to apply the log until `reached` returns at least this position. */
static Status
await_position(const Submission *s, Lsn (*reached)(void), Lsn position)
{
	for (uint64_t began_ms = clock_mono_ms();;) {
		KV_TRY(check_gate(s));
		if (wal_holder() != my_slot_no)
			return interrupted();
		kvs->chain.alive_ms = clock_mono_ms();
		if (reached() >= position)
			return ST_OK;
		if (clock_mono_ms() > began_ms + (uint64_t) s->timeout_ms)
			return status_fail(
				ST_TIMEOUT,
				"a large write has waited %d ms for the disk or for a majority: nothing was changed",
				s->timeout_ms);
		if (!commit_make_room())
			procslot_sleep(procslot_prepare_sleep(), LOOK_US);
	}
}

/*
 * Returns true if a chain may take the log now. Without a gap between chains, a series of them would keep all other
 * writers out until its end.
 */
static bool
is_free_for_chain(void)
{
	if (wal_holder() >= 0 || kvs->chain.stage == CHAIN_ENDED || kvs->chain.stage == CHAIN_FLUSHING) {
		kvs->chain.next_ms = clock_mono_ms() + GAP_MS;
		return false;
	}
	return clock_mono_ms() >= kvs->chain.next_ms;
}

static Status
hold_log(const Submission *s)
{
	for (uint64_t began_ms = clock_mono_ms(); clock_mono_ms() <= began_ms + (uint64_t) s->timeout_ms;) {
		KV_TRY(check_gate(s));
		KV_TRY(s->chain->prepare(s->chain->arg));
		if (is_free_for_chain()) {
			stop_point("chain_start");
			kvs->chain.alive_ms = clock_mono_ms();
			if (wal_hold(s->generation, -1))
				return ST_OK;
		}
		procslot_sleep(procslot_prepare_sleep(), LOOK_US);
	}
	return status_fail(ST_TIMEOUT, "the write has waited %d ms for other large writes: nothing was changed",
					   s->timeout_ms);
}

/* ---- inserting */

static void
announce_record(void)
{
	procslot_wake(PROC_WALWRITER);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
}

/*
 * Logs an empty CHAIN, which says that other writers may continue, and makes an unfinished chain void. If the log
 * refuses it, chain_supervise() tries again.
 */
static void
insert_resumption(uint32_t generation)
{
	uint8_t room[CHAIN_OP_SIZE]; /* A lack of memory must not keep a chain open. */
	Buf body = { .data = room, .cap = sizeof room };
	Status st = chain_encode_op(&body, (ChainSpan){ 0 });
	Slice op = slice_buf(&body);
	Lsn start, end;

	if (st == ST_OK)
		st = wal_insert(generation, WAL_WRITE, 1, logclock_now(), &op, 1, &start, &end);
	if (st == ST_OK)
		announce_record();
	else
		elog(LOG_LEVEL_DEBUG, "cannot log the end of a large write: %s", status_detail());
}

/*
 * Returns the operations of the chain's i-th record. An outcome record has the last log record to itself, so there is
 * always room for it.
 */
static Slice
operations_of(const Writer *w, size_t i, uint32_t *count)
{
	size_t from = i > 0 ? w->cut[i - 1].end : 0;

	*count = from == w->s->body.len ? 1 : w->cut[i].ops;
	return from == w->s->body.len ? w->s->outcome_record
								  : slice_of(w->s->body.data + from, w->cut[i].end - from);
}

static uint64_t
size_in_log(const Writer *w)
{
	uint64_t size = 0;
	uint32_t count;

	for (size_t i = 0; i < w->records; i++)
		size += wal_record_size(CHAIN_OP_SIZE + operations_of(w, i, &count).len);
	return size;
}

/*
 * Returns the bytes of the values that get new TTLs, which take space in tables but not in the log. Records within the
 * first `done` bytes of the chain do not count.
 */
static uint64_t
touched_after(const Writer *w, uint64_t done)
{
	uint64_t touched = 0, at = 0;
	uint32_t count;

	for (size_t i = 0; i < w->records - (w->s->outcome_record.len > 0); i++) {
		size_t bytes = operations_of(w, i, &count).len;

		at += wal_record_size(CHAIN_OP_SIZE + bytes);
		touched += at > done ? w->cut[i].weight - bytes : 0;
	}
	return touched;
}

/*
 * Returns NO_SPACE unless the whole chain fits on all nodes. Deletions may use all of each node's disk_reserve, and
 * other writes half of it.
 */
static Status
admit(const Writer *w)
{
	bool only_deletes = w->s->class != SUBMIT_NORMAL;
	uint64_t touched = touched_after(w, 0);
	Lsn end = wal_reserved() + size_in_log(w);

	KV_TRY(chain_check_own_space(end, touched, !only_deletes));
	return chain_check_followers_space(end, touched, only_deletes);
}

/* Returns where the newest memtable ends that waits to be written out, or 0 if none waits. */
static Lsn
frozen_end(void)
{
	const Superversion *sv;
	Lsn end;

	epoch_enter();
	sv = atomic_load(&kvs->current);
	end = sv->nfrozen > 0 ? sv->frozen_end[0] : 0;
	epoch_leave();
	return end;
}

static uint64_t
touched_unwritten(const Writer *w, Lsn written)
{
	return touched_after(w, max_u64(written, w->span.start) - w->span.start);
}

/*
 * Returns NO_SPACE if the rest of the chain no longer fits on this disk. A table that is being written counts twice, so
 * a refusal first waits until it is complete.
 */
static Status
check_rest(const Writer *w)
{
	for (;;) {
		Lsn written = chain_written_out(), frozen = frozen_end();
		Status st = chain_check_own_space(w->span.end, touched_unwritten(w, written), false);

		if (st != ST_NO_SPACE || (frozen <= written && chain_written_out() == written))
			return st;
		KV_TRY(await_position(w->s, chain_written_out, frozen));
	}
}

static Status
counted(Status st)
{
	if (st == ST_NO_SPACE)
		atomic_fetch_add(&kvs->refused, 1);
	return st;
}

/* Inserts the chain's i-th record at `at`. Returns CONDITION_FAILED if the log does not end there. */
static Status
insert_record(Writer *w, size_t i, Lsn at)
{
	WalPrepared record;
	uint32_t count;
	Lsn start;

	buf_clear(&w->body);
	KV_TRY(chain_encode_op(&w->body, w->span));
	KV_TRY(buf_append_slice(&w->body, operations_of(w, i, &count)));
	op_header_join_group(w->body.data + CHAIN_OP_SIZE);
	KV_TRY(wal_prepare(slice_buf(&w->body), count + 1, w->s->fence, &record));
	KV_TRY(wal_insert_at(w->s->generation, at, &record, w->log_time, &start, &w->at));
	if (w->at != w->span.end) {
		raise_position(&kvs->chain.unseen_from, w->span.start, w->s->generation);
		raise_position(&kvs->chain.unseen_until, w->at, w->s->generation);
	}
	announce_record();
	return ST_OK;
}

/*
 * Inserts the first record exactly where the search for conflicts has ended (rule V5). It may take several tries,
 * because a writer that checked just before the log was held may still insert one record.
 */
static Status
insert_first(Writer *w)
{
	Status st;

	do {
		KV_TRY(await_position(w->s, kvstore_taken, wal_reserved()));
		if (kvs->chain.stage == CHAIN_OPEN) /* The writer of that chain has failed. */
			insert_resumption(w->s->generation);
		w->span.start = wal_reserved();
		w->span.end = w->span.start + size_in_log(w);
		KV_TRY(await_position(w->s, kvstore_applied, w->span.start));
		KV_TRY(admit(w)); /* The writer may have waited for other chains. */
		KV_TRY(w->s->chain->check(w->s->chain->arg, &w->log_time));
		st = insert_record(w, 0, w->span.start);
	} while (st == ST_CONDITION_FAILED);
	return st;
}

/*
 * Returns how far apply has to be before record i is inserted. Reads wait for all that is left after the last record. A
 * new TTL takes little log, but apply copies its whole value, so those bytes are bounded, too.
 */
static Lsn
pace_before(Writer *w, size_t i)
{
	uint32_t count;

	w->touched += w->cut[i - 1].weight - operations_of(w, i - 1, &count).len;
	if (w->touched < AHEAD_BYTES)
		return w->at - min_u64(w->at, AHEAD_BYTES);
	w->touched = 0;
	return w->at;
}

static Status
insert_all(Writer *w)
{
	KV_TRY(insert_first(w));
	for (size_t i = 1; i < w->records; i++) {
		Status st;

		stop_point(i + 1 < w->records ? "chain" : "chain_end");
		KV_TRY(await_position(w->s, kvstore_taken, pace_before(w, i)));
		KV_TRY(check_rest(w));
		if (i + 1 == w->records) {
			KV_TRY(chain_reserve_space(w->span, touched_unwritten(w, chain_written_out())));
			stop_point("chain_fits");
		}
		st = insert_record(w, i, w->at);
		KV_TRY(st == ST_CONDITION_FAILED ? interrupted() : st);
	}
	KV_ASSERT(w->at == w->span.end);
	return ST_OK;
}

Status
chain_submit(const Submission *s, RecordId *out)
{
	size_t cuts = ARRAY_COUNT(s->chain->cuts);
	Writer w = { s, s->chain->cuts.items, .records = cuts + (s->outcome_record.len > 0) };
	char why[STATUS_DETAIL_MAX];
	uint64_t term = wal_term();
	Status st;

	KV_ASSERT(cuts > 0 && w.cut[cuts - 1].end == s->body.len && !s->no_sleep);
	KV_TRY(counted(admit(&w)));
	KV_TRY(s->chain->prepare(s->chain->arg)); /* This may wait, which does not count for the timeout below. */
	KV_TRY(hold_log(s));
	st = counted(insert_all(&w));
	memcpy(why, status_detail(), strlen(status_detail()) + 1);
	if (w.at != 0 && wal_holder() == my_slot_no)
		insert_resumption(s->generation);
	wal_release_hold();
	buf_free(&w.body);
	if (st != ST_OK)
		return status_fail(st, "%s", why);
	*out = (RecordId){ w.span.start, w.span.end, term, s->generation };
	return ST_OK;
}

void
chain_supervise(int dead_slot)
{
	uint32_t generation = wal_generation();
	int holder = wal_holder();

	if (holder < 0 && (kvs->chain.stage != CHAIN_OPEN || kvstore_taken() != wal_reserved()))
		return;
	if (holder >= 0 && holder != dead_slot &&
		clock_mono_ms() < kvs->chain.alive_ms + (uint64_t) config.stuck_timeout)
		return;
	if (!wal_generation_open(generation) || !wal_hold(generation, holder))
		return;
	if (holder >= 0)
		elog(LOG_LEVEL_WARNING, "a process has %s during a large write: other writes continue",
			 holder == dead_slot ? "ended" : "stopped for longer than stuck_timeout");
	insert_resumption(generation);
	wal_release_hold();
}
