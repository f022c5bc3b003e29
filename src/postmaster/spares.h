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
	/* The setting spare_backends. */
	int wanted;
	/* The number of clients that will connect soon, each of which should find a waiting backend. */
	int expected;
	/* How many more processes may be started for new clients. */
	int room;
	/* The number of the pool's connections that wait for a backend of their own. */
	int returning;
	/* How many more processes may be started for the connections in `returning`. */
	int process_room;
	/* The number of backends that wait for a client. */
	int waiting;
	/*
	 * The number of backends that were just forked, or that are about to end and so make room. They are worth a short
	 * wait.
	 */
	int coming;
	/*
	 * Clients stay in the accept queue although a backend waits for them, which suggests that its process is stopped.
	 */
	bool ignored;
	/* How many more connections max_connections allows, regardless of other limits. */
	int connection_room;
} SparesView;

/* Returns how many spare backends the postmaster should start now. */
int spares_to_start(const SparesView *v);
/* Does the postmaster have to accept clients itself, to fork a backend for each or to tell it why there is none? */
bool spares_leave_clients(const SparesView *v);

#endif
