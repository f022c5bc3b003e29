/*
 * last_hour.c - the ring of samples for the console's graphs (backend/last_hour.h).
 *
 * The web console should show the last hour as soon as it is opened. So the compaction worker samples counters and
 * latencies about every 10 seconds. The newest 360 samples stay in shared memory, where any backend can read them.
 */
#include "backend/last_hour.h"

#include "backend/counters.h"
#include "backend/key_count.h"
#include "common/integer.h"
#include "ipc/latency.h"
#include "ipc/nodestate.h"
#include "ipc/scaled_bound.h"
#include "port/clock.h"
#include "storage/kvstore.h"

#define SAMPLE_MS 10000
#define SAMPLES 360

typedef struct HourRing {
	_Atomic uint64_t added;
	/* The ring has one slot more than it has samples, because readers leave out the slot that is written next. */
	HourSample slot[SAMPLES + 1];
} HourRing;

/* The counters at the end of a sample. */
typedef struct Totals {
	/* When the counters were read, on the monotonic clock, or 0 if they have not been read yet. */
	uint64_t at_ms;
	uint64_t reads, writes, log_bytes, table_bytes, file_bytes;
} Totals;

static HourRing *ring;
static struct {
	Totals totals;
	uint64_t stored_bytes;
	/* The last reading of the counters has succeeded, so the next one completes a sample. */
	bool is_whole;
	uint64_t counts[LATENCY_GROUPS][COARSE_BUCKETS];
} sampled;

size_t
last_hour_shmem_size(void)
{
	return sizeof *ring;
}

Status
last_hour_shmem_init(void *mem)
{
	ring = mem;
	atomic_init(&ring->added, 0);
	return ST_OK;
}

/* ---- latencies */

static const struct {
	const char *name;
	/*
	 * The kinds of latency that the group adds up, ended by a 0. The first entry always counts, because 0 is also a
	 * valid kind.
	 */
	LatencyKind kinds[5];
} groups[LATENCY_GROUPS] = {
	{ "read", { LATENCY_REQUEST + PROTO_GET, LATENCY_REQUEST + PROTO_MGET } },
	{ "write",
	  { LATENCY_REQUEST + PROTO_PUT, LATENCY_REQUEST + PROTO_DELETE, LATENCY_REQUEST + PROTO_BATCH,
		LATENCY_REQUEST + PROTO_INCR } },
	{ "log_sync", { LATENCY_LOG_SYNC } },
};

const char *
latency_group_name(LatencyGroup group)
{
	return groups[group].name;
}

void
latency_group_read(LatencyGroup group, uint64_t out[COARSE_BUCKETS])
{
	Histogram h;

	memset(out, 0, COARSE_BUCKETS * sizeof *out);
	for (int k = 0; k == 0 || groups[group].kinds[k] != 0; k++) {
		unsigned next = 0;

		latency_read(groups[group].kinds[k], &h);
		for (unsigned i = 0; i < COARSE_BUCKETS; i++)
			for (unsigned last = histogram_bucket(coarse_bound_ns(i)); next <= last; next++)
				out[i] += h.bucket[next];
		KV_ASSERT(next == HISTOGRAM_BUCKETS);
	}
}

/* The upper bound of the bucket that contains this percentile. */
static uint32_t
percentile(const uint64_t counts[COARSE_BUCKETS], uint64_t total, unsigned percent)
{
	uint64_t seen = 0;

	for (unsigned i = 0; total > 0 && i < COARSE_BUCKETS; i++)
		if ((seen += counts[i]) * 100 >= total * percent)
			return (uint32_t) min_u64(coarse_bound_ns(i), UINT32_MAX);
	return 0;
}

static void
sample_latency(LatencyGroup group, uint32_t out_ns[2])
{
	uint64_t grown[COARSE_BUCKETS], *before = sampled.counts[group], total = 0;

	latency_group_read(group, grown);
	for (unsigned i = 0; i < COARSE_BUCKETS; i++) {
		grown[i] -= before[i];
		before[i] += grown[i];
		total += grown[i];
	}
	out_ns[0] = percentile(grown, total, 50);
	out_ns[1] = percentile(grown, total, 99);
}

/* ---- samples */

static HourSample *
slot_of(uint64_t number)
{
	return &ring->slot[number % (scaled_bound(SAMPLES) + 1)];
}

static Status
add_metric(void *arg, const char *name, uint64_t value)
{
	Slice given = slice_str(name);
	Totals *t = arg;

	if (strcmp(name, "write.operations") == 0)
		t->writes = value;
	else if (strcmp(name, "log.flush_bytes") == 0)
		t->log_bytes = value;
	else if (strcmp(name, "flush.bytes") == 0 || strcmp(name, "compaction.bytes_out") == 0)
		t->table_bytes += value;
	else if (strcmp(name, "values.bytes") == 0 ||
			 (slice_has_prefix(given, slice_str("level.")) && slice_has_suffix(given, slice_str(".bytes"))))
		t->file_bytes += value;
	return ST_OK;
}

static Status
read_totals(Totals *t)
{
	static const int reads[] = { PROTO_GET, PROTO_MGET, PROTO_SCAN, PROTO_COUNT, PROTO_ESTIMATE };
	Snapshot s;
	Status st;

	for (size_t i = 0; i < sizeof reads / sizeof *reads; i++)
		t->reads += command_count(reads[i]);
	kvstore_begin_read(&s, 0);
	st = kvstore_traffic_stats(add_metric, t);
	kvstore_end_read();
	return st;
}

/*
 * Estimates the bytes of the stored data. Returns UINT64_MAX after a failure, which leaves a gap in the graph. Clients
 * and the doctor report the cause, such as damage.
 */
static uint64_t
estimate_stored(void)
{
	uint64_t bytes;
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = key_count_bytes(&s, &bytes);
	kvstore_end_read();
	return st == ST_OK ? bytes : UINT64_MAX;
}

void
last_hour_step(void)
{
	Totals now = { .at_ms = clock_mono_ms() }, before = sampled.totals;
	uint64_t added = atomic_load(&ring->added);
	HourSample s;

	if ((before.at_ms != 0 && now.at_ms - before.at_ms < scaled_bound(SAMPLE_MS)) ||
		!atomic_load(&nodestate()->replayed))
		return;
	/* Advance the time first, so that a failed reading is not retried at once. */
	sampled.totals.at_ms = now.at_ms;
	if (read_totals(&now) != ST_OK) {
		sampled.is_whole = false;
		return;
	}
	s = (HourSample){ .time_ms = clock_wall_ms(),
					  .span_ms = now.at_ms - before.at_ms,
					  .reads = now.reads - before.reads,
					  .writes = now.writes - before.writes,
					  .log_bytes = now.log_bytes - before.log_bytes,
					  .table_bytes = now.table_bytes - before.table_bytes,
					  .stored_bytes = sampled.stored_bytes,
					  .file_bytes = now.file_bytes };
	/* An idle server does not look at its tables. */
	if (!sampled.is_whole || s.writes > 0 || s.log_bytes > 0 || now.file_bytes != before.file_bytes)
		s.stored_bytes = sampled.stored_bytes = estimate_stored();
	for (int group = 0; group < LATENCY_GROUPS; group++)
		sample_latency((LatencyGroup) group, s.latency_ns[group]);
	if (sampled.is_whole) {
		*slot_of(added) = s;
		atomic_store(&ring->added, added + 1);
	}
	sampled.totals = now;
	sampled.is_whole = true;
}

Status
last_hour_visit(Status (*visit)(void *arg, const HourSample *s), void *arg)
{
	uint64_t end = atomic_load(&ring->added), kept = scaled_bound(SAMPLES);

	for (uint64_t i = end - min_u64(end, kept); i < end; i++) {
		HourSample s = *slot_of(i);

		atomic_thread_fence(memory_order_acquire);
		/* Skip the sample if this reader was held up for so long that its slot has been reused. */
		if (atomic_load(&ring->added) - i <= kept)
			KV_TRY(visit(arg, &s));
	}
	return ST_OK;
}
