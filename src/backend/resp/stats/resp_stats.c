/*
 * resp_stats.c - counts of errors, in a table that only grows. Any backend writes any field.
 *
 * INFO errorstats shows how often each *code*, the first word of an error, was answered by any process. So the table is
 * in shared memory. An entry is claimed by compare-and-swap and keeps its code, so counting needs no lock.
 */
#include "resp_stats.h"

#include <stdatomic.h>

#include "backend/attempt.h"
#include "common/hash.h"

/* The most error codes that are counted. Scripts can make up any number of them, and further ones are ignored. */
#define ERRORS 128
#define CODE_MAX 32

typedef struct ErrorCount {
	/* The hash of the code, or 0 if the entry is free. */
	_Atomic uint64_t hash;
	_Atomic uint64_t count;
	/* True once `code` has been written completely. */
	_Atomic bool named;
	char code[CODE_MAX];
} ErrorCount;

typedef struct Stats {
	_Alignas(64) ErrorCount error[ERRORS];
} Stats;

/* The table in shared memory, or NULL in programs that only encode answers. */
static Stats *stats;

size_t
resp_stats_shmem_size(void)
{
	return sizeof(Stats) + resp_command_stats_shmem_size();
}

void
resp_stats_shmem_init(void *mem)
{
	stats = memset(mem, 0, sizeof(Stats));
	resp_command_stats_shmem_init(stats + 1);
}

/*
 * Returns the first word of an error, or "ERR" if that is unsuitable. The code becomes part of a name in INFO, so it
 * may have only capitals, digits and underscores.
 */
static Slice
code_of(Slice error)
{
	size_t len = 0;

	while (len < error.len && len < CODE_MAX &&
		   ((error.data[len] >= 'A' && error.data[len] <= 'Z') ||
			(error.data[len] >= '0' && error.data[len] <= '9') || error.data[len] == '_'))
		len++;
	if (len == 0 || len == CODE_MAX || (len < error.len && error.data[len] != ' '))
		return slice_str("ERR");
	return slice_of(error.data, len);
}

/* The AttemptCounter for the error code with this index. */
static void
add_errors(uint32_t index, uint64_t n)
{
	atomic_fetch_add(&stats->error[index].count, n);
}

void
resp_stats_count_error(Slice error)
{
	Slice code = code_of(error);
	uint64_t hash = hash64(code.data, code.len, 0) | 1;

	for (size_t i = 0; stats != NULL && i < ERRORS; i++) {
		ErrorCount *e = &stats->error[i];
		uint64_t there = atomic_load(&e->hash);

		if (there == 0 && atomic_compare_exchange_strong(&e->hash, &there, hash)) {
			memcpy(e->code, code.data, code.len);
			atomic_store(&e->named, true);
			there = hash;
		}
		if (there == hash) {
			attempt_count(add_errors, (uint32_t) i, 1);
			return;
		}
	}
}

void
resp_stats_reset(void)
{
	resp_command_stats_reset();
	for (size_t i = 0; i < ERRORS; i++)
		atomic_store(&stats->error[i].count, 0);
}

Status
resp_stats_put_errors(Buf *out)
{
	for (size_t i = 0; i < ERRORS; i++) {
		const ErrorCount *e = &stats->error[i];
		uint64_t count = atomic_load(&e->count);

		if (count > 0 && atomic_load(&e->named))
			KV_TRY(buf_printf(out, "errorstat_%s:count=%llu\r\n", e->code, (unsigned long long) count));
	}
	return ST_OK;
}
