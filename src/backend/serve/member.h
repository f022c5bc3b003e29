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
#include "common/link.h"

typedef struct PoolMember PoolMember;

/* A member is a connection (connection.h), or a client at the end of another node's link (link_server.c). */
typedef struct MemberKind {
	/* Something has happened, or its time has come. It is my_client. The function may free it, and no other member. */
	void (*run)(PoolMember *m);
} MemberKind;

struct PoolMember {
	const MemberKind *kind;
	Client *client;
	Link all;
	Link waits;      /* among those that are ready, or those that wait for the log; or alone */
	bool ready;      /* which of the two */
	uint64_t due_ns; /* it runs by then; 0: it has no timer */
	size_t timer;    /* its place in the heap of timers */
};

/* Of the loop's present iteration. */
extern uint64_t loop_now_ns;

KV_CHECK Status member_add(PoolMember *m, const MemberKind *kind, Client *c);
/* This frees its client, but not `m`. */
void member_remove(PoolMember *m);

/* Have it run soon. woken: WOKEN_* bits for PooledState.woken. */
void member_wake(Client *c, unsigned woken);
/* Have it run by then. It may run earlier. */
void member_wake_at(PoolMember *m, uint64_t at_ns);
/* client_run() within the client's slice of time. Then the member waits for whatever its request has parked on. */
KV_CHECK Status member_run_client(PoolMember *m);

/* ---- for the loop */

/* Wake those that are parked or subscribed. With WOKEN_SIGNAL, wake all. */
void members_wake_all(unsigned woken);
void members_wake_killed(void);
/* Returns when the next timer is due, or WAIT_FOREVER. */
uint64_t members_wake_due(void);
/* Have the log synced, and wake those whose records are applied. */
void members_tend_log(void);
/* Run those that are ready, for a bounded time. True: one has begun to wait for the log, and others may follow. */
bool members_run(void);
bool members_are_ready(void);
bool members_exist(void);
/* Has one client been the only active one for a while, and does it have its answers? */
bool members_await_lone_client(void);

#endif
