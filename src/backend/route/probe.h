/*
 * probe.h - asks another node on a new connection whether it lives, and whether it leads. Nothing here waits.
 *
 * While a forwarded request has no answer, a busy node and a dead one look the same on its connection. A *probe* tells
 * them apart by asking for the HTTP page /leader. It is a state machine that the caller polls, so it can run in an
 * event loop.
 */
#ifndef BACKEND_ROUTE_PROBE_H
#define BACKEND_ROUTE_PROBE_H

#include "dialer.h"

typedef enum ProbeState {
	PROBE_IDLE,
	PROBE_LOOKS_UP,
	PROBE_CONNECTS,
	PROBE_LISTENS,
	/* In this state and all following ones, the probe has ended. */
	PROBE_UNANSWERED,
	PROBE_LIVES,
	PROBE_LEADS
} ProbeState;

/* One request for the page /leader of another node. A Probe begins as all zero. */
typedef struct Probe {
	ProbeState state;
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	Dialer dialer;
	int fd;
	/* The other machine has answered that nothing listens at the port. */
	bool refused;
	uint64_t began_ns, step_ends_ns;
} Probe;

static inline bool
probe_is_under_way(const Probe *p)
{
	return p->state > PROBE_IDLE && p->state < PROBE_UNANSWERED;
}

/* Starts to probe the node at `address`. If *p is still under way, that probe is ended first. */
void probe_begin(Probe *p, const char *address, uint64_t now_ns);
/* Takes the steps that need no wait, and returns the new state. No event announces the next step, so callers poll. */
ProbeState probe_step(Probe *p, uint64_t now_ns);
void probe_end(Probe *p);

/* Publishes in shared memory that the node at `address` was heard at at_ns, so that other processes need not probe. */
void probe_record_heard(const char *address, uint64_t at_ns);
/* Returns when a process of this node last heard the node at `address`, or 0 if that is not known. */
uint64_t probe_heard_ns(const char *address);

#endif
