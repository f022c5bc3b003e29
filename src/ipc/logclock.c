/*
 * logclock.c - log time (rule T2): pure lines, and their publication in shared memory.
 *
 * Every process reads, the consensus worker alone writes. No locks: two lines and a count of
 * publications; the line not in use is filled, then the count says that it is. A reader that was overtaken
 * twice reads again, so a writer stopped half-way makes nobody wait.
 *
 * Invariant: a published line begins at the value which the line before it has at that moment.
 */
#include "ipc/logclock.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdckdint.h>
#include <string.h>

#include "port/clock.h"

#define NS_PER_MS UINT64_C(1000000)
/* A start takes back only an offset of at least this size, and only if the clocks are within this part of it. */
#define TAKEN_BACK_MS_MIN (INT64_C(12) * 3600 * 1000)
#define TAKEN_BACK_PART 100

typedef struct LogClock {
	_Alignas(64) _Atomic uint64_t published; /* lines so far; line `published & 1` is the one in force */
	struct {
		_Atomic uint64_t base_ns, mono_ns;
		_Atomic int32_t rate;
	} line[2];
	_Atomic int64_t stored_offset; /* written by the holder of APPLY; all other fields by the consensus worker */
	_Atomic int64_t own_offset;    /* in force while `leads` is set */
	_Atomic bool leads;
	_Atomic int64_t error_ms, cluster_less_mono_ms;
} LogClock;

static LogClock unshared; /* of a program that runs no node */
static LogClock *shared = &unshared;

uint64_t
logline_at(const LogLine *l, uint64_t mono_ns)
{
	uint64_t elapsed = mono_ns > l->mono_ns ? mono_ns - l->mono_ns : 0;
	uint64_t slewed = elapsed < LOGCLOCK_HORIZON_NS ? elapsed : LOGCLOCK_HORIZON_NS;

	/* |rate| <= 100, slewed <= 5e8: no overflow, and the sum is not negative. */
	return l->base_ns + (uint64_t) ((int64_t) elapsed + (int64_t) slewed * l->rate / 1000);
}

LogLine
logline_term(uint64_t last_ms, uint64_t wall_ms, uint64_t mono_ns)
{
	return (LogLine){ (last_ms > wall_ms ? last_ms : wall_ms) * NS_PER_MS, mono_ns, 0 };
}

LogLine
logline_tick(const LogLine *l, uint64_t wall_ms, uint64_t mono_ns)
{
	LogLine n = { logline_at(l, mono_ns), mono_ns, 0 };
	int64_t behind_ms = (int64_t) (wall_ms - n.base_ns / NS_PER_MS);

	/* Close the whole distance by the next tick if that is allowed: 1 ms in a tick is 1000/TICK permille. */
	if (behind_ms > LOGCLOCK_TICK_MS)
		behind_ms = LOGCLOCK_TICK_MS;
	if (behind_ms < -LOGCLOCK_TICK_MS)
		behind_ms = -LOGCLOCK_TICK_MS;
	n.rate = (int32_t) (behind_ms * 1000 / LOGCLOCK_TICK_MS);
	if (n.rate > LOGCLOCK_SLEW_PERMILLE)
		n.rate = LOGCLOCK_SLEW_PERMILLE;
	if (n.rate < -LOGCLOCK_SLEW_PERMILLE)
		n.rate = -LOGCLOCK_SLEW_PERMILLE;
	if (n.mono_ns < l->mono_ns)
		n.mono_ns = l->mono_ns; /* another core's clock: keep the line from falling */
	return n;
}

int64_t
logline_term_offset(uint64_t last_ms, uint64_t earliest_ms, uint64_t latest_ms, int64_t offset)
{
	int64_t step = (int64_t) (earliest_ms - last_ms), ahead = (int64_t) (last_ms - latest_ms);
	/* Clocks that were set back and forward again look like a stop as long as the offset. Mostly that is likelier. */
	bool is_stop = offset > 0 && (offset < TAKEN_BACK_MS_MIN || step > offset / TAKEN_BACK_PART);

	/* The log fits the clocks better without the offset: they were wrong when it was set, and are right again. */
	if (!is_stop && ahead <= LOGCLOCK_SLEW_MAX_MS && imaxabs(step) < imaxabs(step + offset))
		return 0;
	return ahead - offset > LOGCLOCK_SLEW_MAX_MS ? ahead : offset;
}

size_t
logclock_shmem_size(void)
{
	return sizeof(LogClock);
}

void
logclock_shmem_init(void *mem)
{
	shared = mem;
	memset(mem, 0, sizeof *shared);
}

/* The line in force; false if there is none yet. */
static bool
current(LogLine *out)
{
	for (;;) {
		uint64_t seen = atomic_load_explicit(&shared->published, memory_order_acquire);
		unsigned i = seen & 1;

		if (seen == 0)
			return false;
		out->base_ns = atomic_load_explicit(&shared->line[i].base_ns, memory_order_relaxed);
		out->mono_ns = atomic_load_explicit(&shared->line[i].mono_ns, memory_order_relaxed);
		out->rate = atomic_load_explicit(&shared->line[i].rate, memory_order_relaxed);
		atomic_thread_fence(memory_order_acquire);
		/* Line i is overwritten only after the other one was published. */
		if (atomic_load_explicit(&shared->published, memory_order_relaxed) == seen)
			return true;
	}
}

static void
publish(const LogLine *l)
{
	uint64_t n = atomic_load_explicit(&shared->published, memory_order_relaxed) + 1;
	unsigned i = n & 1;

	atomic_thread_fence(memory_order_release);
	atomic_store_explicit(&shared->line[i].base_ns, l->base_ns, memory_order_relaxed);
	atomic_store_explicit(&shared->line[i].mono_ns, l->mono_ns, memory_order_relaxed);
	atomic_store_explicit(&shared->line[i].rate, l->rate, memory_order_relaxed);
	atomic_store_explicit(&shared->published, n, memory_order_release);
}

uint64_t
logclock_now(void)
{
	LogLine l;

	return current(&l) ? logline_at(&l, clock_mono_ns()) / NS_PER_MS : 0;
}

void
logclock_begin_term(uint64_t last_ms, uint64_t aim_ms)
{
	LogLine l = logline_term(last_ms, aim_ms, clock_mono_ns());

	publish(&l);
}

void
logclock_tick(uint64_t aim_ms)
{
	LogLine l;

	if (!current(&l))
		return;
	l = logline_tick(&l, aim_ms, clock_mono_ns());
	publish(&l);
}

/* ---- wall time */

int64_t
logclock_offset(void)
{
	return atomic_load(atomic_load(&shared->leads) ? &shared->own_offset : &shared->stored_offset);
}

uint64_t
logclock_shift(uint64_t ms, int64_t by_ms)
{
	int64_t sum;

	if (ms == 0 || by_ms == 0)
		return ms;
	if (ms > INT64_MAX || ckd_add(&sum, (int64_t) ms, by_ms))
		return INT64_MAX;
	return sum > 0 ? (uint64_t) sum : 1;
}

uint64_t
logclock_to_wall(uint64_t log_ms)
{
	return logclock_shift(log_ms, -logclock_offset());
}

uint64_t
logclock_from_wall(uint64_t wall_ms)
{
	return logclock_shift(wall_ms, logclock_offset());
}

uint64_t
logclock_cluster_us(void)
{
	int64_t less_mono_ms = atomic_load(&shared->cluster_less_mono_ms);
	uint64_t own, heard;
	LogLine l;

	if (atomic_load(&shared->leads) && current(&l))
		return logline_at(&l, clock_mono_ns()) / 1000 - (uint64_t) logclock_offset() * 1000;
	own = clock_wall_us();
	heard = clock_mono_ns() / 1000 + (uint64_t) less_mono_ms * 1000;
	return less_mono_ms == 0 || imaxabs((int64_t) (own - heard)) / 1000 <= LOGCLOCK_NEAR_MS ? own : heard;
}

uint64_t
logclock_cluster_ms(void)
{
	return logclock_cluster_us() / 1000;
}

int64_t
logclock_error(void)
{
	return atomic_load(&shared->error_ms);
}

void
logclock_store_offset(int64_t offset)
{
	atomic_store(&shared->stored_offset, offset);
}

int64_t
logclock_stored_offset(void)
{
	return atomic_load(&shared->stored_offset);
}

void
logclock_lead(int64_t offset)
{
	atomic_store(&shared->own_offset, offset);
	atomic_store(&shared->leads, true);
}

void
logclock_follow(void)
{
	if (atomic_load(&shared->leads))
		atomic_store(&shared->leads, false);
}

void
logclock_set_error(int64_t error_ms, uint64_t cluster_ms)
{
	atomic_store(&shared->cluster_less_mono_ms, (int64_t) (cluster_ms - clock_mono_ns() / NS_PER_MS));
	atomic_store(&shared->error_ms, error_ms);
}
