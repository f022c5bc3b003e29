/*
 * throttle.c - writers are slowed to what the compaction worker gets done, before they would have to stop.
 *
 * A write pays for its bytes at a rate that follows from two things that grow and shrink without jumps: the
 * tables in level 0, less what the compaction under way has done of them, and the room left in memtables.
 * Below their limits nothing is paid. The schedule is one word in shared memory: the moment up to which
 * what was admitted is paid for. Each writer moves it on by what its bytes cost and sleeps until then, but not for long
 * if little of that is its own; no lock is held.
 *
 * A third rate applies on a disk that is nearly full (storage/space.h).
 *
 * Written by: the compaction worker (level 0, both measured rates), holders of
 * SUPERVERSION (free memtables), holders of APPLY (room in the active one), writers (schedule, figures).
 */
#include "common/integer.h"
#include "common/process_local.h"
#include "ipc/procslot.h"
#include "ipc/stopwatch.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* Before anything was measured: what a slow disk does. */
#define RATE_DEFAULT 16e6
/* However far behind the worker is, some progress is made. */
#define RATE_MIN 1e6
/* At the limit writers may still be this much faster than the worker; a quarter over it they are as fast. */
#define LEVEL0_AT_LIMIT 1.5
#define LEVEL0_SLOPE 2.0
#define LEVEL0_LEAST 0.1
/* With a whole memtable left they may be so much faster than flush, in the end at this part of its rate. */
#define ROOM_AT_LIMIT 1.2
#define ROOM_LEAST 0.2
/* Shorter sleeps cost more than they bring; longer ones would be stops. */
#define PAUSE_MIN_NS UINT64_C(1000000)
#define PAUSE_MAX_NS UINT64_C(50000000)
/* But for a record that costs more than that. */
#define PAUSE_LARGE_NS SECOND_NS
/*
 * A writer pauses for so many times what its own writes cost, until the schedule is as far ahead as it may be: who
 * writes little does not wait for who writes much.
 */
#define OWN_PART 2
/* For a copy or a backup, the rate has to hold for many writers together, so each may pause this many times longer. */
#define CROWD 32
/* Meanwhile, records up to this size may use 1/SMALL_PART of the rate without a pause, and save that up for so long. */
#define SMALL_BYTES 512
#define SMALL_PART 2
#define SMALL_SAVED_NS (SECOND_NS / 2)
/* A write that has waited so long is let in, whatever that means for the copy. */
#define COPY_WAIT_MS 2000
/* A new sample counts for a quarter. */
#define SAMPLE_PART 4
/* Of a memtable: what is written out has to be this part of it to be a sample. */
#define SAMPLE_LEAST 8

/* The compaction worker's memory. */
static struct {
	uint64_t since_ns;       /* it has been at work since then, or since level 0 last became smaller */
	uint64_t level0_out;     /* bytes that had left level 0 by then */
	uint64_t log, tables;    /* bytes of log that became bytes of tables */
} worker;

double
throttle_rate(const ThrottleState *s)
{
	double rate = 0;

	if (s->level0 >= s->slowdown) {
		double part = LEVEL0_AT_LIMIT - LEVEL0_SLOPE * (s->level0 - s->slowdown) / s->slowdown;

		rate = (s->drained > 0 ? s->drained : RATE_DEFAULT) * (part > LEVEL0_LEAST ? part : LEVEL0_LEAST);
	}
	if (s->room < s->memtable) {
		double left = s->room > 0 ? s->room / s->memtable : 0;
		double by_room = (s->flushed > 0 ? s->flushed : RATE_DEFAULT) *
			(ROOM_LEAST + (ROOM_AT_LIMIT - ROOM_LEAST) * left);

		if (rate == 0 || by_room < rate)
			rate = by_room;
	}
	return rate > 0 && rate < RATE_MIN ? RATE_MIN : rate;
}

static double
cost_ns(uint64_t bytes, double rate)
{
	return (double) bytes * (double) SECOND_NS / rate;
}

uint64_t
throttle_pay(uint64_t paid_ns, uint64_t now_ns, uint64_t bytes, double rate)
{
	uint64_t start = paid_ns > now_ns ? paid_ns : now_ns, most = now_ns + PAUSE_MAX_NS;
	double cost = cost_ns(bytes, rate);

	/* A large record is slowed by what it costs, or many of them would come as fast as small ones. */
	if (cost > (double) PAUSE_MAX_NS)
		most = now_ns + (cost < (double) PAUSE_LARGE_NS ? (uint64_t) cost : PAUSE_LARGE_NS);
	if (start >= most)
		return start < now_ns + PAUSE_LARGE_NS ? start : now_ns + PAUSE_LARGE_NS;
	return cost >= (double) (most - start) ? most : start + (uint64_t) cost;
}

uint64_t
throttle_pause(uint64_t ahead_ns, uint64_t own_ns)
{
	uint64_t most = OWN_PART * own_ns;

	if (ahead_ns >= PAUSE_MAX_NS && most < PAUSE_MAX_NS)
		most = PAUSE_MAX_NS;
	if (ahead_ns > most)
		ahead_ns = most;
	return ahead_ns < PAUSE_MIN_NS ? 0 : ahead_ns;
}

uint64_t
throttle_sample(uint64_t before, uint64_t bytes, uint64_t ns)
{
	double rate = (double) bytes * (double) SECOND_NS / (double) (ns + 1);

	if (before != 0)
		rate = ((double) before * (SAMPLE_PART - 1) + rate) / SAMPLE_PART;
	return rate < (double) UINT32_MAX * 1024 ? (uint64_t) rate : (uint64_t) UINT32_MAX * 1024;
}

/* Where things stand. False: nothing is near its limit. */
static bool
state_now(ThrottleState *s)
{
	const Throttle *t = &kvs->throttle;
	double level0 = (double) atomic_load_explicit(&t->level0, memory_order_relaxed) / THROTTLE_TABLE;
	uint32_t spare = atomic_load_explicit(&t->free_memtables, memory_order_relaxed);
	Lsn end = atomic_load_explicit(&t->room_end, memory_order_relaxed);

	if (level0 < (double) config.l0_slowdown && (spare > 1 || end == 0))
		return false;
	s->level0 = level0;
	s->slowdown = (double) config.l0_slowdown;
	s->memtable = (double) config.memtable_size;
	/* What is not committed may wait in the log for long: it is for the ring to say stop. */
	s->room = end == 0 ? s->memtable : (double) spare * s->memtable + (double) end - (double) wal_commit();
	s->drained = (double) atomic_load_explicit(&t->drain_rate, memory_order_relaxed);
	s->flushed = (double) atomic_load_explicit(&t->flush_rate, memory_order_relaxed);
	return true;
}

/* A rate of 0 is no limit. */
static double
lower_rate(double a, double b)
{
	return a != 0 && (b == 0 || a < b) ? a : b;
}

double
throttle_now(void)
{
	ThrottleState s;

	return lower_rate(state_now(&s) ? throttle_rate(&s) : 0, (double) space_write_rate());
}

void
throttle_count(uint64_t us)
{
	Throttle *t = &kvs->throttle;
	uint64_t most = atomic_load_explicit(&t->slowed_us_max, memory_order_relaxed);

	atomic_fetch_add_explicit(&t->slowed, 1, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->slowed_us, us, memory_order_relaxed);
	while (us > most && !atomic_compare_exchange_weak(&t->slowed_us_max, &most, us))
		;
}

/* Works like throttle_pay(), but forgives nothing until the schedule is PAUSE_LARGE_NS ahead. */
static uint64_t
pay_in_full(uint64_t paid_ns, uint64_t now_ns, uint64_t bytes, double rate)
{
	return min_u64(max_u64(paid_ns, now_ns) + (uint64_t) cost_ns(bytes, rate), now_ns + PAUSE_LARGE_NS);
}

/* Returns the pause that is due. */
static uint64_t
charge(_Atomic uint64_t *paid_ns, uint64_t *own_ns, uint64_t bytes, double rate, bool is_strict)
{
	uint64_t now = clock_mono_ns(), paid = atomic_load_explicit(paid_ns, memory_order_relaxed), next, pause;

	do
		next = (is_strict ? pay_in_full : throttle_pay)(paid, now, bytes, rate);
	while (!atomic_compare_exchange_weak(paid_ns, &paid, next));
	*own_ns += (uint64_t) cost_ns(bytes, rate);
	pause = throttle_pause(next - now, *own_ns * (is_strict ? CROWD : 1));
	if (pause != 0)
		*own_ns = 0;
	return pause;
}

static void
pause_for(uint64_t pause_ns)
{
	uint64_t began;

	if (pause_ns == 0)
		return;
	began = clock_mono_ns();
	stopwatch_wait();
	procslot_sleep(procslot_prepare_sleep(), pause_ns / 1000);
	stopwatch_waited(SPENT_DISK);
	throttle_count((clock_mono_ns() - began) / 1000);
}

void
throttle_charge(_Atomic uint64_t *paid_ns, uint64_t *own_ns, uint64_t bytes, double rate)
{
	pause_for(charge(paid_ns, own_ns, bytes, rate, false));
}

uint64_t
throttle_write_later(uint64_t bytes)
{
	static PROCESS_LOCAL uint64_t own_ns;
	double rate = throttle_now();

	if (rate != 0)
		return charge(&kvs->throttle.paid_ns, &own_ns, bytes, rate, space_slows_for_transfer());
	own_ns = 0;
	return 0;
}

/* Moves the schedule of the small records on by this cost. Returns false if it is too far ahead for that. */
static bool
pay_for_small(uint64_t now_ns, uint64_t cost)
{
	uint64_t paid = atomic_load(&kvs->throttle.small_paid_ns), next;

	do {
		next = max_u64(paid, now_ns) + cost;
		if (next > now_ns + SMALL_SAVED_NS)
			return false;
	} while (!atomic_compare_exchange_weak(&kvs->throttle.small_paid_ns, &paid, next));
	return true;
}

bool
throttle_lets_pass(uint64_t bytes, uint64_t waited_ms)
{
	uint64_t own_ns = 0;
	double rate;

	if (!space_slows_for_transfer() || (rate = throttle_now()) == 0)
		return false;
	if (waited_ms < COPY_WAIT_MS &&
		(bytes > SMALL_BYTES || !pay_for_small(clock_mono_ns(), (uint64_t) cost_ns(bytes, rate / SMALL_PART))))
		return false;
	/* The other writers pause for these bytes. */
	(void) charge(&kvs->throttle.paid_ns, &own_ns, bytes, rate, true);
	return true;
}

void
throttle_write(uint64_t bytes)
{
	pause_for(throttle_write_later(bytes));
}

/* ---- compaction worker */
void
throttle_flushed(Lsn from, Lsn to, uint64_t ns)
{
	Throttle *t = &kvs->throttle;
	LsmStats lsm;
	uint64_t before = atomic_load_explicit(&t->flush_rate, memory_order_relaxed);

	lsm_stats(&lsm);
	worker.log += to - from;
	worker.tables = lsm.flush_bytes;
	if (to - from < config_flush_bytes() / SAMPLE_LEAST && before != 0)
		return; /* mostly the syncs of a table: it says nothing of how fast a full memtable goes */
	atomic_store_explicit(&t->flush_rate, throttle_sample(before, to - from, ns), memory_order_relaxed);
}

void
throttle_level0(const Version *v)
{
	LsmRunning r;
	uint64_t tables = (uint64_t) lsm_level0_depth(v) * THROTTLE_TABLE, done = 0;

	lsm_running(&r);
	if (r.total > 0)
		done = (uint64_t) ((double) r.level0 * THROTTLE_TABLE * (double) r.done / (double) r.total);
	atomic_store_explicit(&kvs->throttle.level0, tables > done ? tables - done : 0, memory_order_relaxed);
}

void
throttle_drained(bool idle)
{
	Throttle *t = &kvs->throttle;
	uint64_t now = clock_mono_ns(), before = atomic_load_explicit(&t->drain_rate, memory_order_relaxed);
	double log_part = worker.tables > 0 ? (double) worker.log / (double) worker.tables : 1;
	LsmStats lsm;

	lsm_stats(&lsm);
	if (lsm.level0_out == worker.level0_out && !idle)
		return; /* of deeper levels: its time counts for what comes next from level 0 */
	if (!idle && worker.since_ns != 0) {
		uint64_t bytes = (uint64_t) ((double) (lsm.level0_out - worker.level0_out) * log_part);

		atomic_store_explicit(&t->drain_rate, throttle_sample(before, bytes, now - worker.since_ns),
		                      memory_order_relaxed);
	}
	worker.level0_out = lsm.level0_out;
	worker.since_ns = now;
}
