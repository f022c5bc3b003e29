/*
 * spares.h - how many backends wait for clients: a pure function of what the postmaster sees.
 *
 * Forking a server process, a *backend*, for a new connection delays the client. So some *spare* backends are started
 * in advance, and accept connections themselves. If there is none, the postmaster has to accept them. These decisions
 * use only the counts below, so they can be tested without processes. The *pool* is a set of processes that serve many
 * connections each, and sometimes pass one to a backend of its own.
 */
#ifndef SPARES_H
#define SPARES_H

#include <stdbool.h>

typedef struct SparesView {
	int wanted;       /* spare_backends */
	int expected;     /* clients that will come soon: each shall find one */
	int room;         /* processes that may be started for new clients */
	int returning;    /* connections of the pool that wait for a backend */
	int process_room; /* processes that may be started for those */
	int waiting;      /* backends without a client */
	int coming; /* have just been forked, or are about to end, which makes room: worth a moment of waiting */
	/* Clients stay in the queue and nobody takes any, though somebody waits: a stopped process. */
	bool ignored;
	int connection_room; /* by max_connections alone */
} SparesView;

/* How many to start now. */
int spares_to_start(const SparesView *v);
/* Is it the postmaster who accepts clients, to give each its process or a reason why there is none? */
bool spares_leave_clients(const SparesView *v);

#endif
