/*
 * fetch.c - the order: what the consensus worker asks of the fetcher process, and what comes back (rule C3).
 *
 * Shared memory. Under the lock WAL_APPEND: order, its number, `active`, `posted` being set. The fetcher
 * appends and posts a piece under one hold of it, after it has looked at the number: so when fetch_stop()
 * or fetch_order() return, what is in the log is what fetch_piece() has told or will tell.
 *	writers	order, no		consensus worker
 *			active			consensus worker; the fetcher takes it away when it is done
 *			piece, posted	fetcher; the consensus worker takes `posted` away
 */
#include "replication/fetch.h"

#include <string.h>

#include "common/elog.h"
#include "fetch_internal.h"
#include "fetch_shared.h"
#include "ipc/childsig.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "replication/joiners.h"
#include "replication/snapshot.h"
#include "storage/kvstore.h"

#define IDLE_US 1000000
#define RETRY_US 500000 /* after a failure: the other node may be starting */
#define COMPLAIN_NS UINT64_C(10000000000)
#define SWEEP_NS UINT64_C(10000000000) /* what dead readers of our snapshots left may wait this long */

FetchShared *fetch_sh;

size_t
fetch_shmem_size(void)
{
	return sizeof(FetchShared);
}

void
fetch_shmem_init(void *mem)
{
	fetch_sh = mem;
	memset(mem, 0, sizeof(FetchShared));
}

/* ---- consensus worker */
/* The consensus worker holds it already while it gives raft an event. */
static bool
take_append_lock(void)
{
	if (lwlock_mine(LWLOCK_WAL_APPEND, 0))
		return false;
	lwlock_acquire(LWLOCK_WAL_APPEND, 0);
	return true;
}

static void
give_append_lock(bool taken)
{
	if (taken)
		lwlock_release(LWLOCK_WAL_APPEND, 0);
}

void
fetch_order(const FetchOrder *o)
{
	bool mine = take_append_lock();

	fetch_sh->order = *o;
	fetch_sh->no++;
	atomic_store(&fetch_sh->active, 1);
	give_append_lock(mine);
	procslot_wake(PROC_FETCHER);
}

void
fetch_stop(void)
{
	bool mine;

	if (!fetch_active())
		return;
	mine = take_append_lock();
	fetch_sh->no++;
	atomic_store(&fetch_sh->active, 0);
	give_append_lock(mine);
	procslot_wake(PROC_FETCHER);
}

bool
fetch_active(void)
{
	return atomic_load(&fetch_sh->active) != 0;
}

bool
fetch_piece(FetchPiece *out)
{
	if (atomic_load(&fetch_sh->posted) == 0)
		return false;
	*out = fetch_sh->piece;
	return true;
}

void
fetch_taken(void)
{
	atomic_store(&fetch_sh->posted, 0);
	procslot_wake(PROC_FETCHER);
}

FetchProgress
fetch_progress(void)
{
	FetchProgress p = { .flushed = atomic_load(&fetch_sh->flushed),
						.of_log = atomic_load(&fetch_sh->of_log) != 0 };

	p.wants_tables = fetch_sh->wants_tables;
	p.total = atomic_load(&fetch_sh->total);
	p.done = atomic_load(&fetch_sh->done);
	p.done = p.done < p.total ? p.done : p.total;
	return p;
}

void
fetch_caught_up(void)
{
	atomic_store(&fetch_sh->caught_up, 1);
	procslot_wake(PROC_FETCHER);
}

/* ---- fetcher */
static bool
take_job(FetchJob *job)
{
	bool active;

	if (!fetch_active())
		return false;
	lwlock_acquire(LWLOCK_WAL_APPEND, 0);
	active = fetch_active();
	job->no = fetch_sh->no;
	job->order = fetch_sh->order;
	lwlock_release(LWLOCK_WAL_APPEND, 0);
	return active;
}

bool
fetch_stands(const FetchJob *job)
{
	FetchJob now;

	return !child_stop && take_job(&now) && now.no == job->no;
}

Status
fetch_not_ordered(void)
{
	return status_fail(ST_BUSY, "the consensus worker asked for something else");
}

void
fetch_end(const FetchJob *job)
{
	lwlock_acquire(LWLOCK_WAL_APPEND, 0);
	if (fetch_sh->no == job->no)
		atomic_store(&fetch_sh->active, 0);
	lwlock_release(LWLOCK_WAL_APPEND, 0);
	procslot_wake(PROC_CONSENSUS);
}

void
fetch_nap(const FetchJob *job, uint64_t us)
{
	uint32_t token;

	if (us == 0)
		return;
	token = procslot_prepare_sleep();
	if (fetch_stands(job))
		procslot_sleep(token, us);
	else
		procslot_cancel_sleep();
}

/* Is this a failure of the other node or the way to it, or of this node's space, that may pass? */
static bool
may_pass(Status st)
{
	return st != ST_IO_ERROR && st != ST_INTERNAL;
}

static Status
after_failure(const FetchJob *job, Status st)
{
	static uint64_t complained_ns;
	uint64_t now = clock_mono_ns();

	if (!fetch_stands(job))
		return ST_OK;
	if (!may_pass(st))
		return st;
	if (complained_ns == 0 || now - complained_ns >= COMPLAIN_NS) {
		elog(LOG_LEVEL_WARNING, "cannot fetch %s from %s, trying again: %s",
			 job->order.snapshot ? "tables" : "log", job->order.address, status_detail());
		complained_ns = now;
	}
	return ST_OK;
}

static Status
do_log(FetchJob *job, FetchClient *c, bool *done)
{
	Status st = fetch_log(job, c, done);

	if (job->tries_log && (st == ST_NOT_FOUND || st == ST_CONDITION_FAILED)) {
		job->order.snapshot = true;
		fetch_client_close(c);
		return ST_OK;
	}
	if (job->tries_log && st == ST_OK && !*done)
		elog(LOG_LEVEL_LOG, "%s still has the log that this node needs: fetching only that",
			 job->order.address);
	job->tries_log = job->tries_log && st != ST_OK;
	atomic_store(&fetch_sh->of_log, st != ST_NOT_FOUND);
	if (st == ST_NOT_FOUND && job->recalled) {
		*done = true; /* the leader will order its own tables */
		return ST_OK;
	}
	if (st == ST_NOT_FOUND) {
		/* Retired since the leader looked: go on with tables. */
		elog(LOG_LEVEL_LOG, "%s no longer has the log that this node needs: fetching its tables",
			 job->order.address);
		job->order.snapshot = true;
		fetch_client_close(c);
		return ST_OK;
	}
	*done = *done || st == ST_CONDITION_FAILED;
	return st;
}

static void
take_other_address(FetchOrder *o)
{
	FetchOrder was = *o;

	if (o->direct_address[0] == '\0')
		return;
	memcpy(o->address, was.direct_address, sizeof o->address);
	memcpy(o->direct_address, was.address, sizeof o->direct_address);
}

/* *nap_us: until the next turn. */
static Status
work(FetchJob *job, FetchClient *c, uint64_t *nap_us)
{
	bool done = false;
	Status st = ST_OK;

	if (!fetch_client_is_open(c))
		st = fetch_client_open(c, job->order.address, kvstore_control());
	if (st == ST_OK) {
		st = job->order.snapshot ? fetch_snapshot(job, c) : do_log(job, c, &done);
		done = done || (job->order.snapshot && st == ST_CONDITION_FAILED);
	}
	done = done || job->order.stalled; /* the consensus worker asks again while the stall lasts */
	*nap_us = st == ST_OK ? 0 : RETRY_US;
	if (st != ST_OK) {
		if (fetch_stands(job) && fetch_source_is_lost(job, st, wal_inserted() + atomic_load(&fetch_sh->done)))
			done = true;
		st = after_failure(job, st);
		fetch_client_close(c); /* answers may be on their way */
		take_other_address(&job->order);
	}
	if (done) {
		fetch_source_forget();
		fetch_client_close(c);
		fetch_end(job);
	}
	return st;
}

static void
sweep(void)
{
	static uint64_t swept_ns;
	uint64_t now = clock_mono_ns();

	if (atomic_exchange(&fetch_sh->caught_up, 0) != 0) {
		fetch_source_forget();
		/* A copy that was given up would keep its space, and so would the files that it has linked. */
		if (!fetch_active() && fetch_remove_incoming() != ST_OK)
			elog(LOG_LEVEL_WARNING, "cannot remove an unfinished copy of tables: %s", status_detail());
	}
	if (atomic_exchange(&fetch_sh->sweep_wanted, 0) == 0 && swept_ns != 0 && now - swept_ns < SWEEP_NS)
		return;
	swept_ns = now;
	if (snapshot_sweep() != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot remove snapshots without readers, trying again later: %s",
			 status_detail());
	if (joiners_save() != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot note which nodes are joining, trying again later: %s",
			 status_detail());
}

/*
 * A leader knows the terms of its log only from where its tables ended at its start. For any earlier position it orders
 * tables, although it may have kept the log (rule C19). LOG_READ compares the terms itself, so it is safe to ask.
 */
static void
prefer_log(FetchJob *job)
{
	const FetchOrder *o = &job->order;

	job->tries_log = o->snapshot && !o->repair && !o->stalled && !job->recalled &&
					 o->from > wal_first_lsn(kvstore_control());
	if (job->tries_log)
		job->order.snapshot = false;
}

static void
leave_job(FetchJob *job, FetchClient *c)
{
	fetch_client_close(c);
	job->no = 0;
	atomic_store(&fetch_sh->flushed, 0);
	atomic_store(&fetch_sh->of_log, 0);
	fetch_sh->wants_tables = false;
}

Status
fetch_step(uint64_t *nap_us)
{
	static FetchClient client = { .conn = CONN_NONE };
	static FetchJob job;
	FetchJob now = { 0 };

	*nap_us = IDLE_US;
	sweep();
	if (!take_job(&now)) {
		leave_job(&job, &client);
		return ST_OK;
	}
	if (now.no != job.no) {
		leave_job(&job, &client);
		job = now;
		if (fetch_source_recall(&job) != ST_OK)
			elog(LOG_LEVEL_WARNING, "cannot tell from which node the copy began: %s", status_detail());
		prefer_log(&job);
	}
	fetch_sh->wants_tables = job.order.snapshot && !job.order.stalled;
	return work(&job, &client, nap_us);
}
