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
	/* It has ended. */
	PROBE_UNANSWERED,
	PROBE_LIVES,
	PROBE_LEADS
} ProbeState;

/* It begins as all zero. */
typedef struct Probe {
	ProbeState state;
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	Dialer dialer;
	int fd;
	bool refused; /* the machine has answered that nothing listens at the port */
	uint64_t began_ns, step_ends_ns;
} Probe;

static inline bool
probe_is_under_way(const Probe *p)
{
	return p->state > PROBE_IDLE && p->state < PROBE_UNANSWERED;
}

/* It replaces one that is under way. */
void probe_begin(Probe *p, const char *address, uint64_t now_ns);
/* Take the steps that need no wait. Nothing tells when the next one is due. */
ProbeState probe_step(Probe *p, uint64_t now_ns);
void probe_end(Probe *p);

/* The processes of a node tell each other of signs of life, so that few of them have to probe. */
void probe_note_heard(const char *address, uint64_t at_ns);
/* 0: it is not known. */
uint64_t probe_heard_ns(const char *address);

#endif
