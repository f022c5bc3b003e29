/*
 * liveness.h - which members clients should not be sent to.
 */
#ifndef REPLICATION_LIVENESS_H
#define REPLICATION_LIVENESS_H

#include "port/clock.h"
#include "replication/replstate.h"

#define LIVENESS_SILENT_ELECTIONS 3

/*
 * A frozen process, or a machine without power, leaves its connections open. Only a leader notices that, since only it
 * expects answers from everybody.
 */
static inline bool
member_is_down(const ReplView *v, const ReplPeer *p)
{
	if (p->state == REPL_DOWN)
		return true;
	return v->leader == v->self && p->id != v->self && p->heard_ms != 0 &&
		   clock_mono_ns() / 1000000 > p->heard_ms + (uint64_t) LIVENESS_SILENT_ELECTIONS * v->election_ms;
}

#endif
