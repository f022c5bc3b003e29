/*
 * slow_log.h - the log of slow requests of a node, and the history of latency that follows from it.
 *
 * Operators look here (SLOWLOG, LATENCY, kvctl slow) for the requests that took long, and for where their time went.
 * backend/slow.h finds them. Many processes serve requests, and any of them may be asked, so the log and the history
 * are in shared memory. They are empty after each start. There is no lock, which a killed process could keep.
 */
#ifndef BACKEND_SLOW_LOG_H
#define BACKEND_SLOW_LOG_H

#include "backend/slow.h"

#define SLOW_LOG_MAX 1024

/*
 * Returns the size of the slow log's shared memory, including that of backend/monitor.h. The postmaster calls this
 * before it forks.
 */
size_t slow_shmem_size(void);
void slow_shmem_init(void *mem);
/* Computes *slow_limit again. Call this when the settings may have changed, or MONITOR has begun or ended. */
void slow_review_limit(void);

typedef struct SlowEntry {
	uint64_t id;
	/* When the request ended, in ms since 1970. */
	uint64_t time_ms;
	/* The request's whole time, which is the sum of us[]. */
	uint64_t total_us;
	uint64_t us[SPENT_ON_PURPOSE];
	/* The number of requests that spent this time together; `summary` describes the first. */
	uint32_t requests;
	RequestSummary summary;
	char user[USER_NAME_MAX + 1];
	char address[SLOW_TEXT];
	/* The name that the client has given itself. */
	char client[SLOW_TEXT];
	/* The request's trace id (backend/trace.h). */
	uint64_t trace;
	uint8_t hop;
	char next_node
		[SLOW_TEXT]; /* the node that the request waited for: a member's name, another address, or "" */
} SlowEntry;

typedef ARRAY_OF(SlowEntry) SlowEntryArray;

/* Returns "cpu", "disk", "sync", "conflicts" or "other" for a kind of time. */
const char *spent_name(SpentKind kind);

/* Adds an entry to the slow log, and sets e->id. */
void slow_log_add(SlowEntry *e);
/* Append the newest entries, at most `most`, newest first. */
KV_CHECK Status slow_log_read(size_t most, SlowEntryArray *entries);
void slow_log_reset(void);

/* ---- latency events: one for each SpentKind that counts, and one for whole requests */

#define LATENCY_EVENT_COMMAND SPENT_ON_PURPOSE
#define LATENCY_EVENTS (LATENCY_EVENT_COMMAND + 1)
#define LATENCY_SAMPLES 160

typedef struct LatencyHistory {
	size_t n;
	struct {
		/* A second since 1970, and the longest time measured in it. */
		uint32_t second, ms;
	} sample[LATENCY_SAMPLES]; /* The oldest sample comes first. */
	/* The longest time since the start or the last reset. */
	uint32_t max_ms;
} LatencyHistory;

const char *latency_event_name(int event);
/* Adds a sample for each of the entry's times that reaches the setting latency_event_time. */
void latency_events_add(const SlowEntry *e);
void latency_event_read(int event, LatencyHistory *out);
/* Clears the samples of an event. Returns false if it had none. */
bool latency_event_reset(int event);

#endif
