/*
 * member.h - the scheduler of a pool backend, which serves many clients in one event loop.
 *
 * No client may block or starve the others. So each runs for a slice of time, and a request that has to wait returns
 * (it *parks*, backend/park.h). A PoolMember is the scheduler's entry for one client: it is ready, or waits for the
 * log, a timer or another event.
 */
#ifndef BACKEND_MEMBER_H
#define BACKEND_MEMBER_H

#include "backend/client.h"
#include "common/list_node.h"

typedef struct PoolMember PoolMember;

/* A member is a connection (connection.h), or a client at the end of another node's link (link_server.c). */
typedef struct MemberKind {
	/*
	 * Runs the member after an event or its timer, with its client as my_client. It may free this member, but no other.
	 */
	void (*run)(PoolMember *m);
} MemberKind;

struct PoolMember {
	const MemberKind *kind;
	Client *client;
	ListNode all;
	/* Links the member into the list of ready members, or into a list of waiting ones. */
	ListNode waits;
	/* True if the member is in the list of ready ones. */
	bool ready;
	/* True if it runs before the others after a long request. A link has to give signs of life (rule O9). */
	bool is_urgent;
	/* The time by which the member has to run, or 0 if it has no timer. */
	uint64_t due_ns;
	/* The member's index in the heap of timers. */
	size_t timer;
};

/* The clock_mono_ns() time as the event loop last read it, in its current iteration. */
extern uint64_t loop_now_ns;

KV_CHECK Status member_add(PoolMember *m, const MemberKind *kind, Client *c);
/* Removes a member from the scheduler, and frees its client, but not `m`. */
void member_remove(PoolMember *m);

/* Makes a pooled client ready to run, and adds the WOKEN_* bits `woken` to its PooledState.woken. */
void member_wake(Client *c, unsigned woken);
/* Makes the member run at at_ns at the latest. It may run earlier. */
void member_wake_at(PoolMember *m, uint64_t at_ns);
/* Calls client_run() within the client's time slice. Then the member waits for whatever its request has parked on. */
KV_CHECK Status member_run_client(PoolMember *m);

/* ---- for the loop */

/* Wakes the members that are parked or subscribed. With WOKEN_SIGNAL, wakes all members. */
void members_wake_all(unsigned woken);
void members_wake_killed(void);
/* Returns when the next timer is due, or WAIT_FOREVER. */
uint64_t members_wake_due(void);
/* Has the log synced, and wakes the members whose records are applied. */
void members_tend_log(void);
/*
 * Runs the ready members, for a bounded time. Returns true if one has begun to wait for the log, and further writes may
 * follow that could share its sync.
 */
bool members_run(void);
bool members_are_ready(void);
bool members_exist(void);
/* Has one client been the only active one for a while, and does it have its answers? */
bool members_await_lone_client(void);

#endif
