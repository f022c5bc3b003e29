/*
 * request_time.h - measures the time of the requests that a client has sent together, its *batch*. client_run() fills
 * it.
 *
 * The slow log and the statistics of commands take their times from the one stopwatch of the process
 * (ipc/stopwatch.h). But other clients use that stopwatch while a request is suspended (*parked*, backend/park.h). So
 * the request's time so far, its *lap*, is kept here, and the wait is added to it when the request runs again.
 */
#ifndef BACKEND_REQUEST_TIME_H
#define BACKEND_REQUEST_TIME_H

#include "common/proto.h"
#include "ipc/stopwatch.h"

typedef struct RequestTime {
	Stopwatch parked; /* the stopwatch of a parked request, within a wait */
	SpentKind waits;  /* the kind of that wait */

	/* Some batches are samples for the latency metrics. */
	uint64_t began_ns;                 /* 0: this one is none */
	uint32_t share;                    /* it stands for so many */
	bool delegated;                    /* its answers were left to the WAL writer */
	uint32_t commands[PROTO_COMMANDS]; /* count_command() */
} RequestTime;

/* my_client is about to run; it has run, and may have parked. */
void request_time_enter(void);
void request_time_leave(void);
/* What a request has spent in a process with many clients counts in the worker process that continues it. */
Stopwatch request_time_hand_over(void);
void request_time_take_over(const Stopwatch *spent);
/* Answers left to the WAL writer are counted when the next batch begins, or by this call when the client leaves. */
void request_time_end(void);
/* A request of this batch waits on purpose, so the time of the batch says nothing. */
void request_time_drop(void);

#endif
