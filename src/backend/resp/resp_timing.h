/*
 * resp_timing.h - Redis commands in the log of slow requests, in MONITOR, and in the statistics by command.
 *
 * These hooks run around each request, so they have to be cheap. All calls are counted, but the statistics time only
 * a sample, whose *weight* is the number of calls that it stands for. A *lap* is the time between two readings of the
 * stopwatch. It continues while a request is suspended (*parked*). A request that is handed to a worker process (a
 * *borrowed* backend) is timed there.
 */
#ifndef BACKEND_RESP_TIMING_H
#define BACKEND_RESP_TIMING_H

#include "backend/monitor.h"
#include "resp_commands.h"
#include "stats/resp_stats.h"

/* These two are only for the inline functions below. */
void resp_timing_end_lap(RespClient *k);
void resp_timing_count_waiting(RespClient *k);

/* Counts a request that is about to run for the first time, and decides whether it is timed as a sample. */
static inline void
resp_timing_begin(RespClient *k, const RespCommand *c)
{
	RespTiming *t = &k->timing;

	t->command = c;
	t->fails = t->row = resp_stats_row(c->name);
	t->weight = resp_stats_count(t->row, 1);
}

/* Like resp_timing_begin(), but for a request that runs again, and so is not counted a second time. */
static inline void
resp_timing_resume(RespClient *k, const RespCommand *c)
{
	k->timing.command = c;
	k->timing.fails = k->timing.row = resp_stats_row(c->name);
	if (client_is_borrowed(&k->client))
		k->timing.weight = 1;
}

/*
 * Ends the timing of the request that has just run, whose arguments must still be in the parser. `last` says that it
 * was the last request of the batch.
 */
static inline void
resp_timing_end(RespClient *k, bool last)
{
	RespTiming *t = &k->timing;

	if (t->is_borrowed || (route_gathers(&k->router) && route_gathers_for(&k->router) == ROUTE_BORROWED)) {
		t->command = NULL;
		t->weight = 0;
		t->is_borrowed = false;
	}
	if (t->weight != 0 || (last ? slow_is_due_at_end() : slow_is_due()))
		resp_timing_end_lap(k);
	if (!last && !op_writes_wait(&k->client) && !route_gathers(&k->router))
		t->batch.waiting = 0;
	else if (!last)
		resp_timing_count_waiting(k);
	t->command = NULL;
	t->fails = 0;
}

/*
 * Call this when the client has parked. The stopwatch keeps running, and the timing of a request that has already run
 * ends when the batch continues.
 */
static inline void
resp_timing_park(RespClient *k)
{
	if (k->request_at < k->client.in_at)
		k->timing.command = NULL;
	k->timing.is_borrowed |=
		k->client.park.on == PARK_BACKEND && (k->timing.command != NULL || route_is_asking(&k->router));
}

uint32_t resp_timing_row_of_get(void);
/*
 * Times n GETs that were looked up together, and counts the `admitted` ones that were not counted before. `key` is the
 * first key, as the client sent it.
 */
void resp_timing_gets(RespClient *k, Slice key, uint32_t n, uint32_t admitted);
/* Notes a request that comes after MULTI. The first key and script are kept to describe the EXEC in the slow log. */
void resp_timing_queue(RespClient *k, const RespRequest *r);
/* Run a command for a script, for EXEC, or with others in one transaction, as resp_call() does, and time it. */
KV_CHECK Status resp_timing_call(RespClient *k, const RespRequest *r, RespHandler run);
/* Shows the request to the clients that have sent MONITOR. REQUIRES monitor_wants(). */
void resp_timing_show(const RespClient *k, const RespRequest *r, bool from_script);

#endif
