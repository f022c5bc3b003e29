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
	Stopwatch parked; /* the saved stopwatch of a parked request, with its wait still running */
	SpentKind waits;  /* the kind of that wait */

	/* The remaining fields are for a batch that is a sample for the latency metrics. */
	uint64_t began_ns;                 /* when the batch began, or 0 if it is no sample */
	uint32_t share;                    /* the number of batches that this sample stands for */
	bool delegated;                    /* the batch's answers were left to the WAL writer */
	uint32_t commands[PROTO_COMMANDS]; /* how often the batch has each command, from count_command() */
} RequestTime;

/* Call the first before my_client runs, and the second after it has run or parked. */
void request_time_enter(void);
void request_time_leave(void);
/* These carry a request's stopwatch from a pool backend to the borrowed backend that continues the request. */
Stopwatch request_time_hand_over(void);
void request_time_take_over(const Stopwatch *spent);
/*
 * Adds a sampled batch to the latency metrics. If its answers were left to the WAL writer, that happens only when the
 * next batch begins, or when this is called for a client that leaves.
 */
void request_time_end(void);
/* Drops the batch's latency sample, because one of its requests waits on purpose. */
void request_time_drop(void);

#endif
