/*
 * request_time.c - how long requests take, by command.
 *
 * What arrives together is a batch. A client waits for each of its requests from the batch's arrival until the answers
 * leave together, so each counts with that time.
 *
 * Reading the clock and adding up costs some hundred instructions. So a process that has much to do times one batch in
 * up to SHARE_MAX, which then counts for all since the one before. Which one is drawn by lot: every n-th would meet the
 * same command again and again where a client has a rhythm.
 */
#include "common/hash.h"
#include "common/process_local.h"
#include "ipc/delegate.h"
#include "ipc/latency.h"
#include "port/clock.h"
#include "backend/counters.h"

#define SHARE_MAX 256
#define TIMED_PER_SECOND 20 /* so many at least, if so many come */

uint32_t request_time_left = 1;

static uint32_t share = 1;             /* the next timed batch stands for so many */
static CLIENT_STATE uint64_t began_ns; /* of the batch that is timed; 0 none */
static CLIENT_STATE bool delegated;    /* its answers were left to the WAL writer */
static CLIENT_STATE uint64_t counted[PROTO_COMMANDS];

/* Batches in the second that began at second_ns, and in the one before. */
static CLIENT_STATE uint64_t second_ns, batches, batches_before;

static void
draw(uint64_t now)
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
	request_time_left = share;
}

static void
add(uint64_t ns)
{
	uint64_t now[PROTO_COMMANDS];

	count_cpu();
	counted_commands(now);
	for (int i = 1; i < PROTO_COMMANDS; i++)
		if (now[i] != counted[i])
			latency_add_many((LatencyKind) (LATENCY_REQUEST + i), ns, (now[i] - counted[i]) * share);
}

void
request_time_end(void)
{
	uint64_t end;

	if (began_ns == 0)
		return;
	if (delegate_pending()) {
		delegated = true;
		request_time_left = 1; /* come back with the next batch */
		return;
	}
	end = delegate_sent_ns();
	if (end == 0 && !delegated)
		end = clock_mono_ns();
	if (end != 0) /* else they were never sent */
		add(end - began_ns);
	draw(end != 0 ? end : began_ns);
	began_ns = 0;
}

void
request_time_drop(void)
{
	if (began_ns != 0)
		draw(began_ns);
	began_ns = 0;
}

bool
request_time_start(void)
{
	if (began_ns != 0) {
		request_time_end();
		if (--request_time_left > 0)
			return false;
	}
	counted_commands(counted);
	delegate_ask_time();
	delegated = false;
	began_ns = clock_mono_ns();
	return true;
}
