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
	/* The saved stopwatch of a parked request, with its wait still running. */
	Stopwatch parked;
	/* What the parked request waits for. */
	SpentKind waits;

	/* The remaining fields are for a batch that is a sample for the latency metrics. */
	/* When the batch began, or 0 if it is not a sample for the latency metrics. */
	uint64_t began_ns;
	/* The number of batches that this sample stands for. */
	uint32_t share;
	/* True if the batch's answers were left to the WAL writer. */
	bool delegated;
	/* How often each command occurs in the batch, as count_command() counts it. */
	uint32_t commands[PROTO_COMMANDS];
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
