/*
 * cutoff.h - a deadline after which a backend logs no more writes of its connection.
 *
 * A forwarded write may be delayed for any time. If it took effect after its sender had given up, it could overwrite
 * a newer value (rule G8). So the forwarding node says when it will give up. A timeout would start late along with
 * the request, so the node names a time on the connection's own clock. That clock is kept here, and starts when it is
 * first read.
 */
#ifndef IPC_CUTOFF_H
#define IPC_CUTOFF_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/process_local.h"

/* The step of AUTH, mechanism 4, that sets the cutoff (doc/dev/protocol-nodes.md). */
#define CUTOFF_AUTH_STEP 4
/* This cutoff means "never". Its answer has a further byte, without which 0.7 sends no traces. */
#define CUTOFF_ASKS_FOR_TRACES UINT64_MAX

/*
 * A write that has worked or waited for CUTOFF_BUSY_NS, such as for a large write, is refused CUTOFF_MARGIN_NS before
 * its cutoff. So its sender still learns that nothing was done, and can repeat it with more time.
 */
#define CUTOFF_BUSY_NS UINT64_C(5000000000)
#define CUTOFF_MARGIN_NS UINT64_C(2000000000)

typedef struct Cutoff {
	/* The monotonic time from which writes are refused, or 0 if there is no cutoff. A signal handler may write it. */
	_Atomic uint64_t at_ns;
	/*
	 * True if a write came too late. The requests after it are refused as well, so that they are sent again in order.
	 */
	bool missed;
	uint64_t clock_began_ns;
	/*
	 * While requests have an id (storage/outcome_record.h), these are the id's request_fence() and its RequestId.since.
	 * Otherwise `fence` is NULL.
	 */
	const _Atomic uint64_t *fence;
	uint64_t since;
} Cutoff;

/* The cutoff of the client that is running. It is never NULL. */
extern PROCESS_LOCAL Cutoff *cutoff;

/* Returns the time on the connection's clock in ms. The first call starts that clock. */
uint64_t cutoff_clock_ms(void);
/* Refuses the connection's writes from this time of cutoff_clock_ms() on. The value 0 removes the cutoff. */
void cutoff_set(uint64_t clock_ms);
/* Refuses the connection's writes from this time of clock_mono_ns() on. The value 0 removes the cutoff. */
void cutoff_set_at(uint64_t mono_ns);
/* Refuses the connection's writes from now on, because the client has given up. A signal handler may call this. */
void cutoff_now(void);
/* Returns true if the connection's cutoff has passed. Call this before a write enters the log. */
bool cutoff_refuses(void);
/*
 * Returns the monotonic time at which a write that has been busy since since_ns is refused, or UINT64_MAX if there is
 * no cutoff.
 */
uint64_t cutoff_for_busy(uint64_t since_ns);
/*
 * Returns true if a write that has been busy since since_ns has to be refused. Call this now and then during the work.
 */
bool cutoff_refuses_busy(uint64_t since_ns);
/*
 * Returns true if the writes of a request with an id have to be refused, because the request was meant for another
 * leader or its outcome has been asked for (rule N2). This leader's own log begins at gate_from, and ends at log_end.
 * REQUIRES that Cutoff.fence is set.
 */
bool cutoff_is_fenced(uint64_t gate_from, uint64_t log_end);

static inline uint64_t
cutoff_at_ns(void)
{
	return atomic_load_explicit(&cutoff->at_ns, memory_order_relaxed);
}

#endif
