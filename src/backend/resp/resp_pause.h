/*
 * resp_pause.h - CLIENT PAUSE: the Redis clients of this node wait until some time. Shared memory.
 *
 * Many processes serve those clients, so the end of the pause is shared, and each request checks it. Without a pause
 * that costs one load. A paused request is suspended (it *parks*), and polls, because UNPAUSE may end the pause early.
 */
#ifndef BACKEND_RESP_PAUSE_H
#define BACKEND_RESP_PAUSE_H

#include <stdatomic.h>

#include "resp_commands.h"

/* The interval at which a paused client checks whether the pause has ended. */
#define RESP_PAUSE_LOOK_NS (50 * MS_NS)

/*
 * When the pause ends, by clock_mono_ns(), or 0 without a pause. This is shared memory. CLIENT PAUSE and UNPAUSE write
 * both fields, and any backend clears a pause that is over.
 */
typedef struct RespPause {
	/* The end of the pause for writes, which is never earlier than all_until_ns. */
	_Atomic uint64_t writes_until_ns;
	_Atomic uint64_t all_until_ns;
} RespPause;
extern RespPause *resp_pause;

/* Returns false if there is certainly no pause. This costs one load. */
static inline bool
resp_may_be_paused(void)
{
	return atomic_load_explicit(&resp_pause->writes_until_ns, memory_order_relaxed) != 0;
}

/* Returns true if CLIENT PAUSE makes this command wait now. The commands queued for an EXEC are not considered. */
bool resp_pause_holds(const RespCommand *c);
/*
 * If the request has to wait for the end of a pause, answers the requests before it and parks. A blocking pop also
 * waits while the node is about to stop.
 */
KV_CHECK Status resp_pause_wait(RespClient *k, const RespRequest *r);

#endif
