/*
 * resp_stats.h - how often each Redis command was sent and each error was answered, for INFO. Shared memory.
 *
 * Monitoring expects the numbers of the whole node, so all processes add to the same tables, with a *row* for each
 * command. Calls are counted exactly. Timing each would slow quick commands down, so most times come from a sample.
 */
#ifndef BACKEND_RESP_STATS_H
#define BACKEND_RESP_STATS_H

#include "common/bytes.h"

/* A multiple of 64 bytes; postmaster, before fork. */
size_t resp_stats_shmem_size(void);
void resp_stats_shmem_init(void *mem);

/* The first word of the error counts. */
void resp_stats_count_error(Slice error);
void resp_stats_reset(void);
/* The lines of the section errorstats. */
KV_CHECK Status resp_stats_put_errors(Buf *out);

/* ---- resp_command_stats.c */

/* For the functions above */
size_t resp_command_stats_shmem_size(void);
void resp_command_stats_shmem_init(void *mem);
void resp_command_stats_reset(void);

/* The command's row, which is never 0. name: the pointer in its RespCommand. */
uint32_t resp_stats_row(const char *name);
/* Returns for how many calls the time of these is to count. Mostly 0: they need not be timed. */
uint32_t resp_stats_count(uint32_t row, uint32_t calls);
/* A script has called the command. This and the next two count only if the attempt is through (backend/attempt.h). */
void resp_stats_count_inner(uint32_t row);
/* So many calls took this time together. calls 0: it is further time of calls that are timed already. */
void resp_stats_time(uint32_t row, uint64_t ticks, uint32_t calls);
/* A call that was counted has failed, or was rejected before it began. */
void resp_stats_count_failure(uint32_t row, bool rejected);

#define RESP_STATS_BUCKETS 28

typedef struct RespCommandStats {
	const char *name;
	uint64_t calls, us, failed, rejected;
	/* i: calls that took at most 2^i microseconds, and more than half of that. */
	uint64_t bucket[RESP_STATS_BUCKETS];
	uint64_t timed; /* their sum */
} RespCommandStats;
/* The next command that was sent. *row is 0 at first. False: there is none. */
bool resp_stats_next(uint32_t *row, RespCommandStats *out);
/* The lines of the sections commandstats and latencystats. */
KV_CHECK Status resp_stats_put_commands(Buf *out);
KV_CHECK Status resp_stats_put_percentiles(Buf *out);

#endif
