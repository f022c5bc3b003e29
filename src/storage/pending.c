/*
 * pending.c - records whose writer does not sleep for them (storage/pending.h). Run by backends.
 */
#include "storage/pending.h"

#include "common/process_local.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* kvstore_help() waits so long: for a sync that is under way, and for its own. */
#define HELP_NS UINT64_C(2000000)

static PROCESS_LOCAL uint64_t paused_until_ns;

static bool
is_slowed(const PendingWrite *w)
{
	return !w->urgent && (!w->deletes_only || !kvstore_no_space());
}

/* The pause comes after the record that has caused it. */
static void
charge_for(const PendingWrite *w)
{
	uint64_t pause_ns = throttle_write_later(w->body.len + WAL_HEADER_SIZE);

	paused_until_ns = pause_ns != 0 ? clock_mono_ns() + pause_ns : 0;
	if (pause_ns != 0)
		throttle_count(pause_ns / 1000);
}

Status
kvstore_insert_now(const PendingWrite *w, Pending *out)
{
	Status st;

	KV_TRY(commit_check_space(w->deletes_only || w->urgent));
	if (paused_until_ns != 0 && is_slowed(w) && clock_mono_ns() < paused_until_ns)
		return status_fail(ST_BUSY, "writes are slowed, because compaction or flushing is behind");
	*out = (Pending){ .term = wal_term(), .generation = w->generation };
	if (w->check != NULL)
		st = range_check_insert(w->check, w->generation, w->body, w->count, &out->start, &out->end);
	else
		st = wal_insert(w->generation, WAL_WRITE, w->count, logclock_now(), &w->body, 1, &out->start,
						&out->end);
	if (st == ST_BUSY)
		procslot_wake(PROC_WALWRITER); /* it makes the room (rule L11) */
	KV_TRY(st);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
	if (is_slowed(w))
		charge_for(w);
	return ST_OK;
}

void
kvstore_leave(const Pending *p)
{
	Lsn before = atomic_load(&kvs->left_end);

	/* A position beyond the log's end is of a tail that was cut off. */
	while ((before < p->end || before > wal_reserved()) &&
		   !atomic_compare_exchange_weak(&kvs->left_end, &before, p->end))
		;
	procslot_wake(PROC_WALWRITER);
}

uint32_t
kvstore_sync_ms(void)
{
	return atomic_load_explicit(&kvs->sync_ms, memory_order_relaxed);
}

void
kvstore_help(const Pending *p)
{
	if (kvstore_sync_ms() == 0)
		commit_help(p->generation, p->term, p->end, clock_mono_ns() + HELP_NS);
	if (kvstore_applied() < p->end)
		kvstore_leave(p);
	else
		commit_poke_walwriter();
}

/* Rule G3: once the gate has closed, the record counts only while it is in the log under its term. */
bool
kvstore_settled(const Pending *p, Status *outcome)
{
	bool applied = kvstore_applied() >= p->end; /* before the generation */

	*outcome = ST_OK;
	if (wal_generation() == p->generation || (wal_inserted() >= p->end && wal_term_at(p->start) == p->term))
		return applied;
	*outcome = status_fail(ST_OUTCOME_UNKNOWN, "leadership changed while the write was under way");
	return true;
}
