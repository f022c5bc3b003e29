/*
 * tidy.c - plans the compactions that no write asks for.
 *
 * Normally only writes cause compactions. Without them, slow reads would stay slow, and dead data would keep its space.
 * So when nothing else is due, the compaction worker looks for four cases in which a compaction pays:
 *
 *   1. Reads have spent more in level 0 than its compaction costs, and few writes come.
 *   2. Scans have spent more on a run of deleted or expired keys (dead_runs.c) than its removal costs.
 *   3. A large part of a range has expired (lsm/expiry.c).
 *   4. A large part of a range was deleted, or replaced by short values (tidy_deleted.c).
 *
 * Each node decides by itself. The compactions follow the usual rules, so no snapshot sees a difference.
 */
#include "common/kv_assert.h"
#include "history/history_internal.h"
#include "ipc/epoch.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "tidy_deleted.h"
#include "storage/read_time.h"

#define LOOK_MS 1000
/* Flushes that are asked for here make small tables, so there is at most one in this time. */
#define FLUSH_EVERY_MS 10000
#define NO_ROOM_MS 10000 /* The pause after a compaction that found no space. */
/* With fewer reads for each write than this, the writes will soon have level 0 compacted anyway. */
#define READS_PER_WRITE 16
/* One lookup in level 0, or one step over a dead key, pays for rewriting this many entries. */
#define ENTRIES_PER_READ 8
/* A scan has no filter to ask, so its seek in a table costs as much as this many reads. */
#define READS_PER_SEEK 4
/* The most runs of dead keys that wait for older snapshots to end. */
#define WAITING_MAX 16
/* This many keys that have expired by the clock are worth a TIME record. */
#define EXPIRED_KEYS_MIN 1000
/* An idle memtable is flushed once 1/IDLE_FLUSH_PART of the size for a flush has expired. */
#define IDLE_FLUSH_PART 8

uint64_t tidy_reads_min = 16384;

/*
 * The compaction of a range, step by step. It can begin once the tables have all log below `at`, and have reached the
 * log time `time`.
 */
typedef struct Job {
	bool planned, begun, for_old_values;
	TidyReason reason;
	Buf first, last; /* The range's bounds, or empty to compact level 0. */
	Lsn at;
	uint64_t time;
	LsmDown down;
} Job;

static struct {
	Job job;
	DeadRun waiting[WAITING_MAX];
	uint64_t look_ms, flush_ms; /* The earliest times of the next check and the next flush. */
	uint64_t resume_ms;         /* Nothing is planned before this time. */
	uint64_t reads, writes;     /* The counters at the last check. */
	uint64_t level0_credit;     /* The reads of level 0 that no writes have made up for. */
	/* The number of expired ranges to skip, because their compaction found no space. */
	uint32_t without_room;
	/* True if the search for deleted keys has a further step to do. */
	bool searching;
} tidy;

static void
flush_soon(void)
{
	if (clock_mono_ms() < tidy.flush_ms)
		return;
	tidy.flush_ms = clock_mono_ms() + FLUSH_EVERY_MS;
	atomic_store(&kvs->freeze_wanted, 1);
	commit_poke_walwriter();
}

/*
 * Returns the log time, at most `time`, up to which compaction may drop expired entries. While a range is compared with
 * the other replicas, it keeps what has expired since the HASH record.
 */
static uint64_t
droppable_by(uint64_t time)
{
	uint64_t hash_time;
	Lsn hash;

	return history_expired_by(kvstore_hash_wanted(&hash, &hash_time) && hash_time < time ? hash_time : time);
}

static bool
paid_for(uint64_t reads, uint64_t entries)
{
	return reads >= tidy_reads_min && reads >= entries / ENTRIES_PER_READ;
}

static Status
plan(TidyReason reason, Slice first, Slice last, Lsn at, uint64_t time)
{
	Job *job = &tidy.job;

	KV_TRY(buf_set(&job->first, first));
	KV_TRY(buf_set(&job->last, last));
	job->reason = reason;
	job->at = at;
	job->time = time;
	job->planned = true;
	job->begun = job->for_old_values = false;
	return ST_OK;
}

/* ---- 1. level 0 */

/* Updates the credit for compacting level 0. Returns true if nothing was written since the last check. */
static bool
count_reads(const Version *v)
{
	uint64_t writes = atomic_load(&kvs->applied_ops), reads, debit = (writes - tidy.writes) * READS_PER_WRITE;
	LsmStats stats;

	lsm_stats(&stats);
	reads = stats.level_reads[0] + atomic_load(&kvs->level0_seeks) * READS_PER_SEEK;
	tidy.level0_credit += reads - tidy.reads;
	tidy.level0_credit = v->ntables[0] > 0 && tidy.level0_credit > debit ? tidy.level0_credit - debit : 0;
	tidy.reads = reads;
	tidy.writes = writes;
	return debit == 0;
}

static Status
plan_level0(const Version *v)
{
	if (!paid_for(tidy.level0_credit, lsm_level0_cost(v)))
		return ST_OK;
	tidy.level0_credit = 0;
	return plan(TIDY_FOR_READS, slice_of(NULL, 0), slice_of(NULL, 0), v->flushed, 0);
}

/* ---- 2. runs of dead keys */

/* Returns the number of entries that are rewritten to remove a run of dead keys. REQUIRES a pin. */
static uint64_t
run_cost(const Superversion *sv, const DeadRun *r)
{
	EntrySum in_memory = { 0 };

	KV_DEBUG_ASSERT(epoch_pinned());
	estimate_memtables(sv, run_key(&r->first), slice_of(r->last.data, r->last.len + 1), false, 0, &in_memory);
	return lsm_range_cost(sv->version, run_key(&r->first), run_key(&r->last), in_memory.entries > 0) +
		   (in_memory.entries > 0 ? memtable_count(sv->active) : 0);
}

/* Returns a free entry of tidy.waiting for this run, or NULL if all are taken or the run waits already. */
static DeadRun *
free_waiting_slot(const DeadRun *r)
{
	DeadRun *slot = NULL;

	for (int i = 0; i < WAITING_MAX; i++) {
		if (tidy.waiting[i].at == 0)
			slot = &tidy.waiting[i];
		else if (dead_runs_overlap(&tidy.waiting[i], r))
			return NULL;
	}
	return slot;
}

/*
 * Queues the runs of dead keys whose compaction pays. A queue's run keeps changing, so a copy of it waits until no
 * snapshot sees its keys. REQUIRES a pin.
 */
static void
collect_runs(const Superversion *sv)
{
	DeadRun r, *slot;

	KV_DEBUG_ASSERT(epoch_pinned());
	for (int i = 0; i < DEAD_RUNS; i++) {
		if (!dead_runs_get(i, &r) || r.steps < tidy_reads_min || (slot = free_waiting_slot(&r)) == NULL ||
			!paid_for(r.steps, run_cost(sv, &r)))
			continue;
		*slot = r;
		dead_runs_planned(&r);
	}
}

static Status
plan_run(Lsn oldest)
{
	for (int i = 0; i < WAITING_MAX; i++) {
		DeadRun *r = &tidy.waiting[i];

		if (r->at == 0 || r->at > oldest || r->time > droppable_by(kvstore_applied_time()))
			continue;
		KV_TRY(plan(TIDY_FOR_READS, run_key(&r->first), run_key(&r->last), r->at, r->time));
		r->at = 0;
		break;
	}
	return ST_OK;
}

/* ---- 3. expired keys */

static const uint8_t users_begin[] = { KEYSPACE_USER };

/* Estimates the entries of all users' keys as of the log time now_ms. REQUIRES a pin. */
static Status
estimate_users(const Superversion *sv, uint64_t now_ms, EntrySum *sum)
{
	uint32_t cuts;

	KV_DEBUG_ASSERT(epoch_pinned());
	return estimate_in(sv, slice_of(users_begin, 1), slice_of(NULL, 0), true, now_ms, sum, &cuts);
}

/*
 * Inserts a TIME record on a leader when much has expired by its clock. Keys expire by log time, which stands still
 * while nothing is written. This process cannot wait for the record, because applying it may wait for a flush. REQUIRES
 * a pin.
 */
static Status
advance_log_time(const Superversion *sv)
{
	uint32_t generation = wal_generation();
	uint64_t log_time = kvstore_applied_time(), now = kvstore_clock();
	EntrySum before, after;
	Lsn start, end;
	Status st;

	KV_DEBUG_ASSERT(epoch_pinned());
	/* A record that is under way brings a newer time. */
	if (now < log_time + LOOK_MS / 2 || wal_inserted() > kvstore_applied() || wal_out_of_space())
		return ST_OK;
	KV_TRY(estimate_users(sv, log_time, &before));
	KV_TRY(estimate_users(sv, now, &after));
	if (after.expired < before.expired + EXPIRED_KEYS_MIN &&
		after.expired_bytes < before.expired_bytes + LSM_EXPIRED_BYTES_MIN)
		return ST_OK;
	st = wal_insert(generation, WAL_TIME, 0, now, NULL, 0, &start, &end);
	if (st != ST_OK)
		return st == ST_NOT_LEADER || st == ST_BUSY ? ST_OK : st;
	procslot_wake(PROC_WALWRITER);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
	return ST_OK;
}

/*
 * Asks for a flush if much in the memtables has expired. A new deadline for a large value takes little of a memtable,
 * which may therefore never become full. REQUIRES a pin.
 */
static void
flush_expired(const Superversion *sv)
{
	EntrySum sum = { 0 };

	KV_DEBUG_ASSERT(epoch_pinned());
	estimate_memtables(sv, slice_of(users_begin, 1), slice_of(NULL, 0), true,
					   history_expired_by(kvstore_applied_time()), &sum);
	if (sum.expired_bytes >= config_flush_bytes() / IDLE_FLUSH_PART)
		flush_soon();
}

static Status
plan_expired(const Version *v, Lsn oldest)
{
	uint64_t time = droppable_by(kvstore_applied_time()), below;
	/* What has expired within the tables' own time needs no flush. */
	const Table *t = lsm_find_expired(v, droppable_by(v->flushed_time), oldest, tidy.without_room, &below);

	if (read_time_reached(v->flushed, v->flushed_time) < v->flushed_time)
		return ST_OK; /* Compaction would keep the entries for a long read. */
	if (t != NULL)
		return plan(TIDY_FOR_EXPIRY, t->smallest, t->largest, below, v->flushed_time);
	if (lsm_find_expired(v, time, oldest, tidy.without_room, &below) != NULL)
		flush_soon();
	else
		tidy.without_room = 0;
	return ST_OK;
}

/* ---- 4. deleted keys */

static Status
plan_deleted(Lsn oldest)
{
	for (TidySearch kind = 0; kind < TIDY_SEARCHES && !tidy.searching; kind++) {
		const Table *t;
		Lsn at;

		KV_TRY(tidy_find_deleted(kind, oldest, &t, &at, &tidy.searching));
		if (t == NULL)
			continue;
		KV_TRY(plan(TIDY_FOR_DELETIONS, t->smallest, t->largest, at, 0));
		tidy.job.for_old_values = kind == SEARCH_SHRUNK;
		break;
	}
	return ST_OK;
}

/* ---- the next step */

static Status
look_at_memory(void)
{
	bool pin = !epoch_pinned();
	const Superversion *sv;
	Status st;

	if (pin)
		epoch_enter();
	sv = atomic_load(&kvs->current);
	if (count_reads(sv->version))
		flush_expired(sv);
	collect_runs(sv);
	st = advance_log_time(sv);
	if (pin)
		epoch_leave();
	return st;
}

static Status
plan_next(Lsn oldest)
{
	const Version *v = superversion_version();

	KV_TRY(plan_level0(v));
	if (!tidy.job.planned)
		KV_TRY(plan_expired(v, oldest));
	if (!tidy.job.planned)
		KV_TRY(plan_run(oldest));
	return tidy.job.planned ? ST_OK : plan_deleted(oldest);
}

static bool
begin(Job *job)
{
	const Version *v = superversion_version();

	if (v->flushed < job->at || v->flushed_time < job->time) {
		flush_soon();
		return false;
	}
	job->down = lsm_down_begin();
	job->down.flushed = job->at;
	job->down.first = slice_buf(&job->first);
	job->down.last = slice_buf(&job->last);
	job->down.for_old_values = job->for_old_values;
	job->down.only_level0 = job->first.len == 0;
	job->begun = true;
	return true;
}

Status
tidy_next(Lsn oldest, const LsmDown **out)
{
	/* True if the last call had work, so there may be more at once. */
	static bool again;
	bool look = clock_mono_ms() >= tidy.look_ms, searching = tidy.searching;
	Job *job = &tidy.job;

	*out = NULL;
	if (look) {
		tidy.look_ms = clock_mono_ms() + LOOK_MS;
		KV_TRY(look_at_memory());
	}
	tidy.searching = false;
	if (!job->planned && (look || again) && clock_mono_ms() >= tidy.resume_ms)
		KV_TRY(plan_next(oldest));
	else if (searching)
		KV_TRY(plan_deleted(oldest));
	again = job->planned && (job->begun || begin(job));
	if (again)
		*out = &job->down;
	return ST_OK;
}

bool
tidy_is_searching(void)
{
	return tidy.searching;
}

void
tidy_ended(bool had_room)
{
	tidy.job.planned = false;
	if (had_room) {
		atomic_fetch_add(&kvs->tidied[tidy.job.reason], 1);
		return;
	}
	tidy.without_room += tidy.job.reason == TIDY_FOR_EXPIRY;
	tidy.resume_ms = clock_mono_ms() + NO_ROOM_MS;
}
