/*
 * resp_stats.c - counts of commands and errors, in two hash tables that only grow. Any backend writes any field.
 */
#include "resp_stats.h"

#include <stdatomic.h>

#include "common/hash.h"
#include "ipc/procslot.h"

#define COMMANDS 1024 /* a power of two, at least twice the commands */
/* Backends count in different copies, so that they rarely share a cache line. */
#define STRIPES 4
/* Scripts can make up any number of codes. Further ones are not counted. */
#define ERRORS 128
#define CODE_MAX 32

typedef struct ErrorCount {
	_Atomic uint64_t hash; /* of the code; 0: free */
	_Atomic uint64_t count;
	_Atomic bool named; /* `code` is complete */
	char code[CODE_MAX];
} ErrorCount;

typedef struct Stats {
	_Alignas(64) _Atomic(const char *) name[COMMANDS]; /* all backends have a row at the same address */
	_Atomic uint64_t calls[STRIPES][COMMANDS];
	ErrorCount error[ERRORS];
} Stats;

static Stats *stats; /* NULL in programs that only encode answers */

size_t
resp_stats_shmem_size(void)
{
	return sizeof(Stats);
}

void
resp_stats_shmem_init(void *mem)
{
	stats = memset(mem, 0, sizeof(Stats));
}

void
resp_stats_count(const char *name, uint64_t calls)
{
	size_t at = (size_t) hash_mix((uintptr_t) name) % COMMANDS;

	for (;; at = (at + 1) % COMMANDS) {
		const char *there = atomic_load_explicit(&stats->name[at], memory_order_relaxed);

		if (there == NULL && atomic_compare_exchange_strong(&stats->name[at], &there, name))
			break;
		if (there == name)
			break;
	}
	atomic_fetch_add_explicit(&stats->calls[(unsigned) my_slot_no % STRIPES][at], calls,
							  memory_order_relaxed);
}

/* The code becomes part of a name in INFO, so it has capitals, digits and underscores only. */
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
			atomic_fetch_add(&e->count, 1);
			return;
		}
	}
}

void
resp_stats_reset(void)
{
	for (size_t stripe = 0; stripe < STRIPES; stripe++)
		for (size_t i = 0; i < COMMANDS; i++)
			atomic_store(&stats->calls[stripe][i], 0);
	for (size_t i = 0; i < ERRORS; i++)
		atomic_store(&stats->error[i].count, 0);
}

/* Commands are not timed one by one. Tools that parse these lines need the fields all the same. */
Status
resp_stats_put_commands(Buf *out)
{
	for (size_t i = 0; i < COMMANDS; i++) {
		uint64_t calls = 0;

		for (size_t stripe = 0; stripe < STRIPES; stripe++)
			calls += atomic_load(&stats->calls[stripe][i]);
		if (calls > 0)
			KV_TRY(buf_printf(out, "cmdstat_%s:calls=%llu,usec=0,usec_per_call=0.00\r\n",
							  atomic_load(&stats->name[i]), (unsigned long long) calls));
	}
	return ST_OK;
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
