/*
 * request_time.c - measures how long requests take, for the latency histograms of each command.
 *
 * Requests that arrive together are a *batch*, and their answers leave together. So each of them counts with the time
 * of the whole batch, which is what the client has waited.
 *
 * Reading the clock and adding up costs some hundred instructions. So a busy process times only one batch in up to
 * SHARE_MAX, and weights it with the number of batches since the last sample. The gap is random, because a fixed one
 * would hit the same command again and again if a client repeats a pattern.
 *
 * This file also keeps the slow log's stopwatch of a request that is suspended (*parked*) or moves to another process.
 */
#include "backend/park.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "ipc/delegate.h"
#include "ipc/latency.h"
#include "port/clock.h"
#include "backend/counters.h"

#define SHARE_MAX 256
/* At least this many batches a second are timed, if there are that many. */
#define TIMED_PER_SECOND 20

/* The number of batches until the next timed one, including that one. */
static CLIENT_STATE uint32_t left = 1;
/* The number of batches for which the next timed one stands. */
static CLIENT_STATE uint32_t share = 1;

/* Batches in the second that began at second_ns, and in the one before. */
static CLIENT_STATE uint64_t second_ns, batches, batches_before;

static void
draw_sample_gap(uint64_t now)
{
	uint64_t most, mean;

	if (now - second_ns >= SECOND_NS) {
		batches_before = now - second_ns < 2 * SECOND_NS ? batches : 0;
		batches = 0;
		second_ns = now;
	}
	batches += share;
	most = batches > batches_before ? batches : batches_before;
	mean = most / TIMED_PER_SECOND;
	mean = mean < 1 ? 1 : mean > SHARE_MAX / 2 ? SHARE_MAX / 2 : mean;
	share = 1 + (uint32_t) (hash_mix(now) % (2 * mean - 1));
	left = share;
}

static void
add_latencies(const RequestTime *t, uint64_t ns)
{
	count_cpu();
	for (int i = 1; i < PROTO_COMMANDS; i++)
		if (t->commands[i] != 0)
			latency_add_many((LatencyKind) (LATENCY_REQUEST + i), ns, (uint64_t) t->commands[i] * t->share);
}

void
request_time_end(void)
{
	RequestTime *t = &my_client->time;
	uint64_t end;

	if (t->began_ns == 0)
		return;
	if (delegate_pending()) {
		t->delegated = true;
		return;
	}
	end = delegate_sent_ns();
	if (end == 0 && !t->delegated)
		end = clock_mono_ns();
	/* Without an end time, the answers were never sent, and there is nothing to record. */
	if (end != 0)
		add_latencies(t, end - t->began_ns);
	t->began_ns = 0;
}

void
request_time_drop(void)
{
	my_client->time.began_ns = 0;
}

static void
begin_sample(RequestTime *t)
{
	memset(t->commands, 0, sizeof t->commands);
	delegate_ask_time();
	t->delegated = false;
	t->share = share;
	t->began_ns = clock_mono_ns();
	draw_sample_gap(t->began_ns);
}

void
request_time_enter(void)
{
	Client *c = my_client;

	if ((c->batch.resumes || client_is_borrowed(c)) && c->time.parked.depth > 0) {
		stopwatch = c->time.parked;
		stopwatch_waited(c->time.waits);
		c->time.parked.depth = 0;
		return;
	}
	stopwatch_restart();
	request_time_end();
	if (c->in_at < c->in.len && --left == 0)
		begin_sample(&c->time);
}

/*
 * Returns the kind of time as which a parked client's wait counts. Some waits do not count. A client yields between two
 * requests, when no request has begun. And a borrowed backend knows where the time of its request goes, so it makes the
 * entry itself.
 */
static SpentKind
kind_of_wait(const Client *c)
{
	if (c->park.spent != SPENT_CPU)
		return c->park.spent;
	if (c->login.is_parked || c->park.on == PARK_CHANGE || c->park.on == PARK_ITERATION ||
		c->park.on == PARK_BACKEND)
		return SPENT_ON_PURPOSE;
	return c->park.on == PARK_LOG ? SPENT_SYNC : SPENT_OTHER;
}

void
request_time_leave(void)
{
	Client *c = my_client;

	if (!client_is_parked(c)) {
		request_time_end();
		return;
	}
	if (c->park.on == PARK_CHANGE)
		request_time_drop();
	c->time.waits = kind_of_wait(c);
	c->time.parked = request_time_hand_over();
}

Stopwatch
request_time_hand_over(void)
{
	Stopwatch waiting = stopwatch;

	waiting.depth = 1;
	waiting.wait_began = ticks_now();
	return waiting;
}

/* Waits for the log and for other nodes belong to earlier requests. The wait for this backend belongs to this one. */
void
request_time_take_over(const Stopwatch *spent)
{
	RequestTime *t = &my_client->time;

	t->parked = *spent;
	t->waits = SPENT_OTHER;
	lap_move(&t->parked.waits, SPENT_SYNC, SPENT_ON_PURPOSE);
	lap_move(&t->parked.waits, SPENT_OTHER, SPENT_ON_PURPOSE);
}
