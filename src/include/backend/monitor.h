/*
 * monitor.h - Redis' MONITOR, which shows a client the requests of all clients of a node as they arrive.
 *
 * Many processes (*backends*) serve those requests, and a slow reader must not delay them. So they append records to a
 * ring in shared memory, and never wait. A reader that falls behind loses records, and is told so. Recording costs
 * time, so it is on only until a shared deadline, the *lease*, which readers keep extending. It thus ends by itself if
 * the last reader is killed or stops reading.
 */
#ifndef BACKEND_MONITOR_H
#define BACKEND_MONITOR_H

#include "backend/slow.h"

/* The largest record of a request, in bytes. The words of a longer request are cut. */
#define MONITOR_RECORD_MAX 4096

size_t monitor_shmem_size(void);
void monitor_shmem_init(void *mem);

/* ---- writers */

/* Returns true if a reader's lease is running, so that requests have to be recorded. */
bool monitor_is_on(void);
/* Like monitor_is_on(). If the lease has lapsed, it also restores slow_limit, so that requests are cheap again. */
bool monitor_look(void);
/* Returns true if monitor_show() has to be called for each request. */
static inline bool
monitor_wants(void)
{
	return slow_wants_each() && monitor_look();
}
/*
 * Records a request for MONITOR. `words` are all words of a Redis command. Without them, only the summary `summary` is
 * shown. from_script says that a script has called the command.
 */
void monitor_show(const RequestSummary *summary, const Slice *words, size_t n, bool from_script);

/* ---- readers */

typedef struct MonitorCursor {
	uint64_t at;
	/* How many lapses of the reader's lease the reader has been told of. */
	uint64_t lapses;
	/* The time since which the record at `at` has been incomplete, or 0 if it is not. */
	uint64_t stuck_ns;
} MonitorCursor;

typedef struct MonitorRecord {
	/* The time of the request, in microseconds since 1970. */
	uint64_t time_us;
	RequestSummary summary;
	/* The client's address, or "lua" for a command of a script. */
	char address[SLOW_TEXT];
	/* The number of words that the request had. */
	uint32_t words;
	/* The length to which the request's words were cut. */
	uint32_t word_max;
	/* The words that monitor_next_word() has not read yet. */
	Slice bytes;
	uint8_t room[MONITOR_RECORD_MAX];
} MonitorRecord;

typedef enum MonitorFound { MONITOR_NOTHING, MONITOR_RECORD, MONITOR_LOST } MonitorFound;

MonitorCursor monitor_begin(void);
/* Extends the lease that keeps recording on. A reader calls this at least once a second. */
void monitor_renew(void);
MonitorFound monitor_next(MonitorCursor *c, MonitorRecord *out);
/*
 * Gets the record's next word. *len is its whole length, and *shown is the part that was kept. Returns false after the
 * last word.
 */
bool monitor_next_word(MonitorRecord *r, Slice *shown, size_t *len);

#endif
