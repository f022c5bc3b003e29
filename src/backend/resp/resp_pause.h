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

/* So often a waiting client looks whether the pause has ended. */
#define RESP_PAUSE_LOOK_NS (50 * MS_NS)

/* Times of clock_mono_ns(); 0: no pause. CLIENT PAUSE and UNPAUSE write both, and any backend ends one that is over. */
typedef struct RespPause {
	_Atomic uint64_t writes_until_ns; /* never before the other one */
	_Atomic uint64_t all_until_ns;
} RespPause;
extern RespPause *resp_pause;

/* False: there is certainly no pause. */
static inline bool
resp_may_be_paused(void)
{
	return atomic_load_explicit(&resp_pause->writes_until_ns, memory_order_relaxed) != 0;
}

/* Does this command have to wait now? EXEC is not looked into. */
bool resp_pause_holds(const RespCommand *c);
/* Answer the requests before this one, and park if it has to wait. A blocking pop also waits just before a stop. */
KV_CHECK Status resp_pause_wait(RespClient *k, const RespRequest *r);

#endif
