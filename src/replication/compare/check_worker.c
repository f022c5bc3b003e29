/*
 * check_worker.c - the checker process: hashes a range of keys as of a HASH record (rule C7).
 *
 * A replica whose data differs would go unnoticed until it leads. So the leader logs a HASH record, and all replicas
 * hash their data as of that position. The consensus worker, which runs Raft, must not read tables. It passes the range
 * here as an *order*, and gets the hash back as a *report*.
 *
 * Only the checker writes its results to shared memory. It sleeps as long as it works, so it never takes more than half
 * of a core from the processes that serve clients.
 */
#include <stdatomic.h>
#include <string.h>

#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "ipc/stop_point.h"
#include "port/clock.h"
#include "replication/check.h"
#include "storage/kvstore.h"

#define IDLE_US 200000
/*
 * The first interval at which the checker polls for the HASH record of an order. Applying that record wakes no process.
 */
#define POLL_US 1000
/* The checker works this long before it pauses. */
#define WORK_NS UINT64_C(5000000)

/*
 * The checker's shared memory. The order and the report each have a sequence number, which is odd while they are being
 * written, and 0 before the first write.
 */
typedef struct CheckShared {
	/* The consensus worker writes the order and its sequence number. */
	_Atomic uint32_t order_seq;
	CheckOrder order;
	/* The checker writes the remaining fields. */
	_Atomic uint32_t report_seq;
	CheckReport report;
	_Atomic uint64_t steps;
} CheckShared;

typedef struct Work {
	/* The sequence number of the order that is being carried out. */
	uint32_t seq;
	uint64_t since_ns;
} Work;

static CheckShared *sh;

size_t
check_shmem_size(void)
{
	return sizeof(CheckShared);
}

void
check_shmem_init(void *mem)
{
	sh = mem;
	memset(mem, 0, sizeof(CheckShared));
}

static void
write_part(_Atomic uint32_t *seq, void *part, const void *from, size_t size)
{
	atomic_fetch_or(seq, 1);
	atomic_thread_fence(memory_order_release);
	memcpy(part, from, size);
	atomic_fetch_add(seq, 1);
}

/*
 * Copies a part of the shared memory to `out`. Returns its sequence number, or 0 if it is being written. The writer
 * wakes the reader afterwards.
 */
static uint32_t
read_part(_Atomic uint32_t *seq, const void *part, void *out, size_t size)
{
	uint32_t before = atomic_load(seq);

	memcpy(out, part, size);
	atomic_thread_fence(memory_order_acquire);
	return (before & 1) == 0 && atomic_load(seq) == before ? before : 0;
}

void
check_order(const CheckOrder *o)
{
	write_part(&sh->order_seq, &sh->order, o, sizeof *o);
	procslot_wake(PROC_CHECKER);
}

bool
check_own(CheckReport *out)
{
	return read_part(&sh->report_seq, &sh->report, out, sizeof *out) != 0;
}

uint64_t
check_steps(void)
{
	return atomic_load(&sh->steps);
}

/*
 * Is called regularly while tables are hashed. It pauses as long as the checker has worked, and fails if the node stops
 * or a new order has come.
 */
static Status
rest(void *arg)
{
	Work *w = arg;
	uint64_t worked = clock_mono_ns() - w->since_ns;

	if (child_stop)
		return status_fail(ST_SHUTTING_DOWN, "the node is stopping");
	if (atomic_load(&sh->order_seq) != w->seq)
		return status_fail(ST_SNAPSHOT_GONE, "the leader has asked for another range");
	atomic_fetch_add(&sh->steps, 1);
	if (worked < WORK_NS)
		return ST_OK;
	procslot_sleep(procslot_prepare_sleep(), worked / 1000);
	w->since_ns = clock_mono_ns();
	return ST_OK;
}

/*
 * Records that the range [from, to) was readable. The node stops counting as damaged once it has read all ranges in
 * sequence since the damage.
 */
static void
record_readable(const HashBound *from, const HashBound *to)
{
	static HashBound reached;
	static bool proving;

	proving =
		from->len == 0 ? atomic_load(&nodestate()->damaged) != 0 : proving && hash_bound_eq(from, &reached);
	reached = *to;
	if (proving && to->len == 0)
		atomic_store(&nodestate()->damaged, 0);
}

static Status
hash_ordered(const CheckOrder *o, Work *w, CheckReport *r)
{
	HashCursor cursor = o->from;
	uint64_t log_time;
	Lsn lsn;

	if (!kvstore_hash_wanted(&lsn, &log_time) || lsn != o->lsn)
		return status_fail(ST_SNAPSHOT_GONE, "this node no longer keeps them");
	KV_TRY(kvstore_hash_range(lsn, log_time, o->bytes, rest, w, &cursor));
	record_readable(&o->from.at, &cursor.at);
	r->hash = cursor.hash;
	r->entries = cursor.entries;
	r->next = cursor.at;
	return ST_OK;
}

Status
check_step(uint64_t *nap_us)
{
	static uint64_t poll_us = POLL_US;
	static uint32_t done_seq;
	CheckOrder o;
	Work w = { read_part(&sh->order_seq, &sh->order, &o, sizeof o), clock_mono_ns() };
	CheckReport r = { .lsn = o.lsn, .term = o.term };
	Status st;

	*nap_us = IDLE_US;
	if (w.seq == 0 || w.seq == done_seq)
		return ST_OK;
	if (kvstore_applied() <= o.lsn) {
		*nap_us = poll_us = poll_us < IDLE_US / 2 ? 2 * poll_us : IDLE_US;
		return ST_OK;
	}
	poll_us = POLL_US;
	stop_point("checker");
	st = hash_ordered(&o, &w, &r);
	if (st == ST_SHUTTING_DOWN)
		return ST_OK;
	if (st != ST_OK) {
		/*
		 * The comparison exists to find damaged tables, and other nodes have intact ones, so this node continues.
		 * SNAPSHOT_GONE is no fault: a newer HASH record has come, for example while the node catches up.
		 */
		elog(st == ST_SNAPSHOT_GONE ? LOG_LEVEL_INFO : LOG_LEVEL_ERROR,
			 "cannot hash this node's contents as of log position %llu: %s", (unsigned long long) o.lsn,
			 status_detail());
		r.failed = st == ST_SNAPSHOT_GONE;
		r.damaged = st == ST_CORRUPT || st == ST_IO_ERROR;
		if (!r.failed && !r.damaged)
			/* After a lack of memory, for example, the order is tried again later. */
			return st;
	}
	done_seq = w.seq;
	write_part(&sh->report_seq, &sh->report, &r, sizeof r);
	procslot_wake(PROC_CONSENSUS);
	kvstore_hash_done(o.lsn);
	return ST_OK;
}
