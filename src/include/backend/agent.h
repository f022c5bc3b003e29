/*
 * agent.h - an agent is a client of a pool backend that has no connection, and asks other nodes on behalf of many.
 */
#ifndef BACKEND_AGENT_H
#define BACKEND_AGENT_H

#include "backend/client.h"

/*
 * A new agent with the protocol and identity of my_client, which has to be pooled. The loop calls `run` for it soon,
 * and again after each park for a time or a link. It is freed when `run` returns without parking. NULL: no memory.
 */
Client *agent_new(void (*run)(Client *agent, void *arg), void *arg);
/* Have an agent, or a client that waits for one, run soon. */
void agent_wake(Client *c);
/* The other node forgets what agents have told it on a link. So all of them run with WOKEN_ROLE. */
void agents_note_lost_link(void);

#endif
