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

/* What a request asks for. It never holds a value. */
typedef struct RequestSummary {
	SlowProtocol protocol;
	bool is_redis; /* the command is one of Redis, which the other protocols can send, too */
	bool waits;    /* it may wait on purpose, so SPENT_OTHER does not count */
	uint8_t database;
	uint32_t unnamed; /* arguments of a Redis command that are left out */
	uint32_t key_len; /* of its first key, or of the beginning of its range; 0: it has none */
	char command[SLOW_TEXT];
	char script[SLOW_TEXT]; /* a digest, or the name of a function; "": none */
	uint8_t key[SLOW_KEY_BYTES];
} RequestSummary;

void summary_begin(RequestSummary *n, SlowProtocol protocol, const char *command);
void summary_set_key(RequestSummary *n, Slice key);
/* As much of the key as the note has. */
Slice summary_shown_key(const RequestSummary *n);
/* May the client that is served see the key? REQUIRES rights_refresh(). */
bool summary_key_is_visible(const RequestSummary *n);
const char *slow_protocol_name(SlowProtocol protocol);
/* The command as Redis' tools show it: "GET", but "kvd:GET" and "etcd:Range". */
void summary_redis_name(const RequestSummary *n, char out[2 * SLOW_TEXT]);

/* The requests of a batch whose answers wait. */
typedef struct SlowBatch {
	uint32_t waiting;     /* 0 when a batch begins */
	RequestSummary first; /* the protocol fills it when `waiting` leaves 0 */
} SlowBatch;

/* A lap of so many ticks has to be judged. It is 0 while each request is wanted: for MONITOR, or for the log. */
extern const _Atomic uint64_t *slow_limit;

static inline bool
slow_wants_each(void)
{
	return atomic_load_explicit(slow_limit, memory_order_relaxed) == 0;
}

/* After the last request of a batch. True: call slow_end_lap(). */
static inline bool
slow_is_due_at_end(void)
{
	return ticks_now() - stopwatch.began >= atomic_load_explicit(slow_limit, memory_order_relaxed);
}

/* After any request. False: the next lap has begun. */
static inline bool
slow_is_due(void)
{
	uint64_t now = ticks_now();

	if (now - stopwatch.began >= atomic_load_explicit(slow_limit, memory_order_relaxed))
		return true;
	stopwatch.began = now;
	return false;
}

/* How slow_end_lap() has divided a lap. */
typedef struct SlowShares {
	uint64_t own, earlier; /* ticks of the request, and of those whose answers waited */
	bool slow;             /* the lap has reached the limit, so all like it are judged */
} SlowShares;

/* End the lap. note: its request, NULL if there is none. requests: how many were served together, at least 1. */
SlowShares slow_end_lap(const SlowBatch *batch, const RequestSummary *note, uint32_t requests);
/* The same for a request that has its own lap. */
void slow_record_lap(const RequestSummary *note, const Lap *lap, const Identity *who, Trace *trace);

/* ---- answers that the WAL writer sends (ipc/delegate.h) */

/* The last batch has left its answers, and slow_answers_sent() is due. */
extern bool slow_answers_left;
/* They are being left. The protocol's next question is answered with true. */
void slow_leave_answers(void);
/* slow_record_lap() for an answer that was made before its sync. The entry comes with slow_answers_sent(). */
void slow_answer_ahead(const RequestSummary *note, const Lap *lap, const Identity *who, Trace *trace);
/* Is the disk so slow that they will probably need an entry? */
bool slow_expects_entry(void);
/* REQUIRES that they are sent or given up. If they were not left after all, their sync has ended just now. */
void slow_answers_sent(void);

/* ---- who has sent a request */

/* "host:port" of the client. For a request that a node has forwarded in a client's name, the port is 0. */
void slow_sender_address(const Identity *who, char out[SLOW_TEXT]);

#endif
