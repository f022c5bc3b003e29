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

/* The words of a request are cut where its record would be longer. */
#define MONITOR_RECORD_MAX 4096

size_t monitor_shmem_size(void);
void monitor_shmem_init(void *mem);

/* ---- writers */

/* Has a reader a lease? */
bool monitor_is_on(void);
/* The same, and it ends the cost of a lease that has lapsed. */
bool monitor_look(void);
/* Is monitor_show() to be called? */
static inline bool
monitor_wants(void)
{
	return slow_wants_each() && monitor_look();
}
/*
 * A request has come. words: all of a Redis command; without them only the note is shown. from_script: a script calls
 * it.
 */
void monitor_show(const RequestSummary *note, const Slice *words, size_t n, bool from_script);

/* ---- readers */

typedef struct MonitorCursor {
	uint64_t at;
	uint64_t lapses;   /* of the lease, as far as the reader has been told */
	uint64_t stuck_ns; /* since when the record at `at` is not whole; 0: it is */
} MonitorCursor;

typedef struct MonitorRecord {
	uint64_t time_us; /* since 1970 */
	RequestSummary note;
	char address[SLOW_TEXT]; /* "lua": a script has called it */
	uint32_t words;          /* that the request had */
	uint32_t word_max;       /* longer ones are cut */
	Slice bytes;             /* monitor_next_word() */
	uint8_t room[MONITOR_RECORD_MAX];
} MonitorRecord;

typedef enum MonitorFound { MONITOR_NOTHING, MONITOR_RECORD, MONITOR_LOST } MonitorFound;

MonitorCursor monitor_begin(void);
/* Call it at least once a second. */
void monitor_renew(void);
MonitorFound monitor_next(MonitorCursor *c, MonitorRecord *out);
/* *len: the word's whole length, of which *shown is the beginning. False: the record has no more. */
bool monitor_next_word(MonitorRecord *r, Slice *shown, size_t *len);

#endif
