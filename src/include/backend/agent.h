/*
 * agent.h - background tasks in the event loop of a pool backend.
 *
 * A *pool backend* is a process that serves many connections. Some of its requests to other nodes serve many clients at
 * once, such as fetching another shard's events for all subscribers. They must not depend on any one connection, but
 * only a Client, the state of a connection, can send a request and wait for its answer. An *agent* is a Client without
 * a connection, for which the loop calls a function. To wait, that function *parks*: it says what it waits for,
 * returns, and is called again.
 */
#ifndef BACKEND_AGENT_H
#define BACKEND_AGENT_H

#include "backend/client.h"

/*
 * Creates an agent with the protocol and identity of my_client, which has to be pooled. The event loop calls `run`
 * soon, and again after each time that the agent has parked for a time or a link. The agent is freed when `run` returns
 * without parking. Returns NULL if there is no memory.
 */
Client *agent_new(void (*run)(Client *agent, void *arg), void *arg);
/* Makes an agent, or a client that waits for one, run soon. */
void agent_wake(Client *c);
/* Wakes all agents with WOKEN_ROLE after a link has ended, because the other node forgets what they told it there. */
void agents_wake_for_lost_link(void);

#endif
