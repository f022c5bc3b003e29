/*
 * connection_intake.h - lets only some clients of a gateway send large requests at a time (backend/buffer_budget.h).
 *
 * A connection with much input needs an *allowance* to receive more. Without one, the rest waits in its socket.
 */
#ifndef BACKEND_CONNECTION_INTAKE_H
#define BACKEND_CONNECTION_INTAKE_H

#include "common/list_node.h"
#include "member.h"

typedef struct Intake {
	PoolMember *member;
	/* Links the connection into the queue of those that have an allowance, or wait for one. */
	ListNode queue;
	/* The input up to which the connection may receive, and since when it may. */
	size_t allowance;
	uint64_t allowed_ns;
	/* The connection's input at the last intake_update(). */
	size_t held;
	/* True if the connection must receive nothing until its allowance rises. */
	bool waits;
	/* The input of a client that needs no allowance, and whether such clients have so much that it receives no more. */
	size_t exempt_bytes;
	bool is_full;
} Intake;

void intake_begin(Intake *in, PoolMember *m);
/* Call this after the connection has run. It is woken when Intake.waits ends. */
void intake_update(Intake *in);
/* Returns about how many bytes the connection may receive at once, which is at most `most`. */
size_t intake_portion(const Intake *in, size_t most);
void intake_end(Intake *in);

#endif
