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
/* This cutoff means "never". It also asks whether later steps may carry a trace (backend/trace.h). */
#define CUTOFF_ASKS_FOR_TRACES UINT64_MAX

/*
 * A write that has worked or waited for CUTOFF_BUSY_NS, such as for a large write, is refused CUTOFF_MARGIN_NS before
 * its cutoff. So its sender still learns that nothing was done, and can repeat it with more time.
 */
#define CUTOFF_BUSY_NS UINT64_C(5000000000)
#define CUTOFF_MARGIN_NS UINT64_C(2000000000)

typedef struct Cutoff {
	/* Monotonic; 0: there is none. A signal handler may write it. */
	_Atomic uint64_t at_ns;
	/* A write came too late. The requests after it are refused as well, so that they are sent again in order. */
	bool missed;
	uint64_t clock_began_ns;
	/*
	 * Of requests with an id (storage/outcome_record.h): their fence, and RequestId.since. Otherwise the fence is NULL.
	 */
	const _Atomic uint64_t *fence;
	uint64_t since;
} Cutoff;

/* Of the client that runs; never NULL. */
extern PROCESS_LOCAL Cutoff *cutoff;

/* The connection's clock, in ms. */
uint64_t cutoff_clock_ms(void);
/* Writes are refused from this moment of the connection's clock on. 0: never. */
void cutoff_set(uint64_t clock_ms);
/* The same by clock_mono_ns(). */
void cutoff_set_at(uint64_t mono_ns);
/* The client has given up already. A signal handler may call this. */
void cutoff_now(void);
/* Call this before a write enters the log. True: it comes too late. */
bool cutoff_refuses(void);
/* When is a write refused that has been busy since then? UINT64_MAX: never. */
uint64_t cutoff_for_busy(uint64_t since_ns);
/* Call this now and then while it is busy. True: it is refused. */
bool cutoff_refuses_busy(uint64_t since_ns);
/* The same for rule N2. This leader's own log begins at gate_from, and ends at log_end. REQUIRES a fence. */
bool cutoff_is_fenced(uint64_t gate_from, uint64_t log_end);

static inline uint64_t
cutoff_at_ns(void)
{
	return atomic_load_explicit(&cutoff->at_ns, memory_order_relaxed);
}

#endif
