/*
 * last_hour.h - keeps the last hour of a node's request rates, latencies and sizes, for the graphs of the web console.
 *
 * Without it, the graphs would be empty when the page is opened. The samples are in a ring in shared memory, where any
 * backend can read them. The compaction worker takes them, because it wakes several times a second anyway, so an idle
 * server wakes no more often for this. A long compaction only makes one sample cover a longer time.
 */
#ifndef BACKEND_LAST_HOUR_H
#define BACKEND_LAST_HOUR_H

#include "common/bytes.h"
#include "common/histogram.h"

typedef enum LatencyGroup { GROUP_READ, GROUP_WRITE, GROUP_LOG_SYNC, LATENCY_GROUPS } LatencyGroup;

typedef struct HourSample {
	/* When the sample ended, by the wall clock, and its length. */
	uint64_t time_ms, span_ms;
	/* The totals of reads, writes and bytes during the sample. */
	uint64_t reads, writes, log_bytes, table_bytes;
	/* The stored bytes and the bytes of files at the sample's end, or UINT64_MAX if the estimate failed. */
	uint64_t stored_bytes, file_bytes;
	/* For each group, the median and the 99th percentile, at most 4.3 s. They are 0 if nothing was measured. */
	uint32_t latency_ns[LATENCY_GROUPS][2];
} HourSample;

size_t last_hour_shmem_size(void);
KV_CHECK Status last_hour_shmem_init(void *mem);

/* Takes a sample if one is due. The compaction worker calls this outside a read. Usually it only reads the clock. */
void last_hour_step(void);
/* Visits the samples, the oldest first. */
KV_CHECK Status last_hour_visit(Status (*visit)(void *arg, const HourSample *s), void *arg);

/* Eight buckets for each power of two, up to the largest value of a Histogram. */
#define COARSE_BUCKETS (8 * (HISTOGRAM_MAX_BITS - 8) + 1)
static inline uint64_t
coarse_bound_ns(unsigned bucket)
{
	return (uint64_t) (8 + bucket % 8) << (5 + bucket / 8);
}
/* Gets the histogram of a group's latencies since the start of the node, in the buckets of coarse_bound_ns(). */
void latency_group_read(LatencyGroup group, uint64_t out[COARSE_BUCKETS]);
const char *latency_group_name(LatencyGroup group);

#endif
