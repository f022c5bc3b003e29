/*
 * agent.c - runs background tasks in the event loop of a pool backend (backend/agent.h).
 *
 * A *pool backend* is a process that serves many clients. Some of its requests to other nodes belong to none of them
 * alone, such as polling another shard for the events of all subscribers. But forwarding and scheduling (member.h) work
 * only for a Client. So such a task runs as an *agent*: a Client without a connection, with the login of its creator.
 *
 * An agent lives as long as its function *parks*, that is, returns in order to wait for an event. It is freed when the
 * function returns without parking.
 */
#include "backend/agent.h"

#include <stdlib.h>

#include "backend/activity.h"
#include "backend/events.h"
#include "backend/park.h"

#include "client_life.h"
#include "member.h"
#include "storage/wait.h"

typedef struct Agent {
	PoolMember member;
	ListNode all;
	void (*run)(Client *agent, void *arg);
	void *arg;
} Agent;

static ListNode agents = { &agents, &agents };

/* Runs an agent when its pool backend schedules it. This implements MemberKind.run(). */
static void
run_agent(PoolMember *m)
{
	Agent *a = OWNER_OF(m, Agent, member);
	Client *c = m->client;

	client_unpark(c);
	a->run(c, a->arg);
	c->pool.woken = 0;
	if (client_is_parked(c)) {
		member_wake_at(m, c->park.on == PARK_ITERATION ? loop_now_ns : c->park.until_ns);
		return;
	}
	list_node_remove(&a->all);
	member_remove(m);
	free(a);
}

Client *
agent_new(void (*run)(Client *agent, void *arg), void *arg)
{
	static const MemberKind kind = { run_agent };
	Client *founder = my_client;
	Agent *a = calloc(1, sizeof *a);
	Client *c = a != NULL ? client_new(founder->protocol) : NULL;

	if (c == NULL || member_add(&a->member, &kind, c) != ST_OK) {
		if (c != NULL)
			client_free(c);
		free(a);
		client_switch(founder);
		return NULL;
	}
	list_node_append(&agents, &a->all);
	a->run = run;
	a->arg = arg;
	client_stand_in(-1, 0, founder->activity->address);
	identity_become(&founder->identity);
	member_wake(c, 0);
	client_switch(founder);
	return c;
}

void
agent_wake(Client *c)
{
	member_wake(c, 0);
}

void
agents_wake_for_lost_link(void)
{
	for (ListNode *at = agents.next; at != &agents; at = at->next)
		member_wake(OWNER_OF(at, Agent, all)->member.client, WOKEN_ROLE);
}
