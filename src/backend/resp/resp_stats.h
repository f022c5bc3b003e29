/*
 * resp_stats.h - how often each Redis command was sent and each error was answered, for INFO. Shared memory.
 */
#ifndef BACKEND_RESP_STATS_H
#define BACKEND_RESP_STATS_H

#include "common/bytes.h"

/* A multiple of 64 bytes; postmaster, before fork. */
size_t resp_stats_shmem_size(void);
void resp_stats_shmem_init(void *mem);

/* name: the pointer in the command's row. */
void resp_stats_count(const char *name, uint64_t calls);
/* The first word of the error counts. */
void resp_stats_count_error(Slice error);
void resp_stats_reset(void);
/* The lines of the sections commandstats and errorstats. */
KV_CHECK Status resp_stats_put_commands(Buf *out);
KV_CHECK Status resp_stats_put_errors(Buf *out);

#endif
