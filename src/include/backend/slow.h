/*
 * slow.h - how the protocols find their slow requests. The entries go to backend/slow_log.h.
 *
 * Every request has to be timed, but describing each one for the slow log would slow down the quick ones. So after a
 * request, a protocol only calls slow_is_due(), which compares the time since the previous one (the *lap*) with a
 * limit. If that is reached, it describes the request, and calls slow_end_lap(). The first lap begins with the *batch*,
 * the requests that were received together.
 *
 * Pipelined writes wait for one common sync, during a later request or after the last one. Forwarded requests wait
 * together, too. That time is charged to the waiting requests, in one entry that names the first of them.
 */
#ifndef BACKEND_SLOW_H
#define BACKEND_SLOW_H

#include <stdatomic.h>

#include "backend/identity.h"
#include "backend/trace.h"
#include "common/bytes.h"
#include "ipc/stopwatch.h"

#define SLOW_KEY_BYTES 128
#define SLOW_TEXT 64

typedef enum SlowProtocol { SLOW_BINARY, SLOW_HTTP, SLOW_REDIS, SLOW_ETCD } SlowProtocol;

/* Describes a request for the slow log and MONITOR. It never contains a value. */
typedef struct RequestSummary {
	SlowProtocol protocol;
	/* True if the command is one of Redis, which the other protocols can send, too. */
	bool is_redis;
	/* True if the request may wait on purpose, so SPENT_OTHER does not count. */
	bool waits;
	uint8_t database;
	/* The number of arguments of a Redis command that are left out. */
	uint32_t unnamed;
	/* The full length of the first key or of a range's start, or 0 without one. */
	uint32_t key_len;
	char command[SLOW_TEXT];
	/* A script's digest or a function's name, or "". */
	char script[SLOW_TEXT];
	uint8_t key[SLOW_KEY_BYTES];
} RequestSummary;

void summary_begin(RequestSummary *n, SlowProtocol protocol, const char *command);
void summary_set_key(RequestSummary *n, Slice key);
/* Returns as much of the request's key as the summary has stored. */
Slice summary_shown_key(const RequestSummary *n);
/* May the client that is served see the key? REQUIRES permissions_refresh(). */
bool summary_key_is_visible(const RequestSummary *n);
const char *slow_protocol_name(SlowProtocol protocol);
/* The command as Redis' tools show it: "GET", but "kvd:GET" and "etcd:Range". */
void summary_redis_name(const RequestSummary *n, char out[2 * SLOW_TEXT]);

/* The requests of a batch whose answers still wait, for the slow log. */
typedef struct SlowBatch {
	/* The number of requests whose answers wait, which is 0 when a batch begins. */
	uint32_t waiting;
	/* The first request whose answer waits. The protocol fills this in when `waiting` becomes non-zero. */
	RequestSummary first;
} SlowBatch;

/*
 * Points to the number of ticks from which on a request has to be described to slow_end_lap(). That is 0 while every
 * request is wanted, for MONITOR or for the slow log.
 */
extern const _Atomic uint64_t *slow_limit;

static inline bool
slow_wants_each(void)
{
	return atomic_load_explicit(slow_limit, memory_order_relaxed) == 0;
}

/* Call this after the last request of a batch. Returns true if the protocol has to call slow_end_lap(). */
static inline bool
slow_is_due_at_end(void)
{
	return ticks_now() - stopwatch.began >= atomic_load_explicit(slow_limit, memory_order_relaxed);
}

/* Call this after each request. Returns true if slow_end_lap() has to be called. Otherwise the next lap has begun. */
static inline bool
slow_is_due(void)
{
	uint64_t now = ticks_now();

	if (now - stopwatch.began >= atomic_load_explicit(slow_limit, memory_order_relaxed))
		return true;
	stopwatch.began = now;
	return false;
}

/* How slow_end_lap() has divided the time of a stopwatch lap among requests. */
typedef struct SlowShares {
	/* The stopwatch ticks charged to the current request, and to the earlier requests whose answers waited. */
	uint64_t own, earlier;
	/* True if the lap has reached slow_limit. */
	bool slow;
} SlowShares;

/*
 * Ends the lap, and makes entries in the slow log if it was slow. `summary` describes the lap's request, or is NULL if
 * there is none. `requests` is the number of requests that were served together, at least 1.
 */
SlowShares slow_end_lap(const SlowBatch *batch, const RequestSummary *summary, uint32_t requests);
/* Like slow_end_lap(), for a request that was timed with a Lap of its own. */
void slow_record_lap(const RequestSummary *summary, const Lap *lap, const Identity *who, Trace *trace);

/* ---- answers that the WAL writer sends (ipc/delegate.h) */

/* The last batch has left its answers to the WAL writer, so slow_answers_sent() has to be called. */
extern bool slow_answers_left;
/* Call this when a batch's answers are being left to the WAL writer. The next slow_is_due() then returns true. */
void slow_leave_answers(void);
/* slow_record_lap() for an answer that was made before its sync. The entry comes with slow_answers_sent(). */
void slow_answer_ahead(const RequestSummary *summary, const Lap *lap, const Identity *who, Trace *trace);
/* Returns true if syncs are so slow that answers left to the WAL writer will probably need an entry in the slow log. */
bool slow_expects_entry(void);
/*
 * Makes the slow log's entry for answers that were left to the WAL writer. REQUIRES that they are sent or given up. If
 * they were not left after all, their sync counts as having ended just now.
 */
void slow_answers_sent(void);

/* ---- who has sent a request */

/* "host:port" of the client. For a request that a node has forwarded in a client's name, the port is 0. */
void slow_sender_address(const Identity *who, char out[SLOW_TEXT]);

#endif
