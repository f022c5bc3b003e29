/*
 * resp_command_stats.c - counts the calls, failures and time of each Redis command, for INFO commandstats.
 *
 * The numbers are those of the whole node, so all backends add to one hash table in shared memory. Its rows are never
 * removed, so atomic operations suffice.
 *
 * Calls and failures are exact. So is the time of a command's first calls, and that of slow ones. Of the others, one in
 * SAMPLE is timed and stands for the rest, because timing each would cost a quick command several percent.
 */
#include <stdatomic.h>

#include "backend/attempt.h"
#include "common/hash.h"
#include "ipc/procslot.h"
#include "ipc/stopwatch.h"
#include "resp_stats.h"

#define ROW_BITS 10
/* The size of the hash table, which is at least twice the number of commands. */
#define ROWS (1 << ROW_BITS)
/*
 * The number of copies of each count of calls. Backends count in different copies, so that they rarely share a cache
 * line.
 */
#define STRIPES 4
#define EXACT_CALLS 1024
#define SAMPLE 64

typedef struct Row {
	_Atomic uint64_t ticks, failed, rejected;
	_Atomic uint64_t bucket[RESP_STATS_BUCKETS];
} Row;

typedef struct Stats {
	/*
	 * The name of each row's command. The pointers can be shared, because all backends have a name at the same address.
	 */
	_Alignas(64) _Atomic(const char *) name[ROWS];
	_Atomic uint64_t calls[STRIPES][ROWS];
	Row row[ROWS];
} Stats;

static Stats *stats;

size_t
resp_command_stats_shmem_size(void)
{
	return sizeof(Stats);
}

void
resp_command_stats_shmem_init(void *mem)
{
	stats = memset(mem, 0, sizeof(Stats));
}

uint32_t
resp_stats_row(const char *name)
{
	uint32_t at = (uint32_t) ((uintptr_t) name * UINT64_C(0x9e3779b97f4a7c15) >> (64 - ROW_BITS));

	for (;; at = (at + 1) % ROWS) {
		const char *there = atomic_load_explicit(&stats->name[at], memory_order_relaxed);

		if (there == name)
			return at;
		if (at != 0 && there == NULL &&
			(atomic_compare_exchange_strong(&stats->name[at], &there, name) || there == name))
			return at;
	}
}

uint32_t
resp_stats_count(uint32_t row, uint32_t calls)
{
	uint64_t before = atomic_fetch_add_explicit(&stats->calls[(unsigned) my_slot_no % STRIPES][row], calls,
												memory_order_relaxed);

	if (before < EXACT_CALLS)
		return calls;
	return (uint32_t) (before % SAMPLE + calls) / SAMPLE * SAMPLE;
}

/* This function and the next three add to a command's statistics. They are AttemptCounters. */
static void
add_calls(uint32_t row, uint64_t n)
{
	(void) resp_stats_count(row, (uint32_t) n);
}

static void
add_ticks(uint32_t row, uint64_t n)
{
	atomic_fetch_add_explicit(&stats->row[row].ticks, n, memory_order_relaxed);
}

static void
add_to_bucket(uint32_t bucket_and_row, uint64_t n)
{
	atomic_fetch_add_explicit(&stats->row[bucket_and_row % ROWS].bucket[bucket_and_row / ROWS], n,
							  memory_order_relaxed);
}

static void
add_failures(uint32_t rejected_and_row, uint64_t n)
{
	Row *r = &stats->row[rejected_and_row % ROWS];

	atomic_fetch_add(rejected_and_row >= ROWS ? &r->rejected : &r->failed, n);
}

void
resp_stats_count_inner(uint32_t row)
{
	attempt_count(add_calls, row, 1);
}

void
resp_stats_time(uint32_t row, uint64_t ticks, uint32_t calls)
{
	uint64_t us = calls > 0 ? ticks_to_us(ticks / calls) : 0;
	uint32_t bucket = 0;

	while (bucket < RESP_STATS_BUCKETS - 1 && us > UINT64_C(1) << bucket)
		bucket++;
	attempt_count(add_ticks, row, ticks);
	attempt_count(add_to_bucket, bucket * ROWS + row, calls);
}

void
resp_stats_count_failure(uint32_t row, bool rejected)
{
	attempt_count(add_failures, rejected ? ROWS + row : row, 1);
}

void
resp_command_stats_reset(void)
{
	for (size_t i = 0; i < ROWS; i++) {
		Row *r = &stats->row[i];

		for (size_t stripe = 0; stripe < STRIPES; stripe++)
			atomic_store(&stats->calls[stripe][i], 0);
		atomic_store(&r->ticks, 0);
		atomic_store(&r->failed, 0);
		atomic_store(&r->rejected, 0);
		for (size_t bucket = 0; bucket < RESP_STATS_BUCKETS; bucket++)
			atomic_store(&r->bucket[bucket], 0);
	}
}

bool
resp_stats_next(uint32_t *row, RespCommandStats *out)
{
	while (++*row < ROWS) {
		const Row *r = &stats->row[*row];
		uint64_t counted = 0;

		for (size_t stripe = 0; stripe < STRIPES; stripe++)
			counted += atomic_load(&stats->calls[stripe][*row]);
		if (counted == 0 || atomic_load(&stats->name[*row])[0] == '\0')
			continue;
		*out = (RespCommandStats){ .name = atomic_load(&stats->name[*row]),
								   .us = ticks_to_us(atomic_load(&r->ticks)),
								   .failed = atomic_load(&r->failed),
								   .rejected = atomic_load(&r->rejected) };
		out->calls = counted > out->rejected ? counted - out->rejected : 0;
		for (size_t i = 0; i < RESP_STATS_BUCKETS; i++) {
			out->bucket[i] = atomic_load(&r->bucket[i]);
			out->timed += out->bucket[i];
		}
		return true;
	}
	return false;
}

Status
resp_stats_put_commands(Buf *out)
{
	RespCommandStats s;

	for (uint32_t row = 0; resp_stats_next(&row, &s);)
		KV_TRY(buf_printf(out,
						  "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,"
						  "failed_calls=%llu\r\n",
						  s.name, (unsigned long long) s.calls, (unsigned long long) s.us,
						  s.calls > 0 ? (double) s.us / (double) s.calls : 0, (unsigned long long) s.rejected,
						  (unsigned long long) s.failed));
	return ST_OK;
}

/*
 * Returns the time in microseconds within which `share` thousandths of the calls have ended, rounded up to a bucket's
 * bound.
 */
static double
percentile_us(const RespCommandStats *s, uint64_t share)
{
	size_t i = 0;

	for (uint64_t below = s->bucket[0]; i < RESP_STATS_BUCKETS - 1 && below * 1000 < s->timed * share;)
		below += s->bucket[++i];
	return (double) (UINT64_C(1) << i);
}

Status
resp_stats_put_percentiles(Buf *out)
{
	RespCommandStats s;

	for (uint32_t row = 0; resp_stats_next(&row, &s);)
		if (s.timed > 0)
			KV_TRY(buf_printf(out, "latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f\r\n", s.name,
							  percentile_us(&s, 500), percentile_us(&s, 990), percentile_us(&s, 999)));
	return ST_OK;
}
