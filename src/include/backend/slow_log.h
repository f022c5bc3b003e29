/*
 * slow_log.h - the log of slow requests of a node, and the history of latency that follows from it.
 *
 * Operators look here (SLOWLOG, LATENCY, kvctl slow) for the requests that took long, and for where their time went.
 * backend/slow.h finds them. Many processes serve requests, and any of them may be asked, so the log and the history
 * are in shared memory. They begin anew with each start. There is no lock, which a killed process could keep.
 */
#ifndef BACKEND_SLOW_LOG_H
#define BACKEND_SLOW_LOG_H

#include "backend/slow.h"

#define SLOW_LOG_MAX 1024

/* Postmaster, before fork. It includes the memory of backend/monitor.h. */
size_t slow_shmem_size(void);
void slow_shmem_init(void *mem);
/* Set *slow_limit: the settings may have changed, or whether there is a monitor. */
void slow_review_limit(void);

typedef struct SlowEntry {
	uint64_t id;
	uint64_t time_ms;  /* when the request ended, since 1970 */
	uint64_t total_us; /* the sum of us[] */
	uint64_t us[SPENT_ON_PURPOSE];
	uint32_t requests; /* that have spent this time together; `note` is of the first */
	RequestSummary note;
	char user[USER_NAME_MAX + 1];
	char address[SLOW_TEXT];
	char client[SLOW_TEXT]; /* its name */
	uint64_t trace;         /* backend/trace.h */
	uint8_t hop;
	char next_node[SLOW_TEXT]; /* that it has waited for: the name of a member, another address, or "" */
} SlowEntry;

/* "cpu", "disk", "sync", "conflicts", "other". */
const char *spent_name(SpentKind kind);

/* It gets its id. */
void slow_log_add(SlowEntry *e);
/* Append the newest entries, at most `most`, newest first, as SlowEntry[]. */
KV_CHECK Status slow_log_read(size_t most, Buf *entries);
void slow_log_reset(void);

/* ---- latency events: one for each SpentKind that counts, and one for whole requests */

#define LATENCY_EVENT_COMMAND SPENT_ON_PURPOSE
#define LATENCY_EVENTS (LATENCY_EVENT_COMMAND + 1)
#define LATENCY_SAMPLES 160

typedef struct LatencyHistory {
	size_t n;
	struct {
		uint32_t second, ms;   /* since 1970; the worst time in that second */
	} sample[LATENCY_SAMPLES]; /* oldest first */
	uint32_t max_ms;           /* since the start or the last reset */
} LatencyHistory;

const char *latency_event_name(int event);
/* Those of its times that reach latency_event_time. */
void latency_events_add(const SlowEntry *e);
void latency_event_read(int event, LatencyHistory *out);
/* False: it had no sample. */
bool latency_event_reset(int event);

#endif
