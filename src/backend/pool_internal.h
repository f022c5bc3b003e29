/*
 * pool_internal.h - the state of one pool backend.
 */
#ifndef BACKEND_POOL_INTERNAL_H
#define BACKEND_POOL_INTERNAL_H

#include "backend/activity.h"
#include "common/link.h"
#include "backend/pool_shared.h"
#include "port/net_poller.h"

/* A connection that has so many bytes of requests waiting is better served by a backend of its own. */
#define POOL_IN_BYTES 16384
/* Answers of reads that would make more than this wait for one connection are dropped, and it leaves. */
#define POOL_OUT_BYTES 65536

typedef struct Pooled {
	PoolMove move; /* its socket, record and bytes */
	size_t in_at;  /* the requests before this in move.in are answered */
	PoolUnit next; /* at in_at, while it is in Pool.ready */
	Link all;
	Link waits;     /* in Pool.ready or Pool.leaving, or alone */
	Link unsent;    /* in Pool.unsent, or alone */
	bool busy;      /* a pipeline has requests of it, so nothing else is done with it */
	bool listening; /* the poller has its socket */
	bool ended;     /* no more requests will come */
	bool broken;    /* it is closed without a further answer */
	bool closes;    /* it is closed after the answers that it has */
	bool repeats;   /* the answers of its present pipeline are dropped from now on, and its requests stay */
	bool needs_log; /* its next request is a read that has to wait for the log, so it runs among the writes */
	bool leaves;    /* no further request runs here */
	PoolReason reason;
	uint32_t tick, requests; /* so many it has sent during that tick */
	int continues;           /* Pool.continues when its socket was last looked at */
	uint64_t next_ns;        /* when its next request began to arrive, or the one before was answered */
	uint64_t arrived_ns, leaves_ns, stranger_ns;
} Pooled;

typedef struct Pool {
	int number;
	PoolFigures *figures;
	NetPoller poller;
	Link all;
	Link ready[POOL_CLASSES]; /* by the class of their next request, oldest first */
	Link unsent, leaving;
	uint64_t now_ns;          /* after the last wait */
	uint64_t writes_in_a_row; /* that it has answered since its last read or local request */
	uint32_t tick;
	int active, arrivals; /* members that have sent something, and that have come, during this tick */
	volatile sig_atomic_t continues; /* how often this process has got SIGCONT */
} Pool;

extern Pool pool;

#define member_at(link, field) ((Pooled *) (void *) ((char *) (link) -offsetof(Pooled, field)))

static inline Activity *
member_activity(const Pooled *m)
{
	return activity_at(m->move.record.seat);
}

static inline void
pool_count(_Atomic uint64_t *counter, uint64_t n)
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n,
						  memory_order_relaxed);
}

/* ---- pool_members.c */
/* Take the connections that wait in this pool backend's queue. */
void members_admit(void);
void member_receive(Pooled *m);
/* Its state has changed: put it where it belongs, or close it. So `m` may be gone afterwards, unless it is busy. */
void member_review(Pooled *m);
/* Before its next request runs: was it killed, has its client gone meanwhile, or is it too late (rule G8)? */
bool member_is_given_up(Pooled *m);
/* It goes back to a backend of its own. member_review() has to follow. */
void member_dismiss(Pooled *m, PoolReason reason);
void members_send(void);
/* Pass on those that leave. True: call it again soon. */
bool members_return(void);
/* Close or dismiss those whose time has come, that were killed, or that only keep a stop waiting. */
void members_look_at_all(void);

/* ---- pool_lanes.c */
extern const PoolCalls lanes_calls;
/* Run one pipeline of this class, if a member is ready and a lane is free. False: none ran. */
bool lanes_run(PoolClass class);
/* The seat of the connection whose request ends there in the innermost pipeline; -1: there is none. */
int lanes_seat_at(size_t end);
/* Run the writes that are ready, so that they share one sync. */
void lanes_run_writes(void);
/* End the links to the leader that no pipeline has used for a while. */
void lanes_end_idle(void);
/* While a pipeline waits: may reads run now? If not, *look_ns is lowered to the time from which they may. */
bool lanes_let_reads_run(uint64_t *look_ns);
/* Call serve(arg) while the innermost pipeline waits, if there is one and that is safe. False: it was not called. */
bool lanes_meanwhile(void (*serve)(void *arg), void *arg);

/* ---- pool_loop.c */
/* PoolCalls.wait() */
bool pool_wait_for(void *unused, const Conn *conn, uint64_t until_ns);

#endif
