/*
 * spares.c - the decisions about backends that wait for clients (backend/waiting/spare.c). Pure.
 *
 * Forking a server process, a *backend*, for a new connection delays the client. So some *spares* are started in
 * advance, and accept connections themselves. This file computes how many to start, and when the postmaster has to
 * accept clients instead (spares.h).
 *
 * Run by the postmaster; tested in src/test/unit/postmaster/test_spares.c.
 */
#include "spares.h"

#include "backend/backend.h"

static int
for_new_clients(const SparesView *v)
{
	int ready = v->waiting + v->coming, missing = v->wanted - ready;

	if (v->wanted == 0)
		return 0;
	if (!backend_few_wait(ready, v->wanted))
		missing = v->ignored && v->coming == 0;
	if (missing < v->expected - ready)
		missing = v->expected - ready;
	return missing < v->room ? missing : v->room;
}

int
spares_to_start(const SparesView *v)
{
	int n = for_new_clients(v), back = v->returning - v->waiting - v->coming;

	if (back > v->process_room)
		back = v->process_room;
	return back > 0 && back > n ? back : n;
}

bool
spares_leave_clients(const SparesView *v)
{
	return v->wanted == 0 || v->waiting + v->coming == 0 || (v->ignored && v->room == 0);
}
